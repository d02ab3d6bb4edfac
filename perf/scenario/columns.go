package scenario

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"pegasus/perf"
)

// column is a column of a printed table.
type column struct {
	head  string
	cell  func(*result) string
	width int // the least width in live rows, whose later cells are unknown when the head is printed
}

func (c column) wide(width int) column {
	c.width = width
	return c
}

// figure reads a number from a sample. NaN means unknown, and is printed as a dash.
type figure func(*sample) float64

func perSec(m *sample) float64      { return m.PerSec }
func serverCPU(m *sample) float64   { return m.ServerUSPerOp }
func userCPU(m *sample) float64     { return m.ServerUserUS }
func systemCPU(m *sample) float64   { return m.ServerSysUS }
func clientCPU(m *sample) float64   { return m.Client.USPerOp }
func syncs(m *sample) float64       { return m.SyncsPerOp }
func switches(m *sample) float64    { return m.SwitchesPerOp }
func allocations(m *sample) float64 { return m.AllocsPerOp }
func misses(m *sample) float64      { return float64(m.Misses) }
func memory(m *sample) float64      { return float64(m.RSS) / 1e6 }
func gcShare(m *sample) float64     { return 100 * m.GCShare }
func wakeUps(m *sample) float64     { return m.perOp(m.Wakeups()) }
func crossLoop(m *sample) float64   { return m.perOp(m.Counter("cross_loop_messages")) }
func coldShare(m *sample) float64   { return 100 * m.perOp(m.Counter("cold_reads")) }
func tailRatio(m *sample) float64   { return p999(m) / p50(m) }

// Latencies are in microseconds.
func p50(m *sample) float64       { return micros(m.All.P50) }
func p99(m *sample) float64       { return micros(m.All.P99) }
func p999(m *sample) float64      { return micros(m.All.P999) }
func slowest(m *sample) float64   { return micros(m.All.Max) }
func readP50(m *sample) float64   { return micros(m.Reads.P50) }
func readP99(m *sample) float64   { return micros(m.Reads.P99) }
func readP999(m *sample) float64  { return micros(m.Reads.P999) }
func writeP50(m *sample) float64  { return micros(m.Writes.P50) }
func writeP99(m *sample) float64  { return micros(m.Writes.P99) }
func writeP999(m *sample) float64 { return micros(m.Writes.P999) }
func writeMax(m *sample) float64  { return micros(m.Writes.Max) }

func micros(d time.Duration) float64 {
	if d == 0 {
		return math.NaN()
	}
	return float64(d) / float64(time.Microsecond)
}

// cores converts CPU per operation into busy processors.
func cores(cpu figure) figure { return func(m *sample) float64 { return cpu(m) * m.PerSec / 1e6 } }

func (m *sample) perOp(n uint64) float64 { return float64(n) / float64(m.Ops) }

// perRecord converts the rate and the server CPU of a full scan from batches to records.
func (m *sample) perRecord() *sample {
	if m.Work.Mix[perf.TableScan] > 0 {
		m.PerSec *= float64(m.Work.Batch)
		m.ServerUSPerOp /= float64(m.Work.Batch)
	}
	return m
}

var (
	opsPerSecond = median("ops/s", 0, perSec)
	serversUS    = median("servers us/op", 2, serverCPU)
	p50us        = median("p50 us", 0, p50)
	p99us        = median("p99 us", 0, p99)
	p999us       = median("p99.9 us", 0, p999)
	seconds      = median("seconds", 1, func(m *sample) float64 { return m.Elapsed.Seconds() })
	failed       = column{head: "failed", cell: func(r *result) string {
		var sum int64
		for _, m := range r.rounds {
			sum += m.Failed
		}
		return fmt.Sprint(sum)
	}}
)

func loadName(head string) column {
	return column{head: head, cell: func(r *result) string { return r.load.name }}
}

func contenderName(head string) column {
	return column{head: head, cell: func(r *result) string { return r.target.name }}
}

func noted(head string) column {
	return column{head: head, cell: func(r *result) string { return r.rounds[0].note }}
}

func depth(head string) column {
	return median(head, 0, func(m *sample) float64 { return float64(m.Depth) })
}

func inFlight(head string) column {
	return median(head, 0, func(m *sample) float64 { return float64(m.Conns * m.Depth) })
}

// median is the median of a figure over the rounds.
func median(head string, digits int, of figure) column {
	return column{head: head, cell: func(r *result) string { return number(digits, perf.MedianOf(r.values(of))) }}
}

func millis(head string, latency figure) column {
	return median(head, 2, func(m *sample) float64 { return latency(m) / 1000 })
}

// extra is the median of the entry of sample.extra that is named like the column.
func extra(head string, digits int) column {
	return median(head, digits, func(m *sample) float64 {
		if v, ok := m.extra[head]; ok {
			return v
		}
		return math.NaN()
	})
}

// ratio compares a figure with that of the baseline.
func ratio(head string, of figure) column {
	return column{head: head, cell: func(r *result) string { return number(2, r.ratio(r.baseline, of)) }}
}

// ratioError is the standard error of a ratio. It needs perf.MinRuns rounds.
func ratioError(of figure) column {
	return column{head: "+-", cell: func(r *result) string {
		v, err := perf.Judge(r.baseline.values(of), r.values(of), 0)
		if err != nil {
			return "-"
		}
		return number(2, v.Error)
	}}
}

func number(digits int, v float64) string {
	if math.IsNaN(v) {
		return "-"
	}
	return fmt.Sprintf("%.*f", digits, v)
}

func (r *result) values(of figure) (list []float64) {
	for _, m := range r.rounds {
		list = append(list, of(m))
	}
	return list
}

// ratio returns the median, over the rounds, of a figure divided by that of base in the same round.
func (r *result) ratio(base *result, of figure) float64 {
	if base == nil || len(base.rounds) == 0 { // the load may not apply to the baseline
		return math.NaN()
	}
	list := r.values(of)
	for i, m := range base.rounds {
		list[i] /= of(m)
	}
	return perf.MedianOf(list)
}

// printf prints a line, unless the session has failed or prints JSON.
func (s *session) printf(format string, args ...any) {
	if s.ok() && !s.json {
		_, err := fmt.Fprintf(s.stdout, format+"\n", args...)
		s.check(err)
	}
}

// footnote prints a line below the table, once.
func (s *session) footnote(line string) {
	if !slices.Contains(s.footnotes, line) {
		s.footnotes = append(s.footnotes, line)
	}
}

// lines returns the cells of a result, after a head if the previous result had other columns.
func (s *session) lines(r *result) (lines [][]string) {
	columns := s.row.columns
	if r.load.columns != nil {
		columns = r.load.columns
	}
	var head, cells []string
	for _, c := range columns {
		head, cells = append(head, c.head), append(cells, c.cell(r))
	}
	if len(s.printed) == 0 || &s.printed[0] != &columns[0] {
		if len(s.printed) > 0 {
			lines = append(lines, nil)
		}
		lines, s.printed = append(lines, head), columns
	}
	return append(lines, cells)
}

func (s *session) printLive(r *result) {
	if s.json {
		r.rounds[0].Name = r.target.name
		s.check(json.NewEncoder(s.stdout).Encode(r.rounds[0].Report))
		return
	}
	const leastWidth = 7
	for _, cells := range s.lines(r) {
		for i, cell := range cells {
			cells[i] = fmt.Sprintf("%*s", max(len(s.printed[i].head), s.printed[i].width, leastWidth), cell)
		}
		s.printf("%s", strings.Join(cells, "  "))
	}
}

// printResults prints the medians of all loads that are complete, grouped by the name of the load.
func (s *session) printResults() {
	if s.json || len(s.results) == 0 || s.row.live && s.rounds == 1 && s.results[0].baseline == nil {
		return
	}
	s.printed = nil
	if s.rounds > 1 {
		s.printf("medians of %d rounds", s.rounds)
	}
	first := func(r *result) int {
		return slices.IndexFunc(s.results, func(o *result) bool { return o.load.name == r.load.name })
	}
	var lines [][]string
	for _, r := range slices.SortedStableFunc(slices.Values(s.results), func(a, b *result) int { return first(a) - first(b) }) {
		lines = append(lines, s.lines(r)...)
	}
	s.printTable(lines)
}

// printTable prints aligned cells, also after an error.
func (s *session) printTable(lines [][]string) {
	w := tabwriter.NewWriter(s.stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	for _, cells := range lines {
		_, _ = fmt.Fprintln(w, strings.Join(append(cells, ""), "\t")) // Flush has the error
	}
	s.check(w.Flush())
}
