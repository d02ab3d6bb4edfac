package scenario

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"time"
)

// reshapeTail lets a phase of reshape include the writes that waited for the exchange.
const reshapeTail = time.Second

// reshape merges a table and changes its layout, while clients write at half of its peak rate. That
// load is open, so its latencies include any backlog. The pause is the longest wait of another
// client, which has one put in flight.
func reshape(s *session, t *target) {
	w := &t.config.Work
	w.Records, w.ReadShare = max(1, uint64(s.sizeMiB)<<20/uint64(max(1, w.ValueSize))), 0
	s.preload(t.config)
	t.config.Rate = s.measure(t, load{name: "peak"}).PerSec / 2
	phase(s, t, "half of it", nil)
	for _, words := range [][]string{{"merge", t.config.Table}, {"set_layout", t.config.Table, "slots"}} {
		var out bytes.Buffer
		var probe *sample
		took := phase(s, t, words[0], func() {
			c, ended := t.config, make(chan struct{})
			go func() {
				defer close(ended)
				cmd := shellCommand(s, t, append(words, "--yes")...)
				cmd.Stdout = io.MultiWriter(&out, s.stderr)
				cmd.Stderr = cmd.Stdout
				if err := cmd.Run(); err != nil {
					s.check(fmt.Errorf("pegasus-shell %s: %w", words[0], err))
				}
				s.sleep(reshapeTail)
			}()
			c.Conns, c.Depth, c.Rate, c.Processes, c.Progress = 1, 1, 0, nil, nil
			c.Ops, c.Duration, c.Warmup, c.Until = 0, 0, 0, ended
			probe = s.perform(c)
			<-ended
		}) - reshapeTail
		if s.ok() {
			s.footnotes = append(s.footnotes, fmt.Sprintf("%s of %d MiB at %.0f puts/s: %.1f s; pauses: %d; longest wait: %d ms",
				words[0], s.sizeMiB, t.config.Rate, took.Seconds(), 1+strings.Count(out.String(), "will be tried again"), probe.Writes.Max.Milliseconds()))
		}
	}
}
