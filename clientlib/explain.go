package clientlib

import (
	"errors"
	"fmt"

	"pegasus/netcore/proto"
)

// ErrWriteTooLarge is returned for a write above the servers' size limit. The error names the
// write's largest value.
var ErrWriteTooLarge = errors.New("write is too large")

const (
	// frameLimit is the default of limits.max_frame. A server closes the connection on a larger
	// request, which leaves the outcome of the other requests on it unknown.
	frameLimit = 65 << 20
	// maxFrameOverhead is an upper bound on a request's size without its arguments.
	maxFrameOverhead = 256
	// minWriteLimit is the lowest allowed value of limits.max_write.
	minWriteLimit = 1 << 10
	// minFrameLimit is that of limits.max_frame.
	minFrameLimit = 1 << 20
)

// checkSize rejects a request that exceeds the servers' frame limit. Options.MaxFrame raises the limit,
// since an application that reads values of that size must set it anyway.
func (t *Table) checkSize(p *pending) error {
	limit := max(frameLimit, t.client.opt.MaxFrame)
	if len(p.Args)+maxFrameOverhead <= limit {
		return nil
	}
	return fmt.Errorf("%w: %s; a request takes at most %d bytes", ErrWriteTooLarge, largest(p.Code, p.Args), limit)
}

// explain adds a likely cause or remedy to a call's error, for cases in which the server returns
// only an error code or nothing.
func (p *pending) explain(err error) error {
	var op *OpError
	if err == nil || !errors.As(err, &op) {
		return err
	}
	cause := op.Cause
	switch cn := p.conn.Load(); {
	case errors.Is(err, proto.ErrHandlerNotFound) &&
		(p.Code == proto.CodeTransaction || p.Code == proto.CodeTransactionRead):
		cause = joined{errOldCluster, cause}
	case errors.Is(err, proto.ErrInvalidData) && p.mayExceedMaxWrite():
		cause = fmt.Errorf("%w: %s; the servers take at most limits.max_write, which is 1 MiB unless it was changed: %w",
			ErrWriteTooLarge, largest(p.Code, p.Args), cause)
	case errors.Is(err, ErrSessionReset) && len(p.Args) > minFrameLimit:
		cause = fmt.Errorf("%w; the request has %d bytes, which may exceed limits.max_frame", cause, len(p.Args))
	case cn != nil && errors.Is(err, ErrSessionReset) && cn.arrived.Load() == 0 && !errors.Is(err, errClosedAtOnce):
		cause = fmt.Errorf("%w. %w", cause, errClosedAtOnce)
	case errors.Is(err, ErrTimeout) && p.table != nil && p.table.client.leaderless():
		// Without a meta leader there is no failover.
		cause = fmt.Errorf("%w; %w", cause, p.table.client.whyNoLeader())
	default:
		return err
	}
	explained := *op
	explained.Cause = cause
	return &explained
}

// mayExceedMaxWrite reports whether limits.max_write can be the reason for a refusal. In a
// transaction the limit applies to each record.
func (p *pending) mayExceedMaxWrite() bool {
	if p.Code == proto.CodeTransaction {
		put := largestPut(p.Args)
		return len(put.Key)+len(put.Value) > minWriteLimit
	}
	return p.Code.IsWrite() && len(p.Args) > minWriteLimit
}

// errClosedAtOnce explains a connection that was closed before its first reply.
var errClosedAtOnce error = sentence("The server closed it before any answer: it may have reached limits.max_sessions; see its log")

// sentence is an explanation that follows the text of another error.
type sentence string

func (s sentence) Error() string { return string(s) }

// endCause returns the reason why a connection closed during setup, before it carried a request.
func (c *conn) endCause() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.arrived.Load() == 0 && errors.Is(c.err, ErrSessionReset) && !errors.Is(c.err, errNeedsTLS) {
		return fmt.Errorf("%w. %w", c.err, errClosedAtOnce)
	}
	return c.err
}

// largest describes the largest value of a write.
func largest(code proto.Code, args []byte) string {
	var hashKey, sortKey []byte
	size := -1
	see := func(key, value []byte) {
		if len(value) > size {
			sortKey, size = key, len(value)
		}
	}
	switch code {
	case proto.CodePut:
		var m proto.PutRequest
		if m.DecodeArgs(args) == nil {
			hashKey, sortKey, _ = SplitKey(m.Key)
			size = len(m.Value)
		}
	case proto.CodeMultiPut:
		var m proto.MultiPutRequest
		if m.DecodeArgs(args) == nil {
			hashKey = m.HashKey
			r := m.KVs.Reader()
			for range m.KVs.N {
				kv := r.KeyValue()
				see(kv.Key, kv.Value)
			}
		}
	case proto.CodeCheckAndSet:
		var m proto.CheckAndSetRequest
		if m.DecodeArgs(args) == nil {
			hashKey = m.HashKey
			see(m.SetSortKey, m.SetValue)
		}
	case proto.CodeTransaction:
		put := largestPut(args)
		hashKey, sortKey, _ = SplitKey(put.Key)
		return fmt.Sprintf("the value of %s has %d bytes", shortKey(hashKey, sortKey), len(put.Value))
	}
	if size < 0 {
		return fmt.Sprintf("it has %d bytes", len(args))
	}
	return fmt.Sprintf("the value of %s has %d bytes, the request %d", shortKey(hashKey, sortKey), size, len(args))
}

// shortKey formats a truncated key for error messages.
func shortKey(hashKey, sortKey []byte) string { return short(hashKey) + "/" + short(sortKey) }
