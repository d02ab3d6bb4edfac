package monitor

import (
	"bytes"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/netcore/metric/export"
	"pegasus/shard/internal/observability/meter"
)

// An unknown lag is not reported as zero, and does not hide another primary's lag.
func TestLagThatIsNotKnown(t *testing.T) {
	for _, c := range []struct {
		lags  []time.Duration
		shown string
	}{
		{[]time.Duration{0, 0}, ""},
		{[]time.Duration{time.Microsecond, 0}, "1e-06"},
		{[]time.Duration{time.Microsecond, -time.Millisecond}, ""},
		{[]time.Duration{-time.Millisecond, time.Hour}, "3600"},
	} {
		var sum tableSum
		for _, lag := range c.lags {
			sum.add(&Replica{DuplicationLag: lag}, engine.Stats{}, nil)
		}
		text, err := export.New().Text(func(f *export.Families) { sum.families(f, "t", new(meter.Meter)) })
		if err != nil {
			t.Fatal(err)
		}
		_, after, found := bytes.Cut(text, []byte("\npegasus_table_duplication_lag_seconds{table=\"t\"} "))
		value, _, _ := bytes.Cut(after, []byte("\n"))
		if string(value) != c.shown || found != (c.shown != "") {
			t.Errorf("%v: %q", c.lags, value)
		}
	}
}
