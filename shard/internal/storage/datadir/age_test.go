package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
)

const week = 7 * 24 * time.Hour

var noon = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)

func confirmed(at time.Time) clustertime.Time {
	return clustertime.Time{Micros: at.UnixMicro(), Confirmed: true}
}

func TestRetentionCountsByTheConfirmedTime(t *testing.T) {
	type scan struct {
		now     clustertime.Time
		removed int
	}
	at := func(d time.Duration) clustertime.Time { return confirmed(noon.Add(d)) }
	provisional := func(d time.Duration) clustertime.Time { return clustertime.Time{Micros: at(d).Micros} }
	jumped := func(to, ago time.Duration) clustertime.Time {
		return clustertime.Time{Micros: at(to + ago).Micros, Confirmed: true, Since: at(to).Micros}
	}
	const year = 52 * week
	for name, scans := range map[string][]scan{
		"steady time":             {{at(0), 0}, {at(week - time.Second), 0}, {at(week), 1}},
		"provisional time behind": {{provisional(-year), 0}, {at(0), 0}, {at(week), 1}},
		"provisional time ahead":  {{at(0), 0}, {provisional(year), 0}, {at(week), 1}},
		"all clocks jump forward": {{at(0), 0}, {jumped(year, time.Minute), 0}, {jumped(year, clustertime.DefaultSettle), 1}},
		"all clocks jump back":    {{at(year), 0}, {jumped(0, 0), 0}, {jumped(0, week-time.Second), 0}, {jumped(0, week), 1}},
	} {
		// The names are from clocks in 1970 and in 2096.
		for _, aside := range []string{"1.0.pegasus.1000.gar", "1.0.pegasus.4000000000000000.gar"} {
			dir := t.TempDir()
			if err := os.MkdirAll(filepath.Join(dir, ReplicasDir, aside), 0o755); err != nil {
				t.Fatal(err)
			}
			for i, s := range scans {
				restarted := NewCleaner(NewSet([]Spec{{Path: dir}}), Retention{}, nil, nil)
				if n, err := restarted.clean(s.now, Retention{Garbage: week}); n != s.removed || err != nil {
					t.Errorf("%s, %s: scan %d removed %d, %v", name, aside, i, n, err)
				}
			}
		}
	}
}

func TestRetentionEndsWhereNoStampCanBeWritten(t *testing.T) {
	a, dir := ages{}, t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, stampFile), 0o755); err != nil {
		t.Fatal(err)
	}
	if a.expired(dir, week, confirmed(noon)) || !a.expired(dir, week, confirmed(noon.Add(week))) {
		t.Error("the directory was not kept for exactly a week")
	}
}

func TestTornStampRestartsTheRetention(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, stampFile), []byte("189"), 0o644); err != nil {
		t.Fatal(err)
	}
	if (ages{}).expired(dir, week, confirmed(noon)) {
		t.Error("the first digits of a stamp count as a time")
	}
}

func TestRetentionRestartsForAReplicaThatWasPutBack(t *testing.T) {
	set := NewSet([]Spec{{Path: t.TempDir()}})
	r := set.All()[0].Replica(proto.GPID{App: 1})
	err := os.MkdirAll(r.Path, 0o755)
	ages{}.expired(r.Path, week, confirmed(noon))
	if err := errors.Join(err, r.SetAside(AsGarbage, "")); err != nil {
		t.Fatal(err)
	}
	if n, err := NewCleaner(set, Retention{}, nil, nil).clean(confirmed(noon.Add(week)), Retention{Garbage: week}); n != 0 || err != nil {
		t.Errorf("%d removed, %v", n, err)
	}
}
