package counts

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
)

// A count has regressed if it has grown by more than both limits. The second is for the whole
// measurement, and tolerates rare events such as a refresh of the routes. It is less than the
// number of rounds of any load, so one more event in each round exceeds it.
const (
	relativeLimit = 0.01
	eventLimit    = 30
)

func regressed(base, head *Load, k Kind) bool {
	return head.Counts[k]-base.Counts[k] > max(base.Counts[k]*relativeLimit, eventLimit/head.Operations)
}

func find(loads []Load, name string) *Load {
	if i := slices.IndexFunc(loads, func(l Load) bool { return l.Name == name }); i >= 0 {
		return &loads[i]
	}
	return nil
}

// Compare prints the counts of both builds, and returns an error that names every regression. A
// load of only one build is reported and not judged; it is an error if no load is in both.
func Compare(w io.Writer, base, head []Load) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "per operation\t")
	for k := range kinds {
		fmt.Fprintf(table, "\t%v", k)
	}
	fmt.Fprintln(table, "\tverdict")
	var failures []error
	compared := 0
	for _, h := range head {
		b := find(base, h.Name)
		if b == nil {
			printRow(table, h.Name, "head", &h, "not compared: the base lacks this load")
			continue
		}
		compared++
		verdict := "ok"
		for k := range kinds {
			if regressed(b, &h, k) {
				verdict = "REGRESSED"
				failures = append(failures, fmt.Errorf("%s: %v per operation rose from %s to %s",
					h.Name, k, format(b.Counts[k]), format(h.Counts[k])))
			}
		}
		change := 100 * (h.Counts[Instructions]/b.Counts[Instructions] - 1)
		printRow(table, h.Name, "base", b, "")
		printRow(table, "", "head", &h, fmt.Sprintf("%s, instructions %+.2f %%", verdict, change))
	}
	for _, b := range base {
		if find(head, b.Name) == nil {
			printRow(table, b.Name, "base", &b, "not compared: the working tree lacks this load")
		}
	}
	if compared == 0 {
		failures = append(failures, errors.New("nothing was compared: no load is in both builds"))
	}
	return errors.Join(append(failures, table.Flush())...)
}

func printRow(w io.Writer, name, side string, l *Load, verdict string) {
	cells := []string{name, side}
	for _, count := range l.Counts {
		cells = append(cells, format(count))
	}
	fmt.Fprintln(w, strings.Join(append(cells, verdict), "\t"))
}

func format(count float64) string {
	if count >= 100 {
		return fmt.Sprintf("%.0f", count)
	}
	return fmt.Sprintf("%.3f", count)
}
