package kerberos

import (
	"strings"
	"testing"
	"time"

	"pegasus/netcore/clustertime/timesource"
)

func TestTicketsAreCheckedByTheGivenClock(t *testing.T) {
	const year = 365 * 24 * time.Hour
	k := keytabOf(t, "secret", 3)
	m := mechanismOf(t, k)
	var offset time.Duration
	m.Clock = timesource.Of(func() time.Time { return time.Now().Add(offset) })
	used, _ := visitor{}.request(t, k)
	if _, _, err := m.Begin().Step(used); err != nil {
		t.Fatal(err)
	}

	offset = year
	if _, err := (visitor{begins: year, ends: year + time.Hour, clock: year}).visit(t, m, k); err != nil {
		t.Errorf("a ticket of that time: %v", err)
	}
	if _, err := (visitor{}).visit(t, m, k); err == nil || !strings.Contains(err.Error(), "has expired") {
		t.Errorf("a ticket from a year before: %v", err)
	}

	offset = 0
	if _, _, err := m.Begin().Step(used); err == nil || !strings.Contains(err.Error(), "possibly a replay") {
		t.Errorf("a login that is repeated after the clock came back: %v", err)
	}
}
