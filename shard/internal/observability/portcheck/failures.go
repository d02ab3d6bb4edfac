package portcheck

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

const (
	// minFailures is the number of consecutive failures, each after a new sign of life of the other
	// end, that confirms a fault. A server that has stopped causes at most two.
	minFailures = 3
	// maxFailing bounds the peers that are tried in every round because they have failed.
	maxFailing = problem.MaxPerKind
)

type kind uint8

const (
	copyPort kind = iota
	redisPort
	forward
	routeQuery
)

// target identifies a check over time. A restart of the peer makes a new one.
type target struct {
	kind        kind
	node        proto.NodeID // zero for routeQuery
	incarnation int64
	address     string
}

// check is one attempt.
type check struct {
	target
	witness int64                       // changes with each sign of life of the other end
	try     func(context.Context) error // nil if err is already set
	err     error
}

// failure is a run of failed checks.
type failure struct {
	check     // the latest
	since     time.Time
	count     int
	confirmed bool
}

// failures holds the checks that failed in the latest round.
type failures struct {
	confirmAfter time.Duration
	logger       *zap.Logger
	list         []failure
}

// update takes all checks of a round. A target that was not checked is forgotten.
func (fs *failures) update(checks []check) {
	old := fs.list
	fs.list = nil
	var fresh []check
	for _, c := range checks {
		i := slices.IndexFunc(old, func(f failure) bool { return f.target == c.target })
		switch {
		case c.err != nil && i >= 0:
			fs.list = append(fs.list, fs.repeat(old[i], c))
		case c.err != nil:
			fresh = append(fresh, c)
		case i >= 0 && old[i].confirmed:
			fs.logger.Info("a failed check succeeds again", zap.String("problem", old[i].problem(nil).Name), zap.String("address", c.address))
		}
	}
	for _, c := range fresh {
		if peers := fs.peers(); len(peers) < maxFailing || c.kind == routeQuery || slices.Contains(peers, c.node) {
			fs.list = append(fs.list, failure{check: c, since: time.Now(), count: 1})
		}
	}
}

func (fs *failures) repeat(f failure, c check) failure {
	if c.witness != f.witness {
		f.count++
	}
	f.check = c
	if !f.confirmed && f.count >= minFailures && time.Since(f.since) >= fs.confirmAfter {
		f.confirmed = true
		p := f.problem(nil)
		fs.logger.Warn("a check keeps failing", zap.String("problem", p.Name), zap.String("detail", p.Detail))
	}
	return f
}

// peers returns the peers with a failed check.
func (fs *failures) peers() (nodes []proto.NodeID) {
	for i := range fs.list {
		if f := &fs.list[i]; f.kind != routeQuery && !slices.Contains(nodes, f.node) {
			nodes = append(nodes, f.node)
		}
	}
	return nodes
}

func (fs *failures) unconfirmed() bool {
	return slices.ContainsFunc(fs.list, func(f failure) bool { return !f.confirmed })
}

func (fs *failures) confirmed(k kind) bool {
	return slices.ContainsFunc(fs.list, func(f failure) bool { return f.confirmed && f.kind == k })
}

// problems lists the confirmed failures. copies has the partitions that each peer is the source of.
func (fs *failures) problems(copies map[proto.NodeID][]string) (list []proto.Problem) {
	for i := range fs.list {
		if f := &fs.list[i]; f.confirmed {
			list = append(list, f.problem(copies[f.node]))
		}
	}
	return list
}

func (f *failure) problem(waiting []string) proto.Problem {
	why := cause(f.err)
	switch f.kind {
	case copyPort:
		detail := fmt.Sprintf("cannot use the copy port %s: %s", f.address, why)
		if len(waiting) > 0 {
			detail += fmt.Sprintf("; the repair of partition %s is waiting for it", slices.Min(waiting))
		}
		return problem.CopyPortUnreachable.New(f.address, detail)
	case redisPort:
		return problem.RedisPortUnreachable.New(f.address, fmt.Sprintf("cannot connect to the Redis port %s: %s", f.address, why))
	case forward:
		return problem.ForwardingFailing.New(f.address, fmt.Sprintf("cannot forward to %s: %s", f.address, why))
	default:
		return problem.ForwardingFailing.New("routes", "cannot ask the meta servers for the primaries: "+why)
	}
}

// cause words an error for an operator. Those of TLS and logins explain themselves.
func cause(err error) string {
	var lookup *net.DNSError
	// A wrapped error is kept whole, because it may be about another address.
	switch op, ok := err.(*net.OpError); {
	case !ok || op.Op != "dial" || errors.As(err, &lookup):
	case errors.Is(err, syscall.ECONNREFUSED):
		return "the connection was refused"
	case op.Timeout():
		return "the connection timed out, as behind a firewall"
	}
	return strings.TrimPrefix(err.Error(), "clientlib: ")
}
