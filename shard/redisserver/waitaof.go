package redisserver

import (
	"cmp"
	"sync"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/redis/inspect"
)

func init() { registerHandlers(map[string]handler{"waitaof": {run: waitAOF, queue: waitAOF}}) }

// waitAOF answers WAITAOF. A write is acknowledged when all replicas have it in their logs, so
// waiting changes nothing: the reply depends only on which of their servers sync the log first.
func waitAOF(c *Conn, cmd *command) verdict {
	local, localOK := resp.ParseInt(cmd.words[1])
	replicas, replicasOK := resp.ParseInt(cmd.words[2])
	switch timeout, timeoutOK := resp.ParseInt(cmd.words[3]); {
	case !localOK:
		return "ERR value is not an integer or out of range"
	case local < 0 || local > 1:
		return "ERR value is out of range, value must between 0 and 1"
	case !replicasOK || replicas < 0:
		return "ERR value is out of range, must be positive"
	case !timeoutOK:
		return "ERR timeout is not an integer or out of range"
	case timeout < 0:
		return "ERR timeout is negative"
	}
	return c.inquire(cmd, "waitaof", func(*database) bool { return true }, func(in *inquiry) {
		modes, m := &c.server.syncModes, c.db.table.View().Map
		reply := func(syncs map[string]bool) {
			local, replicas := syncedCopies(m, syncs)
			in.reply(func(w *resp.Writer) {
				w.Array(2)
				w.Int(local)
				w.Int(replicas)
			})
		}
		if syncs := modes.recent(m); syncs != nil {
			reply(syncs)
			return
		}
		in.ask(new(inspect.Query), func(reports []inspect.Report) { reply(modes.store(reports, c.server.Address)) })
	})
}

// syncedCopies returns how many primaries and secondaries every partition has on servers that sync.
func syncedCopies(m *route.Map, syncs map[string]bool) (primaries, secondaries int64) {
	if m == nil {
		return 0, 0
	}
	primaries = 1
	for i, e := range m.Entries {
		if e.Ballot < 0 { // a child of a split that does not serve yet
			continue
		}
		if !syncs[e.Primary] {
			primaries = 0
		}
		n := int64(0)
		for _, server := range e.Secondaries {
			if syncs[server] {
				n++
			}
		}
		if i == 0 || n < secondaries {
			secondaries = n
		}
	}
	return primaries, secondaries
}

// syncModes remembers which servers sync their logs, because clients send WAITAOF after each write.
// The zero value is ready.
type syncModes struct {
	mu    sync.Mutex
	syncs map[string]bool // by address; never modified
	at    time.Time
}

// syncModesTTL is shorter than a server needs to restart with another mode and serve again.
const syncModesTTL = 500 * time.Millisecond

// recent returns the modes, or nil if they are too old or lack a server of a table.
func (s *syncModes) recent(m *route.Map) map[string]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m == nil || time.Since(s.at) > syncModesTTL {
		return nil
	}
	for _, e := range m.Entries {
		for _, server := range append([]string{e.Primary}, e.Secondaries...) {
			if _, known := s.syncs[server]; !known {
				return nil
			}
		}
	}
	return s.syncs
}

func (s *syncModes) store(reports []inspect.Report, self string) map[string]bool {
	syncs := map[string]bool{}
	for i := range reports {
		syncs[cmp.Or(reports[i].Server, self)] = reports[i].Syncs
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.syncs, s.at = syncs, time.Now()
	return syncs
}
