package authconfig

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"go.uber.org/zap"

	"pegasus/conf"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/clustertime/timesource"
	"pegasus/netcore/login/kerberos"
	"pegasus/netcore/testenv"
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

func TestKerberosSharesTheClock(t *testing.T) {
	keys, file := keytab.New(), filepath.Join(t.TempDir(), "keytab")
	testenv.Must(t, keys.AddEntry("pegasus/cluster", "EXAMPLE.COM", "secret", time.Unix(1, 0), 1, etypeID.AES256_CTS_HMAC_SHA1_96))
	content, err := keys.Marshal()
	testenv.Must(t, err)
	testenv.Must(t, os.WriteFile(file, content, 0o600))

	clock := new(timesource.Source)
	s, err := Login(conf.Login{Mode: "required", Keytab: file, Principal: "pegasus/cluster@EXAMPLE.COM"}, zap.NewNop(), clock)
	testenv.Must(t, err)
	if s.More[0].(*kerberos.Mechanism).Clock != clock {
		t.Error("tickets are checked by another clock")
	}
	if s.Abroad.(*kerberos.Client).Clock != clock {
		t.Error("logins at other clusters state another time")
	}
}
