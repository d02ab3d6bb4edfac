package daemon

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/conf"
	"pegasus/conf/authconfig"
	"pegasus/netcore/testenv"
	"pegasus/netcore/tlsconn/securetest"
)

func TestReloadReportsEveryFile(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, authority := t.TempDir(), securetest.New(t, "authority")
	logPath, auditPath := filepath.Join(dir, "server.log"), filepath.Join(dir, "audit.log")
	l, err := OpenLog(conf.Logging{Level: "info", File: logPath, Format: "json"})
	must(err)
	defer l.Close()
	cert, key, authorities := authority.Write(dir, "127.0.0.1")
	auth, err := authconfig.Server{
		Security: conf.Security{TLS: "required", Certificate: cert, Key: key, Authorities: authorities},
		Login:    conf.Login{Mode: "off", AuditLog: auditPath},
	}.Open(l.Logger, nil)
	must(err)
	defer auth.Audit.Close()

	// reload moves the logs away, and checks the line in the new one.
	reload := func(certificate string) {
		t.Helper()
		must(os.Rename(logPath, logPath+".old"))
		must(os.Rename(auditPath, auditPath+".old"))
		l.reload(auth)
		_, err := os.Stat(auditPath)
		must(err)
		testenv.Eventually(t, "the log to have "+certificate, func() bool {
			text, _ := os.ReadFile(logPath) // an error leaves it empty
			return strings.Contains(string(text), `"certificate":"`+certificate) &&
				strings.Contains(string(text), `"log_file":"reopened","audit_log":"reopened"`)
		})
	}
	reload("unchanged")
	authority.Write(dir, "127.0.0.1")
	reload("reloaded")
	securetest.Put(t, key, []byte("truncated"))
	reload("failed, still using the previous one: " + key + " has no private key")
	reload("failed")
}
