package filecmd

import (
	"fmt"
	"strings"

	"pegasus/clientlib/tabular"
	"pegasus/clientlib/transfer"
)

// tally accounts for all rows of an import. A row with several records counts once for each.
type tally struct {
	transfer.Result
	rows     tabular.Skipped
	replaced int64 // by later rows, before a bulk load
}

func tallyOf(m *transfer.Import, r transfer.Result) tally { return tally{Result: r, rows: m.Skipped()} }

func (t tally) skipped() int64 { return t.Existed + t.Expired + t.replaced + t.rows.Sum() }

func (t tally) read() int64 { return t.Written + t.Deleted + t.Rejected + t.skipped() }

func (t tally) String() string {
	text := fmt.Sprintf("%d read = %d written", t.read(), t.Written)
	if t.Deleted > 0 {
		text += fmt.Sprintf(" + %d deleted", t.Deleted)
	}
	text += fmt.Sprintf(" + %d rejected + %d skipped", t.Rejected, t.skipped())
	var causes []string
	for _, c := range []struct {
		n     int64
		cause string
	}{
		{t.Existed, "existing"}, {t.Expired, "expired"}, {t.replaced, "replaced"}, {t.rows.Titles, "titles"},
		{t.rows.Empty, "empty"}, {t.rows.Headers, "repeated headers"}, {t.rows.Footers, "footers"}, {t.rows.Internal, "internal"},
	} {
		if c.n > 0 {
			causes = append(causes, fmt.Sprintf("%s: %d", c.cause, c.n))
		}
	}
	if causes == nil {
		return text
	}
	return text + " (" + strings.Join(causes, ", ") + ")"
}
