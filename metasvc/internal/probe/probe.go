// Package probe measures whether partitions answer, in the way that clients see it: it reads a
// record from the primary of each over the client protocol. It knows nothing of the cluster state.
package probe

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"pegasus/netcore/proto"
)

// Target is a partition to be read.
type Target struct {
	GPID    proto.GPID
	Count   int32        // the partitions of its table
	Address string       // host:port of its primary; empty: it has none
	Ballot  proto.Ballot // of the configuration that names the primary
}

const (
	// Timeout bounds a round. A partition that takes longer is of no use to its clients.
	Timeout  = 2 * time.Second
	maxReply = 1 << 20
)

// Prober reads partitions. It is used by one goroutine.
type Prober struct {
	// Dial makes the connections. Default: TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)

	keys map[int32][][]byte // by partition count, a raw key for each partition
}

// Outcome is the result of one read.
type Outcome uint8

// The outcomes.
const (
	Failed   Outcome = iota // no answer, or an error
	Declined                // because of overload, or of a limit or a right that an operator has set
	Answered
)

func outcomeOf(code proto.ErrCode) Outcome {
	switch code {
	case proto.ErrOK:
		return Answered
	case proto.ErrBusy, proto.ErrCapacityExceeded, proto.ErrACLDeny:
		return Declined
	}
	return Failed
}

// Round reads each partition once.
func (p *Prober) Round(ctx context.Context, targets []Target) []Outcome {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	answered := make([]Outcome, len(targets))
	servers := map[string][]int{}
	for i, t := range targets {
		if t.Address != "" {
			p.findKeys(t.Count)
			servers[t.Address] = append(servers[t.Address], i)
		}
	}
	var all sync.WaitGroup
	for address, list := range servers {
		all.Go(func() { p.ask(ctx, address, targets, list, answered) })
	}
	all.Wait()
	return answered
}

// findKeys finds a key for each of count partitions, because a server refuses keys of other
// partitions.
func (p *Prober) findKeys(count int32) {
	if p.keys[count] != nil {
		return
	}
	keys := make([][]byte, count)
	for left, i := count, 0; left > 0; i++ {
		key := fmt.Appendf(nil, "pegasus-probe-%d", i)
		if at := proto.KeyHash(key) % uint64(count); keys[at] == nil {
			keys[at] = append([]byte{0, byte(len(key))}, key...)
			left--
		}
	}
	if p.keys == nil {
		p.keys = map[int32][][]byte{}
	}
	p.keys[count] = keys
}

// ask reads the partitions of one server. Reads are pipelined, so an unanswered one delays no
// other; it has failed when ctx ends.
func (p *Prober) ask(ctx context.Context, address string, targets []Target, list []int, answered []Outcome) {
	conn, err := p.dial(ctx, address)
	if err != nil {
		return
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // Stop need not wait for the timeout
	var out []byte
	for _, i := range list {
		t := &targets[i]
		key := p.keys[t.Count][t.GPID.Part]
		frame, mark := proto.AppendRequest(nil, proto.CodeTTL, t.GPID, int32(i), int32(Timeout.Milliseconds()), proto.RawKeyHash(key))
		out = append(out, proto.FinishRequest(proto.AppendBlobArg(frame, key), mark)...)
	}
	var writing sync.WaitGroup
	defer writing.Wait()
	writing.Go(func() { _, _ = conn.Write(out) }) // unsent reads count as failed
	defer conn.Close()
	replies := replyReader{from: conn}
	for range list {
		r, err := replies.next()
		if err != nil {
			return
		}
		if i := int(r.Seq); i >= 0 && i < len(answered) && targets[i].Address == address {
			answered[i] = outcomeOf(r.Code())
		}
	}
}

func (p *Prober) dial(ctx context.Context, address string) (net.Conn, error) {
	if p.Dial != nil {
		return p.Dial(ctx, address)
	}
	var d net.Dialer
	return d.DialContext(ctx, "tcp", address)
}

// replyReader takes replies out of a stream.
type replyReader struct {
	from io.Reader
	buf  []byte
}

func (r *replyReader) next() (reply proto.Reply, err error) {
	for {
		n, need, err := proto.ParseReply(r.buf, maxReply, &reply)
		if err != nil {
			return reply, err
		}
		if n > 0 {
			r.buf = r.buf[n:] // the reply still refers to the consumed bytes
			return reply, nil
		}
		more := make([]byte, len(r.buf), max(need, 4096))
		copy(more, r.buf)
		got, err := r.from.Read(more[len(more):cap(more)])
		r.buf = more[:len(more)+got]
		if err != nil && got == 0 {
			return reply, err
		}
	}
}
