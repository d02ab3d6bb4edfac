package faults

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// guard restarts the servers one at a time with a new TLS and authentication mode, as
// conf/docs/operate/authentication.md describes. files is the directory that `pegasus-onebox init
// --secure` creates for a machine.
func (w *world) guard(mode, files string) {
	w.t.Helper()
	old := regexp.MustCompile(`(?s)\n\[security\]\n.*`)
	for _, n := range w.Nodes {
		text, err := os.ReadFile(n.Config())
		w.Must(err)
		text = fmt.Appendf(old.ReplaceAll(text, nil), `
[security]
tls = %[1]q
certificate = "%[2]s/server.pem"
key = "%[2]s/server.key"
authorities = "%[2]s/ca.pem"

[login]
mode = %[1]q
administrators = ["admin"]
cluster_secret = "%[2]s/cluster.secret"
`, mode, files)
		w.Must(os.WriteFile(n.Config(), text, 0o644))
		w.restart(n.Name)
	}
}

// strangers lists the meta servers with connections that would be rejected if TLS and
// authentication were required.
func (w *world) strangers() (found []string, err error) {
	for _, m := range w.Metas() {
		s, err := w.admin().Security(testcluster.Context(w.t), m)
		if err != nil {
			return nil, err
		}
		if len(s.WithoutLogin)+len(s.WithoutTLS) > 0 {
			found = append(found, fmt.Sprintf("%s: without a login %v, without TLS %v", m, s.WithoutLogin, s.WithoutTLS))
		}
	}
	return found, nil
}

// TestSecureLivingCluster follows conf/docs/operate/authentication.md while clients write and read.
// No operation fails.
func TestSecureLivingCluster(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	fromPlain(t)
	w := open(t, onebox.Options{})
	dir := t.TempDir()
	w.Must(onebox.Site{Name: "living", Hosts: []string{"127.0.0.1"}, Data: "/nowhere", Secure: true}.Write(dir))
	files := filepath.Join(dir, "127.0.0.1")
	unharmed := func(what string, p *patient) {
		t.Helper()
		p.end()
		times, failed := p.take()
		w.report(what, times, failed)
		w.demand(failed, 0)
	}

	// Everything is allowed. Clients that know neither TLS nor logins notice nothing.
	plain := w.client
	p := w.patient()
	w.guard("allowed", files)
	if found, err := w.strangers(); err != nil || len(found) == 0 {
		t.Errorf("no connections without TLS or a login, %v", err)
	}
	unharmed("clients without a login while it becomes allowed", p)

	// Add users, and grant permissions to the application only.
	tls := &clientlib.TLSFiles{Authorities: filepath.Join(files, "ca.pem")}
	w.client = w.ConnectWith(clientlib.Options{TLSFiles: tls, ClusterSecret: filepath.Join(files, "cluster.secret")})
	w.Must(w.admin().SetPassword(testcluster.Context(t), "app", "of the application"))
	w.Must(w.admin().SetPassword(testcluster.Context(t), "eve", "of eve"))
	w.Must(w.admin().Grant(testcluster.Context(t), admin.Grant{To: "app", On: table, Rights: []string{"read", "write"}}))
	w.Must(w.admin().Revoke(testcluster.Context(t), admin.Grant{To: "*", On: "*", Rights: []string{"read", "write"}}))

	// Move the clients to TLS and authentication, then require both.
	w.Must(plain.Close())
	w.Must(testenv.Poll(testcluster.Timeout, func() error {
		found, err := w.strangers()
		if len(found) > 0 {
			err = errors.New(strings.Join(found, "; "))
		}
		return err
	}))
	operator := w.client
	w.client = w.ConnectWith(clientlib.Options{TLSFiles: tls, User: "app", Password: "of the application"})
	p = w.patient()
	w.client = operator
	w.guard("required", files)
	unharmed("clients with a login while it becomes required", p)

	// Other clients are rejected at once, with the reason.
	for want, o := range map[string]clientlib.Options{
		"requires TLS":                {},
		"nobody has logged in":        {TLSFiles: tls},
		"password is wrong":           {TLSFiles: tls, User: "app", Password: "guessed"},
		"user eve has no right to do": {TLSFiles: tls, User: "eve", Password: "of eve"},
	} {
		tb, err := w.ConnectWith(o).OpenTable(testcluster.Context(t), table)
		if err == nil {
			err = tb.Set(testcluster.Context(t), []byte("a"), nil, nil)
		}
		if err == nil || !strings.Contains(err.Error(), want) || !errors.Is(err, clientlib.ErrRefused) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
