package browser

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"pegasus/metasvc/console"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// busyHour has a failover 45 minutes ago, a gap of a minute after it, and other values in the
// minutes around the middle of the hour than at its end.
func busyHour(now time.Time) console.History {
	const step = proto.UsagePeriodSeconds
	present := now.Unix() / step * step
	h := console.History{Step: step, LeaderSince: present - 7200, Failovers: []console.Failovers{{At: present - 180*step, Partitions: 31}}}
	for ago := int64(238); ago > 0; ago-- {
		p := console.Point{
			At: present - ago*step, Servers: 3, Expected: 3, Reads: 48_200, Writes: 9100, Bytes: 3<<40 - ago<<30,
			ReadP50: 212, ReadP99: 1400, WriteP50: 830, WriteP99: 4200,
		}
		switch {
		case ago == 180:
			p.Servers, p.Reads, p.Errors, p.WriteP99 = 2, 31_000, 950, 38_000
		case ago < 180 && ago >= 176:
			continue
		case ago > 100 && ago < 140:
			p.Reads, p.Writes, p.Errors, p.ReadP99, p.WriteP50, p.WriteP99 = 120_000, 0, 0.2, 2600, 0, 0
		}
		h.Points = append(h.Points, p)
	}
	return h
}

const legends = `[...document.querySelectorAll("[data-line]")].map((e) => e.innerText).join(", ")`

func (p *tab) legendsAre(want string) {
	p.t.Helper()
	p.wait("the legends are "+want, fmt.Sprintf("%s === %q", legends, want))
}

// aimAt moves the pointer to the middle of a mark, which lies under the lines and is never hovered.
func (p *tab) aimAt(selector string) {
	p.t.Helper()
	at := eval[[2]float64](p, fmt.Sprintf(`((e) => {
		e.scrollIntoView({ block: "center" });
		const r = e.getBoundingClientRect();
		return [r.x + e.clientWidth / 2, r.y + r.height / 2];
	})(document.querySelector(%q))`, selector))
	p.do(chromedp.MouseEvent(chromedp.MouseMoved, at[0], at[1]))
}

// pieces counts the unbroken parts of the first line of a chart.
func pieces(chart string) string {
	return fmt.Sprintf(`(document.querySelector('[aria-label=%q] path')?.getAttribute("d").split("M").length - 1)`, chart)
}

func TestChartsShowValuesGapsAndMarks(t *testing.T) {
	f := newFake(t, size{nodes: 3, tables: 2, partitions: 4, host: "127.0.0.%d", table: "t%d"})
	now := time.Now().Unix()
	f.over.Jobs = []proto.Job{{ID: 8, Kind: "compact", Table: "t1", Status: "done", Started: now - 2100, Ended: now - 1500}, {ID: 9, Kind: "drain", Node: rude, Status: "done", Started: now - 2000, Ended: now - 1600}}
	for _, l := range []look{desktop, {1280, 900, true}} {
		p := open(t, l, f.URL+"/console/")
		p.text("Last hour")
		p.legendsAre("reads 48.2k/s, writes 9100/s, p50 212 µs, p99 1.4 ms, p50 830 µs, p99 4.2 ms, errors 0/s, all replicas 3.0 TiB")
		// Both lines have the gap; the latency of writes has another one, without writes.
		if got := eval[[]int](p, "["+pieces("Requests")+", "+pieces("Write latency")+"]"); !slices.Equal(got, []int{2, 3}) {
			t.Errorf("the lines have %v pieces, want 2 and 3", got)
		}
		p.aimAt(".plot .job")
		p.legendsAre("reads 120k/s, writes 0/s, p50 212 µs, p99 2.6 ms, p50 –, p99 –, errors 0.2/s, all replicas 2.9 TiB")
		p.text("job 8: compact t1; job 9: drain <b>bold</b>")
		p.judgeLook(fmt.Sprintf("charts-dark=%v", l.dark))
		p.aimAt(".plot .failover")
		p.text("2 of 3 servers reported; failover of 31 partitions")
		p.script(`document.querySelector(".plot").focus()`)
		p.press(kb.ArrowRight)
		p.text("no server reported")
		p.onPhone(fmt.Sprintf("charts-gap-dark=%v", l.dark))
		for table, jobs := range map[string]int{"t1": 2, "t2": 1} {
			p.goTo("table/" + table)
			p.wait("the marks of its jobs", fmt.Sprintf(`document.querySelector(".plot").querySelectorAll(".job").length === %d`, jobs))
		}
	}
}

func TestChartsSayWhatANewLeaderLacks(t *testing.T) {
	f := newFake(t, size{nodes: 3, tables: 1, partitions: 4, host: "127.0.0.%d", table: "t%d"})
	p := open(t, desktop, f.URL+"/console/")
	p.wait("the hour is shown", pieces("Requests")+" === 2")
	f.mu.Lock()
	newest := f.history.Points[len(f.history.Points)-1]
	newest.Reads = 77
	f.history = console.History{Step: f.history.Step, LeaderSince: newest.At, Points: []console.Point{newest}, Failovers: []console.Failovers{}}
	f.mu.Unlock()
	p.text("reads 77/s")
	p.text("A change of the leader loses the earlier values.")
	if n := eval[int](p, pieces("Requests")); n != 2 {
		t.Errorf("the open page has %d pieces of its line, want the 2 that it had", n)
	}
	open(t, desktop, f.URL+"/console/").text("Last 5 minutes")
}

func TestTablesShowTheirLayout(t *testing.T) {
	f := newFake(t, size{nodes: 3, tables: 2, partitions: 4, host: "127.0.0.%d", table: "t%d"})
	f.over.Tables[1].Envs[proto.EnvRedisLayout] = proto.LayoutSpread
	p := open(t, desktop, f.URL+"/console/#/tables")
	p.wait("the list has the layouts", `[...document.querySelectorAll('td[data-name="Layout"]')].map((e) => e.innerText).join() === "none,spread"`)
	p.goTo("table/t2")
	p.text("Redis layout: spread.")
}

// The servers record a real load before anybody looks, and the events have no bookkeeping.
func TestChartsOfARealLoad(t *testing.T) {
	o := healthy(t)
	load(t)
	testenv.Eventually(t, "a period of table temp has the load", func() bool {
		var h console.History
		return fetch("/api/v1/table/history?name=temp", &h) == nil && slices.ContainsFunc(h.Points, func(p console.Point) bool {
			// The load is 2000 requests a second at most, half of them reads. Secondaries add none.
			return p.Servers == len(replicas) && p.Reads > 10 && p.Reads+p.Writes < 2400 && p.Writes > p.Reads*0.8 && p.Writes < p.Reads*1.2 &&
				p.ReadP50 > 0 && p.ReadP99 >= p.ReadP50 && p.WriteP50 > p.ReadP50 && p.WriteP99 >= p.WriteP50 && p.Bytes > 0
		})
	})
	p := open(t, desktop, consoleOf(o.Leader))
	for _, page := range []string{"cluster", "table/temp"} {
		p.goTo(page)
		p.wait("the legends have latencies", `/^reads [1-9].*(, p50 [\d.]+ .?s, p99 [\d.]+ .?s){2}/.test(`+legends+`)`)
		p.onPhone("charts-" + strings.ReplaceAll(page, "/", "-"))
	}
	p.goTo("events")
	p.text("table temp created")
	if text := eval[string](p, "document.querySelector('main').textContent"); strings.Contains(text, "identity.") || strings.Contains(text, "unique ID") {
		t.Errorf("the events have bookkeeping: %s", text)
	}
}
