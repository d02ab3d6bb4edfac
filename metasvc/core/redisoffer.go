package core

import "pegasus/netcore/proto"

// redisOffer is a node's latest report about its Redis port. The leader only passes it on.
type redisOffer struct {
	report      *proto.RedisOffer
	incarnation int64
}

// of returns the report of a process, or nil.
func (o *redisOffer) of(incarnation int64) *proto.RedisOffer {
	if o.incarnation != incarnation {
		return nil
	}
	return o.report
}

// update takes the report of a beacon, which may have none, and reports whether it is new.
func (o *redisOffer) update(incarnation int64, report *proto.RedisOffer) bool {
	if old := o.of(incarnation); report == nil || old != nil && *old == *report {
		return false
	}
	kept := *report
	o.report, o.incarnation = &kept, incarnation
	return true
}

func (m *member) RedisSince() int64 {
	if offer := m.redis.of(m.incarnation); offer != nil {
		return offer.Since
	}
	return 0
}
