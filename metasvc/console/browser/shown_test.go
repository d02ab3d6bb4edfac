package browser

import (
	"fmt"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"pegasus/netcore/proto"
)

// Events of many partitions are merged into one line, so that the line with the cause stays
// visible.
func TestEventsAreSummedUp(t *testing.T) {
	f := newFake(t, size{nodes: 4, tables: 2, partitions: 64, host: longHost, table: "t%d"})
	p := open(t, desktop, f.URL+"/console/")
	p.text("live, from")
	for _, page := range []string{"cluster", "events"} {
		p.goTo(page)
		p.text("pegasus-replica-004 stopped responding and is considered dead")
		p.text("31 × pegasus-replica-004 left")
		p.text("31 × asked several nodes to add pegasus-replica-001")
		if n := eval[int](p, "document.querySelectorAll('ol.events > li').length"); n != 5 {
			t.Errorf("%s has %d lines of events, want 5", page, n)
		}
	}
	p.do(chromedp.Click(chromedp.CSS("ol.events summary")))
	p.wait("each of them can be looked up", "document.querySelector('ol.events details[open] ol').innerText.includes('t1/30: asked pegasus-replica-002 to add')")
	// The same event after a long pause gets a new line.
	f.mu.Lock()
	again := f.events[2]
	again.Seq, again.At = int64(len(f.events)+1), time.Now().UnixMilli()
	f.events = append(f.events, again)
	f.mu.Unlock()
	p.wait("a second death is a line of its own", "document.querySelectorAll('ol.events > li').length === 6")
}

// An unmeasured value is a dash with an explanation.
func TestUnmeasured(t *testing.T) {
	f := newFake(t, size{nodes: 3, tables: 2, partitions: 4, host: "127.0.0.%d", table: "t%d"})
	p := open(t, desktop, f.URL+"/console/")
	p.text("live, from")
	cells := func(row string) string {
		return eval[string](p, fmt.Sprintf("[...[...document.querySelectorAll('tbody tr')].find((r) => r.innerText.startsWith(%q)).cells].slice(-8, -1).map((c) => c.innerText).join(' ')", row))
	}
	p.goTo("tables")
	if busy, idle := cells("t1"), cells("t2"); busy != " 1234 411 236 µs 2.6 ms 891 µs 15 ms" || idle != " 0 0 – – – –" {
		t.Errorf("a busy table has %q, an idle one %q", busy, idle)
	}
	p.text("– means: fewer than one request a second, too few to tell a latency.")
	p.goTo("nodes")
	if dead := cells("127.0.0.3"); dead != "– – – – – – –" {
		t.Errorf("a dead node has %q", dead)
	}
	p.text("– means: not reported by a server yet, or the server is dead.")
	p.goTo("cluster")
	p.text("stored on 2 of 3 nodes")
}

// Dropped tables are listed separately, with the command that recalls them.
func TestDroppedTables(t *testing.T) {
	f := newFake(t, size{nodes: 3, tables: 2, partitions: 4, host: "127.0.0.%d", table: "t%d"})
	p := open(t, desktop, f.URL+"/console/")
	p.text("live, from")
	p.goTo("tables")
	if n := eval[int](p, "document.querySelector('table').tBodies[0].rows.length"); n != 2 {
		t.Errorf("%d tables serve, want 2", n)
	}
	for name, command := range map[string]string{"t1": "recall 100 NEW_NAME", "old_sessions": "recall 101"} {
		p.wait(name+" says how", fmt.Sprintf("[...document.querySelectorAll('table')[1].tBodies[0].rows].some((r) => r.cells[0].innerText === %q && r.cells[5].innerText === %q && /\\d/.test(r.cells[4].innerText))", name, command))
	}
	p.excuse = "404 (Not Found)"
	p.goTo("table/old_sessions")
	p.text("was dropped. It can be recalled until")
	p.text("recall 101")
}

func TestNetworkFaultsMarkTheirNodes(t *testing.T) {
	f := newFake(t, size{nodes: 6, tables: 1, partitions: 4, host: "127.0.0.%d", table: "t%d"})
	node := func(i int) string { return f.over.Nodes[i].Address }
	f.over.Problems = nil
	for i, name := range []string{"server_on_probation", "meta_link_broken", "link_degraded"} {
		f.over.Nodes[i].Alive, f.over.Nodes[i].Mode = true, "in service"
		f.over.Problems = append(f.over.Problems, proto.Problem{Name: name, Severity: proto.SeverityWarning, Server: node(i)})
	}
	f.over.Nodes[3].Alive, f.over.Nodes[3].Mode, f.over.Problems[2].Subject = true, "in service", node(3)
	p := open(t, desktop, f.URL+"/console/")
	p.text(node(2) + " to " + node(3))
	p.goTo("nodes")
	for i, want := range []string{"on probation", "no meta link", "link degraded", "link degraded"} {
		script := fmt.Sprintf("[...document.querySelectorAll('tbody tr')].find((r) => r.innerText.startsWith(%q)).cells[1].innerText", node(i))
		if state := eval[string](p, script); state != want {
			t.Errorf("%s is %q, want %q", node(i), state, want)
		}
	}
}

func TestQueuesAreShownByTableAndNode(t *testing.T) {
	f := newFake(t, size{nodes: 3, tables: 2, partitions: 4, host: "127.0.0.%d", table: "t%d"})
	node := f.over.Nodes[0].Address
	f.over.Problems = []proto.Problem{{Name: "overloaded", Severity: proto.SeverityWarning, Server: node, Table: "t1"}}
	p := open(t, desktop, f.URL+"/console/")
	p.text("live, from")
	for _, c := range []struct{ page, row, column, want string }{
		{"tables", "t1", "Queue delay", "3.2 s"}, {"tables", "t1", "Shed/s", "1200"}, {"tables", "t2", "Shed/s", "0"},
		{"nodes", node, "Queue delay", "3.2 s"}, {"nodes", node, "State", "overloaded"},
		{"table/t1", node, "Queued", "58"}, {"node/" + node, "t1", "Time used", "197 %"},
	} {
		p.goTo(c.page)
		p.wait(fmt.Sprint(c), fmt.Sprintf("[...document.querySelectorAll('td[data-name=%q]')].some((td) => td.parentNode.innerText.startsWith(%q) && td.innerText === %q)",
			c.column, c.row, c.want))
	}
}
