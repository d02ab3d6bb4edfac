//go:build system

package kerberos

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/netcore/access"
	"pegasus/netcore/login"
	"pegasus/netcore/login/kerberos/kerberostest"
	"pegasus/netcore/testenv"
)

// mitLogin runs testdata/mit_client.py against a mechanism.
func mitLogin(t *testing.T, m *Mechanism, keytab string) (who *access.Principal) {
	t.Helper()
	cmd := exec.Command(testenv.Program(t, "python3"), "testdata/mit_client.py", service)
	cmd.Env = append(os.Environ(), "KRB5_CLIENT_KTNAME="+keytab, "KRB5CCNAME=MEMORY:test")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	e := m.Begin()
	for lines := bufio.NewScanner(out); err == nil && who == nil && lines.Scan(); {
		var answer []byte
		answer, who, err = e.Step(unhex(t, lines.Text()))
		fmt.Fprintf(in, "%x\n", answer)
	}
	in.Close()
	exit := cmd.Wait()
	const noLibrary = 77
	if cmd.ProcessState.ExitCode() == noLibrary {
		t.Skip("libgssapi_krb5 is not installed")
	}
	if err != nil || exit != nil {
		t.Fatalf("server: %v; client: %v %s", err, exit, stderr.String())
	}
	return who
}

// Realms with only SHA-2 keys work for MIT's client and for ours, with a krb5.conf in the layout
// of current distributions.
func TestSHA2Realms(t *testing.T) {
	for _, enctype := range []string{"aes256-cts-hmac-sha384-192", "aes128-cts-hmac-sha256-128"} {
		t.Run(enctype, func(t *testing.T) {
			t.Setenv("KDC_ENCTYPES", enctype+":normal")
			kdc := kerberostest.New(t, service, "alice")
			dir := t.TempDir()
			if err := os.Symlink(kdc.Config(), filepath.Join(dir, "realm.conf")); err != nil {
				t.Fatal(err)
			}
			path := filepath.Join(t.TempDir(), "krb5.conf")
			t.Setenv("KRB5_CONFIG", path)
			configure := func(more string) {
				text := "includedir " + dir + "\n[libdefaults]\ndns_canonicalize_hostname = fallback\n" + more
				if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			m, err := New(kdc.Keytab(service), service, nil)
			if err != nil {
				t.Fatal(err)
			}
			own, err := NewClient(kdc.Keytab(service), service)
			if err != nil {
				t.Fatal(err)
			}
			configure("")
			if who, err := join(t, own, login.NewServer(m)); err != nil || who == nil {
				t.Errorf("our client: %v, %v", who, err)
			}
			configure("permitted_enctypes = " + enctype + "\n")
			if who := mitLogin(t, m, kdc.Keytab("alice")); who == nil || who.Name != "alice" {
				t.Errorf("MIT's client: %v", who)
			}
		})
	}
}
