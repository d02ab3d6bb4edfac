package authconfig

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"pegasus/conf"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/clustertime/timesource"
	"pegasus/netcore/tlsconn/securetest"
)

func TestTLSLoginsAndAuditLogShareTheClock(t *testing.T) {
	dir, clock := t.TempDir(), new(timesource.Source)
	v := Server{Security: conf.Security{TLS: "required"}, Login: conf.Login{Mode: "required", AuditLog: filepath.Join(dir, "audit.log")}}
	v.Security.Certificate, v.Security.Key, v.Security.Authorities = securetest.New(t, "a").Write(dir, "127.0.0.1")
	c, err := v.Open(zap.NewNop(), clock)
	if err != nil {
		t.Fatal(err)
	}
	// The authenticator's clock is private, so the test replaces the time through it.
	later := time.Date(2100, 6, 1, 0, 0, 0, 0, time.UTC)
	c.Login.UseClock(func() time.Time { return later })
	if shared, tls := clock.Now(), c.TLS.Status().At; !shared.Equal(later) || !tls.Equal(later) {
		t.Errorf("the source has the time %v and TLS has %v, want %v", shared, tls, later)
	}
	c.Audit.Write(audit.Record{Action: "drop", Outcome: audit.Done})
	c.Audit.Close()
	if text, err := os.ReadFile(v.Login.AuditLog); err != nil || !strings.Contains(string(text), `"2100-0`) {
		t.Errorf("the audit log has %q, %v", text, err)
	}
}
