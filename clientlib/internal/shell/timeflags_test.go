package shell

import (
	"testing"

	"github.com/spf13/pflag"
)

func TestFlagsAcceptTimeUnits(t *testing.T) {
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	f.Duration("settle", 0, "")
	f.Int64("reserve_seconds", 0, "")
	f.Int("count", 0, "")
	f.VisitAll(acceptTimeUnits)
	for _, c := range []struct{ flag, text, want string }{ // want is "" for an error
		{"settle", "2d", "48h0m0s"}, {"settle", "5s", "5s"}, {"settle", "5", ""},
		{"reserve_seconds", "7d", "604800"}, {"reserve_seconds", "60", "60"}, {"reserve_seconds", "1500ms", ""},
		{"count", "7d", ""},
	} {
		err := f.Set(c.flag, c.text)
		if got := f.Lookup(c.flag).Value.String(); (err != nil) != (c.want == "") || err == nil && got != c.want {
			t.Errorf("%+v: got %s, %v", c, got, err)
		}
	}
}
