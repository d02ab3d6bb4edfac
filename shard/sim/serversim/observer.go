package serversim

import (
	"slices"
	"time"
)

// observe reads the keys of the unanswered writes of a pipeline, the last one first. Without that,
// few clients would look while a write has overtaken another.
func (p *pipeliner) observe() {
	defer p.hangUp()
	p.timeout = 200 * time.Millisecond
	for p.goesOn(p.rand.between(0, p.think/2), draining) {
		if len(p.history.inFlight) == 0 {
			continue
		}
		reads := 0
		for _, o := range slices.Backward(*pick(p.rand, p.history.inFlight...)) {
			i := slices.IndexFunc(o.steps, func(s *step) bool { return s.element != "" })
			if i >= 0 && reads < 4 && p.use(o.table) {
				reads++
				p.execute([]*request{p.newRequest(false, readOf(o.steps[i]))}, stays)
				p.follow()
			}
		}
	}
}

// readOf returns the command that reads the key of a write.
func readOf(write *step) command {
	key := write.key
	switch write.action {
	case appendList:
		return command{[]string{"lrange", key, "0", "-1"}, []*step{{action: readList, key: key}}}
	case appendString:
		return command{[]string{"get", key}, []*step{{action: readString, key: key}}}
	default:
		return command{[]string{"get", key}, []*step{{action: readRegister, key: key}}}
	}
}
