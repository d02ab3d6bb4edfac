package perf

import (
	"fmt"
	"io"
	"strings"
	"time"
)

// SoakInterval is one interval of a long run.
type SoakInterval struct {
	*Report
	End       time.Duration // since the start of the run
	DiskBytes int64         // of all servers, at the end
	// ChurnBytes is the part of DiskBytes in the table whose live data stays the same.
	ChurnBytes int64
}

// Stalls returns how often a store stopped accepting writes.
func (s SoakInterval) Stalls() uint64 { return s.Counter("write_stalls") }

// WriteAmplification returns the bytes that one of the servers wrote to disk, log included, per
// byte of keys and values.
func (s SoakInterval) WriteAmplification() float64 {
	return s.WrittenPerByte / float64(max(len(s.Processes), 1))
}

// AddBeside adds the failures and the bytes of another load that ran on the same servers.
func (r *Report) AddBeside(other *Report) {
	r.Failed, r.UserBytes = r.Failed+other.Failed, r.UserBytes+other.UserBytes
	for text, n := range other.Errors {
		r.Errors[text] += n
	}
	r.derive()
}

// WriteSoakChart draws the intervals of a run as one SVG image with six plots.
func WriteSoakChart(w io.Writer, intervals []SoakInterval) error {
	over := func(name string, of func(SoakInterval) float64) curve {
		c := curve{name: name}
		for _, s := range intervals {
			c.x, c.y = append(c.x, s.End.Minutes()), append(c.y, of(s))
		}
		return c
	}
	tails := func(of func(SoakInterval) Latencies) []curve {
		return []curve{
			over("p50", func(s SoakInterval) float64 { return of(s).P50.Seconds() * 1e3 }),
			over("p99", func(s SoakInterval) float64 { return of(s).P99.Seconds() * 1e3 }),
			over("p99.9", func(s SoakInterval) float64 { return of(s).P999.Seconds() * 1e3 }),
		}
	}
	panels := []struct {
		plot   plot
		curves []curve
	}{
		{plot{title: "Read latency", y: "ms", logY: true}, tails(func(s SoakInterval) Latencies { return s.Reads })},
		{plot{title: "Write latency", y: "ms", logY: true}, tails(func(s SoakInterval) Latencies { return s.Writes })},
		{plot{title: "Throughput", y: "operations per second"}, []curve{
			over("completed", func(s SoakInterval) float64 { return s.PerSec }),
			over("failed", func(s SoakInterval) float64 { return float64(s.Failed) / s.Elapsed.Seconds() }),
		}},
		{plot{title: "Write stalls", y: "per interval"}, []curve{
			over("all servers", func(s SoakInterval) float64 { return float64(s.Stalls()) }),
		}},
		{plot{title: "Memory and disk of all servers", y: "GB"}, []curve{
			over("resident memory", func(s SoakInterval) float64 { return float64(s.RSS) / 1e9 }),
			over("disk", func(s SoakInterval) float64 { return float64(s.DiskBytes) / 1e9 }),
			over("disk of sessions and jobs", func(s SoakInterval) float64 { return float64(s.ChurnBytes) / 1e9 }),
		}},
		{plot{title: "Write amplification", y: "bytes written per user byte"}, []curve{
			over("per server, log included", SoakInterval.WriteAmplification),
		}},
	}
	const columns = 2
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="12">`,
		columns*plotWidth, len(panels)/columns*plotHeight)
	b.WriteString(`<rect width="100%" height="100%" fill="#fff"/>` + "\n") // legible on dark pages
	for i, p := range panels {
		fmt.Fprintf(&b, `<g transform="translate(%d %d)">`, i%columns*plotWidth, i/columns*plotHeight)
		p.plot.x = "minutes"
		p.plot.draw(&b, p.curves)
		b.WriteString("</g>\n")
	}
	b.WriteString("</svg>\n")
	_, err := io.WriteString(w, b.String())
	return err
}
