// Package metrictest lets tests check that no exported counter falls.
package metrictest

import (
	"fmt"
	"strconv"
	"strings"
)

// Counters has the values of series that must never fall, by name and labels.
type Counters map[string]float64

// Parse returns the counters of a page in the text format of Prometheus. They include the buckets,
// sums and counts of histograms and summaries.
func Parse(page string) Counters {
	counters, kind := Counters{}, ""
	for line := range strings.Lines(page) {
		line = strings.TrimSpace(line)
		space := strings.LastIndexByte(line, ' ')
		switch {
		case strings.HasPrefix(line, "# TYPE "):
			kind = line[space+1:]
		case space < 0, line[0] == '#':
		case kind == "counter", kind == "histogram", kind == "summary" && !strings.Contains(line, `quantile="`):
			if value, err := strconv.ParseFloat(line[space+1:], 64); err == nil {
				counters[line[:space]] = value
			}
		}
	}
	return counters
}

// Advance takes the values of a later page, and describes those that have fallen.
func (c Counters) Advance(later Counters) (fallen []string) {
	for series, value := range later {
		if value < c[series] {
			fallen = append(fallen, fmt.Sprintf("%s fell from %v to %v", series, c[series], value))
		}
		c[series] = value
	}
	return fallen
}
