package problem

import (
	"errors"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pegasus/netcore/proto"
)

func TestCatalogueIsComplete(t *testing.T) {
	name := regexp.MustCompile(`^[a-z]+(_[a-z]+)*$`)
	for _, k := range Catalogue() {
		if !name.MatchString(k.Name) || Named(k.Name) != k || k.Severity == "" || k.Meaning == "" || k.Remedy == "" {
			t.Errorf("incomplete or duplicate kind: %+v", k)
		}
	}
}

func TestRaiseKeepsStartTimeUntilClear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Registry
		g, began := proto.GPID{App: 2, Part: 3}, time.Now().Unix()
		r.Raise(Corruption.OfPartition(g, "first"))
		time.Sleep(time.Minute)
		r.Raise(Corruption.OfPartition(g, "second"))
		want := proto.Problem{
			Name: "corruption", Severity: proto.SeverityCritical, Subject: "2.3", AppID: 2, Detail: "second", Since: began,
			Remedy: Corruption.Remedy,
		}
		if got := r.List(); len(got) != 1 || got[0] != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
		r.Clear(Corruption, g.String())
		if got := r.List(); len(got) != 0 {
			t.Errorf("after Clear: %+v", got)
		}
	})
}

func TestGraceAndExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Registry
		current := []proto.Problem{DuplicationFailing.New("1", "")}
		r.Watch(func() []proto.Problem { return current })
		r.Raise(CorruptionRepaired.New("2.3", ""))
		expect := func(want string) {
			t.Helper()
			var names []string
			for _, p := range r.List() {
				names = append(names, p.Name)
			}
			if got := strings.Join(names, " "); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		expect("corruption_repaired")
		time.Sleep(DuplicationFailing.Grace)
		expect("corruption_repaired duplication_failing")
		time.Sleep(CorruptionRepaired.Expiry)
		expect("duplication_failing")
		current = nil
		expect("")
		current = []proto.Problem{DuplicationFailing.New("1", "")}
		expect("") // the grace period starts again
	})
}

func TestListIsBounded(t *testing.T) {
	var r Registry
	for i := range int32(MaxPerKind + 5) {
		r.Raise(ScrubOverdue.OfPartition(proto.GPID{App: 1, Part: i}, strings.Repeat("x", 1<<20)))
	}
	list := r.List()
	if len(list) != MaxPerKind+1 || list[MaxPerKind].Detail != "5 more" || len(list[0].Detail) > maxText+3 {
		t.Errorf("%d entries, the last with detail %.40q", len(list), list[len(list)-1].Detail)
	}
}

func TestSecurity(t *testing.T) {
	if list := Security(nil, map[string]int{}, nil); len(list) != 0 {
		t.Errorf("a sound server: %+v", list)
	}
	list := Security(map[string]int{"a": 3}, nil, errors.New("disk full"))
	if len(list) != 2 || list[0].Name != InsecureConnections.Name || list[1] != AuditFailing.New("", "disk full") {
		t.Errorf("%+v", list)
	}
}
