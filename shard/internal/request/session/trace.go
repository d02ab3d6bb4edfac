package session

import (
	"fmt"
	"strings"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/meter"
	"pegasus/shard/internal/observability/slowlog"
)

// MaxTraces bounds the traced requests of a shard that are under way.
const MaxTraces = 16

// trace is a request that is served like a client's, and whose latency breakdown goes to the
// operator who issued it.
type trace struct {
	used bool
	from Call
}

// BeginTrace returns an id for Dest.Trace, 0 when too many are under way. EndTrace follows, or the
// request is refused.
func (r *Replies) BeginTrace(from *Call) uint32 {
	for i := range r.traces {
		if t := &r.traces[i]; !t.used {
			*t = trace{used: true, from: *from}
			return uint32(i + 1)
		}
	}
	return 0
}

// Traces returns the number of traces in flight.
func (r *Replies) Traces() (n int) {
	for i := range r.traces {
		if r.traces[i].used {
			n++
		}
	}
	return n
}

// EndTrace ends a trace with its explanation.
func (r *Replies) EndTrace(id uint32, text string) {
	t := &r.traces[id-1]
	from := t.from
	*t = trace{}
	text += "\n"
	r.Answer(&from, &text)
}

func (r *Replies) traceFailed(c *Call, code proto.ErrCode) {
	text := fmt.Sprintf("%s refused with %v after %v", meter.KindOf(c.To.Code).String(), code, slowlog.RoundDuration(r.Clock()-c.At))
	r.EndTrace(c.Trace, strings.TrimSpace(text))
}
