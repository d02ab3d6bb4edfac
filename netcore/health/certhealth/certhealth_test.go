package certhealth

import (
	"errors"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/health/problem"
	"pegasus/netcore/tlsconn"
)

func TestProblemsFollowTheStatus(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Unix(1e9, 0)
	var problems problem.Registry
	for _, c := range []struct {
		status tlsconn.Status
		want   string
	}{
		{tlsconn.Status{Expiry: now.Add(31 * day)}, ""},
		{tlsconn.Status{Expiry: now.Add(29 * day)}, "certificate_expiring: server certificate"},
		{tlsconn.Status{Expiry: now.Add(day)}, "certificate_expiry_imminent: server certificate"},
		{tlsconn.Status{Expiry: now.Add(-time.Second)}, "certificate_expired: server certificate"},
		{tlsconn.Status{Expiry: now.Add(99 * day), AuthorityExpiry: now.Add(day)}, "certificate_expiry_imminent: certificate authority"},
		{tlsconn.Status{Expiry: now.Add(99 * day), Rejected: errors.New("no")}, "certificate_rejected: TLS files"},
		{tlsconn.Status{Expiry: now.Add(99 * day)}, ""},
	} {
		update(&problems, c.status, now)
		var got []string
		for _, p := range problems.List() {
			got = append(got, p.Name+": "+p.Subject)
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%+v: %q, want %q", c.status, got, c.want)
		}
	}
}
