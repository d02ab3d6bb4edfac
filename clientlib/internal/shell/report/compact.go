package report

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Width is the number of columns that a compact table fits.
const Width = 100

// Bytes is a size, and Count a number or rate. Both are shown rounded, as in the console.
type (
	Bytes float64
	Count float64
)

func (b Bytes) String() string {
	n, units := float64(b), []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}
	unit := 0
	for ; n >= 1024 && unit < len(units)-1; unit++ {
		n /= 1024
	}
	if unit == 0 || n >= 100 {
		return fmt.Sprintf("%.0f %s", n, units[unit])
	}
	return fmt.Sprintf("%.1f %s", n, units[unit])
}

func (c Count) String() string {
	switch n := float64(c); {
	case n < 10:
		return strconv.FormatFloat(math.Round(10*n)/10, 'f', -1, 64)
	case n < 1e4:
		return fmt.Sprintf("%.0f", n)
	case n < 1e5:
		return fmt.Sprintf("%.1fk", n/1e3)
	case n < 1e6:
		return fmt.Sprintf("%.0fk", n/1e3)
	case n < 1e8:
		return fmt.Sprintf("%.1fM", n/1e6)
	default:
		return fmt.Sprintf("%.0fM", n/1e6)
	}
}

// Fit makes the document's tables fit Width. No name is cut: see Table.fittedText.
func (d *Doc) Fit() { d.fit = true }

// A column is narrowed to minColumn at most. A table that is split anyway leaves room for an
// address with a port.
const (
	minColumn     = 15
	addressColumn = len("[2001:0db8:0000:0000:0000:0000:0000:0001]:34801")
)

// fitting returns how many columns fit Width if none is wider than limit, and at least two.
func fitting(width []int, limit int) (n int) {
	used := -len(gap)
	for i, w := range width {
		if used += len(gap) + min(w, limit); used <= Width || i < 2 {
			n++
		}
	}
	return n
}

// fittedText narrows the widest columns until the table fits Width. If that is not enough, the
// table continues below with its first column repeated.
func (t *Table) fittedText(b *strings.Builder, colour bool) {
	width, number := t.measure()
	fits := fitting(width, minColumn)
	if fits < len(width) {
		fits = fitting(width, addressColumn)
	}
	width, number = width[:fits], number[:fits]
	for total(width) > Width && slices.Max(width) > minColumn {
		widest, last := slices.Index(width, slices.Max(width)), len(width)-1
		if width[last] > 2*minColumn { // free text wraps well
			widest = last
		}
		width[widest]--
	}
	t.lines(b, colour, width, number)
	if fits < len(t.columns) {
		rest := &Table{columns: slices.Concat(t.columns[:1], t.columns[fits:])}
		for _, row := range t.rows {
			rest.Row(slices.Concat(row[:1], row[fits:])...)
		}
		b.WriteByte('\n')
		rest.fittedText(b, colour)
	}
}

func total(width []int) int {
	sum := len(gap) * (len(width) - 1)
	for _, w := range width {
		sum += w
	}
	return sum
}

// wrap breaks text between words into lines of a width.
func wrap(text string, width int) (lines []string) {
	for _, word := range strings.Fields(text) {
		if last := len(lines) - 1; last >= 0 && utf8.RuneCountInString(lines[last]+word) < width {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return lines
}
