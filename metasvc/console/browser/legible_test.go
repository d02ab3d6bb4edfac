package browser

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"pegasus/netcore/testenv"
)

// hover moves the pointer onto the element that a selector finds.
func (p *tab) hover(selector string) {
	p.t.Helper()
	element := fmt.Sprintf("document.querySelector(%q)", selector)
	p.wait("there is "+selector, element)
	// A live update may move the element, so each attempt aims again.
	err := testenv.Poll(testenv.Timeout, func() error {
		at := eval[[2]float64](p, "((e) => { e.scrollIntoView(); const r = e.getBoundingClientRect(); return [r.x + r.width / 2, r.y + r.height / 2]; })("+element+")")
		p.do(chromedp.MouseEvent(chromedp.MouseMoved, at[0], at[1]))
		if !eval[bool](p, element+".matches(':hover')") {
			return errors.New("the pointer is not on " + selector)
		}
		return nil
	})
	if err != nil {
		p.t.Fatal(err)
	}
}

func TestButtonsAreLegibleUnderThePointer(t *testing.T) {
	o := healthy(t)
	for _, l := range []look{desktop, {1280, 900, true}} {
		p := open(t, l, consoleOf(o.Leader))
		judge := func(name, selector string) {
			p.hover(selector)
			p.judgeLook(fmt.Sprintf("hover-%s-dark=%v", name, l.dark))
		}
		p.text("live, from")
		p.goTo("records")
		judge("show", "main button.main")
		p.goTo("node/" + o.Nodes[0].Address)
		judge("danger", "main button.danger:enabled")
		judge("plain", "main button.act:enabled:not(.danger)")
		// chromedp.Click looks the node up first, and a live update may replace it meanwhile.
		p.script(`document.querySelector("main button.act:enabled:not(.danger)").click()`)
		judge("confirm", "dialog button.main")
		p.press(kb.Escape)
	}
}

func TestUnderReplicatedPartitionsAreCalledSo(t *testing.T) {
	f := newFake(t, size{nodes: 3, tables: 1, partitions: 4, host: "127.0.0.%d", table: "t%d"})
	p := open(t, desktop, f.URL+"/console/")
	p.text("live, from")
	for page, cell := range map[string]string{"cluster": "under-replicated", "tables": "1 under-replicated", "table/t1": "under-replicated"} {
		p.goTo(page)
		p.wait(page+" has the word", rowWith(cell))
		if eval[bool](p, `[document.body.innerText, ...[...document.querySelectorAll("[title]")].map((e) => e.title)].some((s) => /\bill\b/.test(s))`) {
			t.Errorf("%s says ill", page)
		}
	}
	p.goTo("table/t1")
	p.do(chromedp.SendKeys(chromedp.CSS("main input"), "under-rep"))
	p.wait("the filter leaves that partition", `document.querySelectorAll('td[data-name="Partition"]').length === 1 && `+rowWith("under-replicated"))
}

func TestTableWithOneRecordHasASize(t *testing.T) {
	o := healthy(t)
	shell := func(args ...string) {
		t.Helper()
		cmd := exec.Command(filepath.Join(bin, "pegasus-shell"), append([]string{"-c", strings.Join(metas, ",")}, args...)...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	shell("create", "one_record", "-p", "1")
	t.Cleanup(func() { shell("drop", "one_record", "--yes") })
	shell("-t", "one_record", "set", "h", "s", "v")
	p := open(t, desktop, consoleOf(o.Leader))
	p.text("live, from")
	p.goTo("tables")
	p.wait("the table has a size", `[...document.querySelectorAll("tbody tr")].some((r) => r.cells[0].innerText === "one_record" && /^[1-9][\d.]* (Ki)?B$/.test(r.lastChild.innerText))`)
	p.shot("small-table")
}
