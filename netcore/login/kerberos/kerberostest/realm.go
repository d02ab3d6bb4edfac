// Package kerberostest starts a real Kerberos server for tests.
package kerberostest

import (
	"bufio"
	"errors"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/heldport"
)

// Realm is served until the test ends.
type Realm struct{ folder string }

// Name is that of the realm.
const Name = "TEST"

// noServer is the exit status of the script where Kerberos is not installed.
const noServer = 77

// New starts a server that knows the principals. Without Kerberos the test is skipped.
func New(t testing.TB, principals ...string) *Realm {
	t.Helper()
	r := &Realm{folder: t.TempDir()}
	script := testenv.Root("netcore", "login", "kerberos", "testdata", "kdc.sh")
	cmd := exec.Command("sh", append([]string{script, r.folder, strconv.Itoa(heldport.Take(t, 1)), Name}, principals...)...)
	var problem strings.Builder
	cmd.Stderr = &problem
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if lines.Text() == "ready" {
			t.Cleanup(func() {
				_ = cmd.Process.Signal(syscall.SIGTERM) // the script ends the server
				_ = cmd.Wait()                          // with the status of a signal
			})
			return r
		}
	}
	err = cmd.Wait()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && exit.ExitCode() == noServer {
		testenv.Missing(t, "krb5kdc", problem.String())
	}
	t.Fatalf("%v\n%s", err, problem.String())
	return nil
}

// Config is the file for KRB5_CONFIG.
func (r *Realm) Config() string { return filepath.Join(r.folder, "krb5.conf") }

// Keytab is the file with the key of a principal.
func (r *Realm) Keytab(principal string) string {
	return filepath.Join(r.folder, strings.ReplaceAll(principal, "/", "-")+".keytab")
}
