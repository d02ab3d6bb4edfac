package report

import (
	"fmt"
	"strings"
	"testing"
)

func TestUnits(t *testing.T) {
	got := fmt.Sprint([]any{Bytes(0), Bytes(1023), Bytes(1536), Bytes(200 << 20), Bytes(3 << 40),
		Count(0), Count(0.26), Count(9999), Count(12345), Count(123456), Count(1.5e6), Count(2e9)})
	if want := "[0 B 1023 B 1.5 KiB 200 MiB 3.0 TiB 0 0.3 9999 12.3k 123k 1.5M 2000M]"; got != want {
		t.Errorf("got %s", got)
	}
}

func TestFitKeepsEveryCellWithinWidth(t *testing.T) {
	const address = "[2001:db8:85a3:1234:5678:8a2e:1370:7334]:34801"
	sentence := strings.Repeat("several words ", 12)
	for _, numbers := range []int{1, 5, 7, 30} {
		for _, texts := range [][]any{{address}, {strings.Repeat("n", 90)}, {address, address, sentence}} {
			heads, row := []string{"name", "peer", "detail"}[:len(texts)], texts
			for i := range numbers {
				heads, row = append(heads, fmt.Sprintf("column%02d", i)), append(row, 1000+i)
			}
			if len(texts) == 3 { // free text is the last column
				heads, row = append(heads[:2:2], append(heads[3:], heads[2])...), append(row[:2:2], append(row[3:], sentence)...)
			}
			var d Doc
			d.Fit()
			d.Table("", heads...).Row(row...)
			var out strings.Builder
			if err := (&Printer{W: &out, Terminal: true}).Print(&d); err != nil {
				t.Fatal(err)
			}
			for line := range strings.SplitSeq(out.String(), "\n") {
				if len(line) > Width {
					t.Errorf("too wide:\n%s", &out)
				}
			}
			for _, cell := range row {
				if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), strings.TrimSpace(fmt.Sprint(cell))) {
					t.Errorf("%v is missing:\n%s", cell, &out)
				}
			}
		}
	}
}
