package redisserver

import (
	"math"
	"slices"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/observability/loopstall"
	"pegasus/shard/internal/redis/inspect"
)

func init() {
	subs := subcommands{"latest": {}, "history": {1, 1}, "reset": {0, math.MaxInt}, "histogram": {0, math.MaxInt}, "help": {}}
	registerHandlers(map[string]handler{"latency": {check: subs.check, run: latency, queue: latency, respond: respondLatencyStatic}})
}

func respondLatencyStatic(_ *Conn, words [][]byte, w *resp.Writer) {
	if isSubcommand(words, "histogram") {
		w.Map(0) // as Redis does with latency-tracking off
		return
	}
	writeHelp(w,
		"LATENCY shows the stalls of the event loops, as an event for each main cause. Subcommands:",
		"LATEST", "    The time and length of each event's latest stall, and the length of its longest.",
		"HISTORY <event>", "    The times and lengths of an event's stalls.",
		"RESET [<event> ...]", "    Forgets the named events, or all.",
		"HISTOGRAM [<command> ...]", "    Always empty: the server's metrics have the latency of requests.")
}

// latency runs LATENCY.
func latency(c *Conn, cmd *command) verdict {
	if isSubcommand(cmd.words, "help") || isSubcommand(cmd.words, "histogram") {
		return respondNow(c, cmd)
	}
	resets, history := isSubcommand(cmd.words, "reset"), isSubcommand(cmd.words, "history")
	switch {
	case resets && c.host.(pubSubHost).Restricted():
		return "NOPERM only an administrator may reset the latency events"
	case !c.host.MayMonitor():
		return "NOPERM LATENCY needs the permission to read metrics"
	}
	var names []string
	for _, word := range cmd.words[2:] {
		names = append(names, string(word))
	}
	clusterWide := func(d *database) bool {
		return d.appearsAsOneServer() && c.server.hasVersion(clusterversion.ClusterLatency)
	}
	return c.inquire(cmd, "latency", clusterWide, func(in *inquiry) {
		in.ask(&inspect.Query{Latency: true}, func(reports []inspect.Report) {
			events := latencyEvents(reports, names)
			switch {
			case resets:
				resetLatency(in, events)
			case history:
				in.reply(func(w *resp.Writer) { writeLatencyHistory(w, events) })
			default:
				in.reply(func(w *resp.Writer) { writeLatestLatency(w, events) })
			}
		})
	})
}

// latencyEvents returns the named events of all reports, or all events without names.
func latencyEvents(reports []inspect.Report, names []string) []loopstall.Event {
	var events []loopstall.Event
	for i := range reports {
		events = append(events, reports[i].Latency...)
	}
	return loopstall.Merge(slices.DeleteFunc(events, func(e loopstall.Event) bool {
		return len(e.Spikes) == 0 || len(names) > 0 && !slices.Contains(names, e.Name)
	}))
}

func resetLatency(in *inquiry, events []loopstall.Event) {
	q := new(inspect.Query)
	for _, e := range events {
		q.ResetLatency = append(q.ResetLatency, e.Name)
	}
	var w resp.Writer
	w.Int(int64(len(events)))
	in.applyChange(q, w.B, nil)
}

func writeLatencyHistory(w *resp.Writer, events []loopstall.Event) {
	var spikes []loopstall.Spike
	if len(events) > 0 {
		spikes = events[0].Spikes
	}
	w.Array(len(spikes))
	for _, s := range spikes {
		w.Array(2)
		w.Int(s.At)
		w.Int(s.Millis)
	}
}

func writeLatestLatency(w *resp.Writer, events []loopstall.Event) {
	w.Array(len(events))
	for _, e := range events {
		latest := e.Spikes[len(e.Spikes)-1]
		w.Array(4)
		w.Text(e.Name)
		w.Int(latest.At)
		w.Int(latest.Millis)
		w.Int(e.Longest)
	}
}
