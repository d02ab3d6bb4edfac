package metalink

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
)

// search finds the leader by asking all meta servers at once, so that a vanished host delays
// nothing and a follower that still names a dead leader misleads nobody. It runs off the loop.
//
// The question is a beacon without a Hello. Meta servers of every release answer it at once and at
// little cost, and a follower's connection stays open for the next question. So a server is already
// connected and logged in when that follower is elected.
//
// The answers also give the cluster time, so that no replica serves by a wrong local clock.
type search struct {
	*Config
	// found takes over a connection to a meta server that leads. failed reports why there is none.
	found  func(address string, conn net.Conn, e timeExchange) error
	failed func(address string, err error)

	cancel  context.CancelFunc
	askers  sync.WaitGroup
	mu      sync.Mutex
	started []string
}

// maxAnswer bounds the answer to a beacon.
const maxAnswer = 4 << 10

// run asks until ctx ends. The address last is asked only after delay; a negative delay omits it.
func (s *search) run(ctx context.Context, metas []string, last string, delay time.Duration) {
	if last != "" {
		s.start(ctx, last, delay)
	}
	for _, address := range metas {
		s.start(ctx, address, 0)
	}
	s.askers.Wait()
}

// start begins to ask a meta server, unless it is being asked already.
func (s *search) start(ctx context.Context, address string, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Contains(s.started, address) || len(s.started) >= len(s.Metas.Configured)+2*maxMetas {
		return
	}
	s.started = append(s.started, address)
	if delay < 0 {
		return
	}
	s.askers.Go(func() {
		for ; pause(ctx, delay); delay = s.redialPause() {
			if err := s.visit(ctx, address); err != nil && ctx.Err() == nil {
				s.failed(address, err)
			}
		}
	})
}

// visit connects to a meta server and hands the connection over once that server leads.
func (s *search) visit(ctx context.Context, address string) error {
	dialing, cancel := context.WithTimeout(ctx, s.DialTimeout)
	defer cancel()
	conn, err := s.Dial(dialing, address)
	if err != nil {
		return err
	}
	unwatch := context.AfterFunc(ctx, func() { _ = conn.Close() })
	e := timeExchange{clock: s.Clock}
	err = s.awaitLeadership(ctx, address, conn, &e)
	switch {
	case !unwatch():
		return ctx.Err()
	case err != nil:
		_ = conn.Close() // err has the cause
		return err
	}
	return s.found(address, conn, e)
}

func (s *search) awaitLeadership(ctx context.Context, address string, conn net.Conn, e *timeExchange) error {
	for first := true; ; first = false {
		ack, err := s.ask(conn, e)
		switch {
		case err != nil:
			return err
		case fromLeader(&ack):
			return cmp.Or(s.awaitTime(ctx, conn, e), conn.SetDeadline(time.Time{}))
		case ack.Leader.IsValid():
			s.start(ctx, ack.Leader.String(), 0) // the group may have changed
		case first:
			s.failed(address, fmt.Errorf("%w: %w", errNotLeader, ack.Err))
		}
		if !pause(ctx, s.askPause()) {
			return ctx.Err()
		}
	}
}

// timePause is the time between two questions for a confirmed time, after the first two.
const timePause = 50 * time.Millisecond

// awaitTime asks the leader until the time is settled, but no longer than clustertime.Patience: a
// cluster without a majority of its clocks still serves. The second beacon is the first with a
// vote.
func (s *search) awaitTime(ctx context.Context, conn net.Conn, e *timeExchange) error {
	if !e.unsettled || s.Cluster().IsZero() { // a new server has no data, and no vote before its Hello
		return nil
	}
	began := time.Now()
	for wait := time.Duration(0); e.unsettled && time.Since(began) <= clustertime.Patience+timePause; wait = timePause {
		if !pause(ctx, wait) {
			return ctx.Err()
		}
		if _, err := s.ask(conn, e); err != nil {
			return err
		}
	}
	return nil
}

// ask sends a beacon and reads exactly its answer.
func (s *search) ask(conn net.Conn, e *timeExchange) (ack proto.NodeBeaconAck, err error) {
	if err := conn.SetDeadline(time.Now().Add(s.AckTimeout)); err != nil {
		return ack, err
	}
	out, mark := proto.AppendPeerFrame(nil, proto.PeerBeacon, 0, 0)
	out = proto.Marshal(out, &proto.NodeBeacon{Node: s.Node, Incarnation: s.Incarnation, Clock: e.vote()})
	if _, err := conn.Write(proto.FinishPeerFrame(out, mark)); err != nil {
		return ack, err
	}
	var f proto.PeerFrame
	var in []byte
	for n, need := 0, proto.PeerHeaderLen; n == 0; {
		have := len(in)
		in = append(in, make([]byte, need-have)...)
		if _, err := io.ReadFull(conn, in[have:]); err != nil {
			return ack, err
		}
		if n, need, err = proto.ParsePeer(in, maxAnswer, &f); err != nil {
			return ack, err
		}
	}
	if f.Kind != proto.PeerBeaconAck {
		return ack, fmt.Errorf("meta answered a heartbeat with a frame of kind %d", f.Kind)
	}
	if err = proto.Unmarshal(f.Body, &ack); err == nil {
		e.answered(&ack)
	}
	return ack, err
}

// pause waits for d, and reports false if ctx has ended.
func pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// askPause is the time between two questions to a follower.
func (c *Config) askPause() time.Duration { return c.BeaconInterval / 5 }

// redialPause is the time before a meta server is dialled again, so that it is not stormed.
func (c *Config) redialPause() time.Duration { return c.BeaconInterval / 2 }
