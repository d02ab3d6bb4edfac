package admin

import (
	"fmt"
	"strings"

	"pegasus/netcore/httpfront"
	"pegasus/shard/internal/observability/loopstall"
)

type stallEntry struct {
	Seq    uint64           `json:"seq"`
	At     string           `json:"at"`
	Shard  int              `json:"shard"`
	Stage  string           `json:"stage"`
	Table  string           `json:"table,omitempty"`
	Total  int64            `json:"total_us"`
	Cause  string           `json:"cause"`
	Causes map[string]int64 `json:"causes_us"`
	Series *seriesEntry     `json:"series,omitempty"`
}

type seriesEntry struct {
	Count  int              `json:"count"`
	Total  int64            `json:"total_us"`
	Window int64            `json:"window_us"`
	Causes map[string]int64 `json:"causes_us"`
}

func microsByCause(b *loopstall.Breakdown) map[string]int64 {
	micros := map[string]int64{}
	for c, d := range b {
		if d.Microseconds() > 0 {
			micros[loopstall.Cause(c).String()] = d.Microseconds()
		}
	}
	return micros
}

func (s *Server) stallsPage(count, seen string) httpfront.Response {
	return newestPage(count, seen, loopstall.Kept, func(want int) (any, uint64) {
		stalls, total := s.Stalls.Newest(want)
		entries := make([]stallEntry, len(stalls))
		for i, st := range stalls {
			entries[i] = stallEntry{
				Seq: st.Seq, At: st.At.Format(pageTime), Shard: st.Shard, Stage: st.Stage.String(), Table: st.Table,
				Total: st.Total.Microseconds(), Cause: st.Causes.Main().String(), Causes: microsByCause(&st.Causes),
			}
			if series := st.Series; series != nil {
				entries[i].Series = &seriesEntry{
					Count: series.Count, Total: series.Total.Microseconds(), Window: series.Window.Microseconds(),
					Causes: microsByCause(&series.Causes),
				}
			}
		}
		return struct {
			Total  uint64       `json:"total"`
			Stalls []stallEntry `json:"stalls"`
		}{total, entries}, total
	})
}

// writeStalls adds the newest stalls, if there are any, to the text of the slow log.
func (s *Server) writeStalls(b *strings.Builder, count int) {
	stalls, total := s.Stalls.Newest(count)
	if total > 0 {
		fmt.Fprintf(b, "%d of %d stalls of event loops since the start, the newest first\n", len(stalls), total)
	}
	for _, st := range stalls {
		fmt.Fprintf(b, "%s %s\n", st.At.Format(textTime), st.String())
	}
}
