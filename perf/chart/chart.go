// Package chart holds the record of a run of the benchmark scenario "stores", and draws it for the
// README.
package chart

import (
	"fmt"
	"html"
	"slices"
	"strconv"
	"strings"
)

// Run is the record of a comparison of stores.
type Run struct {
	Date     string   `json:"date"`
	Machine  string   `json:"machine"`
	Method   string   `json:"method"`
	Versions []string `json:"versions"`
	// Results has every store's figures for every load. The first store is highlighted.
	Results []Result `json:"results"`
}

// Result has the medians of one load on one store.
type Result struct {
	Load  string `json:"load"`
	Store string `json:"store"`
	// Durable says that an acknowledged write survives the loss of a server and of the power.
	Durable       bool    `json:"durable"`
	KeysPerSecond float64 `json:"keys_per_second"`
	P50Millis     float64 `json:"p50_ms"`
	P99Millis     float64 `json:"p99_ms"`
	ServerMicros  float64 `json:"server_cpu_us_per_key"`
	// Rounds has the keys per second of each round, to show their variation.
	Rounds []float64 `json:"rounds"`
}

// The layout, in pixels.
const (
	columns     = 2
	margin      = 12
	nameWidth   = 200
	barWidth    = 170
	labelWidth  = 150
	panelWidth  = barWidth + labelWidth
	rowHeight   = 22
	barHeight   = 15
	titleHeight = 36
	lineHeight  = 18
	width       = 2*margin + nameWidth + columns*panelWidth
)

const (
	firstColour   = "#0072b2"
	durableColour = "#56b4e9"
	otherColour   = "#c4c4c4"
)

// SVG draws a panel of bars for each load. Each panel has a linear scale of its own from zero.
func (r *Run) SVG() string {
	var body strings.Builder
	text := func(x, y int, attributes, s string) {
		fmt.Fprintf(&body, "<text x=\"%d\" y=\"%d\"%s>%s</text>\n", x, y, attributes, html.EscapeString(s))
	}
	box := func(x, y int, w float64, colour string) {
		fmt.Fprintf(&body, "<rect x=\"%d\" y=\"%d\" width=\"%.1f\" height=\"%d\" fill=\"%s\"/>\n", x, y, w, barHeight, colour)
	}
	const baseline = barHeight - 3
	loads := r.distinct(func(r Result) string { return r.Load })
	stores := r.distinct(func(r Result) string { return r.Store })
	panelHeight := titleHeight + len(stores)*rowHeight
	for i, load := range loads {
		left, top := margin+nameWidth+i%columns*panelWidth, i/columns*panelHeight+titleHeight
		text(left, top-10, ` font-weight="bold"`, load)
		results := slices.DeleteFunc(slices.Clone(r.Results), func(r Result) bool { return r.Load != load })
		most := 1.0
		for _, result := range results {
			most = max(most, result.KeysPerSecond)
		}
		for _, result := range results {
			row := slices.Index(stores, result.Store)
			y, length, colour := top+row*rowHeight, barWidth*result.KeysPerSecond/most, otherColour
			if row == 0 {
				colour = firstColour
			} else if result.Durable {
				colour = durableColour
			}
			if i%columns == 0 {
				text(left-8, y+baseline, ` text-anchor="end"`, result.Store)
			}
			box(left, y, length, colour)
			label := fmt.Sprintf("%s/s, p99 %s ms", rounded(result.KeysPerSecond, 3), rounded(result.P99Millis, 2))
			text(left+int(length)+6, y+baseline, "", label)
		}
	}
	y := (len(loads)+columns-1)/columns*panelHeight + margin
	box(margin, y, barHeight/2.0, firstColour)
	box(margin+barHeight/2, y, barHeight/2.0, durableColour)
	text(margin+barHeight+6, y+baseline, "", "an acknowledged write is synced on a quorum or on all of three copies")
	box(margin+nameWidth+panelWidth, y, barHeight, otherColour)
	text(margin+nameWidth+panelWidth+barHeight+6, y+baseline, "", "one copy, not synced")
	y += rowHeight + baseline
	for _, line := range []string{r.Method, r.Machine + ", shared by the client and all servers; " + r.Date} {
		text(margin, y, ` fill="#555"`, line)
		y += lineHeight
	}
	// The background keeps the text readable on a dark page.
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" width="%[1]d" height="%[2]d" font-family="sans-serif" font-size="12">
<rect width="100%%" height="100%%" fill="#fff"/>
%[3]s</svg>
`, width, y, &body)
}

// distinct returns the values of a field in the order of their first appearance.
func (r *Run) distinct(field func(Result) string) (list []string) {
	for _, result := range r.Results {
		if !slices.Contains(list, field(result)) {
			list = append(list, field(result))
		}
	}
	return list
}

// rounded writes a number with so many significant digits, and k or M for thousands or millions.
func rounded(v float64, digits int) string {
	v, _ = strconv.ParseFloat(strconv.FormatFloat(v, 'g', digits, 64), 64)
	switch {
	case v >= 1e6:
		return fmt.Sprintf("%.*gM", digits, v/1e6)
	case v >= 1e3:
		return fmt.Sprintf("%gk", v/1e3)
	}
	return fmt.Sprintf("%g", v)
}
