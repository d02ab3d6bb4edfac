package tabular_test

import (
	"strings"
	"testing"

	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/tabulartest"
)

func twoColumns(key, value string) *tabular.Mapping {
	return &tabular.Mapping{HashKey: tabular.Column(key), Parts: []tabular.Part{{Value: tabular.Column(value)}}}
}

func TestDataAboveTheHeaderIsRefused(t *testing.T) {
	const table = "id,email\nk21,m\nk22,m\n"
	for _, above := range []string{
		"id,mail\nk1,m1\n", "ann,a\n", "k1,\n", "k1\n", "id\nann\n", "id;mail\nann;a\n", "ann\nbob\ncy\ndee\n", "Users\n\nann,a\n", "ann,\"a\"b\n",
	} {
		o, r := tabular.TextOptions{Comma: ',', Dialect: tabular.RFC4180}, tabular.RecordOptions{Mapping: twoColumns("id", "email")}
		if got, err := read(above+table, o, r); err == nil || !strings.Contains(err.Error(), "looks like data") {
			t.Errorf("%q: %v\n%s", above, err, shown(got))
		}
		o.SkipLines = strings.Count(above, "\n")
		if got, err := read(above+table, o, r); err != nil || len(got) != 2 {
			t.Errorf("%q with SkipLines: %v\n%s", above, err, shown(got))
		}
	}
	for _, text := range []string{"id,v\nk1,a\nk2,b,x,y\nk3,c,x,y\nk4,d,x,y\n", "id,,\nk1,a,x\nk2,b,y\n", "id\nk1,a\nk2,b\n"} {
		if got, err := read(text, tabular.TextOptions{Header: tabular.HeaderYes}, tabular.RecordOptions{Mapping: twoColumns("0", "1")}); err == nil {
			t.Errorf("%q loses a row:\n%s", text, shown(got))
		}
	}
}

func TestSkippedRowsAreCounted(t *testing.T) {
	const table = "id,v,w\nk1,a,\n"
	for text, want := range map[string]tabular.Skipped{
		"Users,,\n,,\n" + table:                                  {Titles: 1, Empty: 1},
		"Users as of May 5, 2027\nExported,2027-05-05\n" + table: {Titles: 2},
		"# id, value\nDepartment:,Sales\n" + table:               {Titles: 2},
		"Person,,Amounts\nid,v,w\nk1,a,5\n":                      {Titles: 1},
		table + "\n,,\n  \nid,v,w\n(1 row)\n":                    {Empty: 3, Headers: 1, Footers: 1},
		`{"id":"k1","v":"a"}` + "\n{}\n" + `{"id":null}`:         {Empty: 2},
		`{"id":" ","v":" "}`:                                     {},
	} {
		rows, err := tabular.NewJSON(strings.NewReader(text))
		if text[0] != '{' {
			rows, err = tabular.NewDelimited(strings.NewReader(text), &tabular.TextOptions{Want: []string{"id", "v"}, RepeatedHeader: tabular.RepeatSkip})
		}
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		r, err := tabular.NewRecords(rows, &tabular.RecordOptions{Mapping: twoColumns("id", "v")})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := tabulartest.All(r); err != nil || len(got) != 1 || r.Skipped() != want {
			t.Errorf("%q: %v, skipped %+v\n%s", text, err, r.Skipped(), shown(got))
		}
	}
}

func TestBlanksAreAKeyUnlessTheyAreALineOfText(t *testing.T) {
	o := tabular.RecordOptions{Mapping: twoColumns("id", "id")}
	if got, err := read("id\n\" \"\n \n", tabular.TextOptions{}, o); err != nil || shown(got) != " || \n" {
		t.Errorf("CSV: %v\n%q", err, shown(got))
	}
	rows, err := tabular.NewJSON(strings.NewReader(`{"id":" "}`))
	if err != nil {
		t.Fatal(err)
	}
	r, err := tabular.NewRecords(rows, &o)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := tabulartest.All(r); err != nil || shown(got) != " || \n" {
		t.Errorf("JSON: %v\n%q", err, shown(got))
	}
}
