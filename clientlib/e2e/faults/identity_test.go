package faults

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/tlsconn/securetest"
)

// TestRestartsWithHostCertificates restarts, under load, servers whose certificates name only their
// host. Without a cluster secret they authenticate as earlier releases do. With PEGASUS_OLD_BIN,
// the directory of an earlier release that has logins, the restarts are a rolling upgrade from it.
func TestRestartsWithHostCertificates(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	for _, secret := range []bool{false, true} {
		t.Run(fmt.Sprint("secret=", secret), func(t *testing.T) {
			t.Parallel()
			restartWithHostCertificates(t, secret, os.Getenv("PEGASUS_OLD_BIN"))
		})
	}
}

func restartWithHostCertificates(t *testing.T, secret bool, oldBin string) {
	bin, current := t.TempDir(), onebox.Daemons(t)
	install := func(from string) {
		for _, name := range []string{"pegasus-meta", "pegasus-replica"} {
			_ = os.Remove(filepath.Join(bin, name)) // absent the first time
			if err := os.Symlink(filepath.Join(from, name), filepath.Join(bin, name)); err != nil {
				t.Fatal(err)
			}
		}
	}
	install(cmp.Or(oldBin, current))
	o := onebox.Options{Bin: bin, Metas: 1, Secure: true}
	if oldBin != "" {
		o.Metas = 3
	}
	w := open(t, o)
	w.Must(errors.Join(w.client.Close(), w.Stop()))
	authority := securetest.New(t, "company")
	securetest.Put(t, w.Access().Authorities, authority.PEM)
	for _, n := range w.Nodes {
		authority.Write(n.Dir, "127.0.0.1")
		text, err := os.ReadFile(n.Config())
		w.Must(err)
		text = regexp.MustCompile(`"[^"]*server\.pem"`).ReplaceAll(text, []byte(`"cert.pem"`))
		text = regexp.MustCompile(`"[^"]*server\.key"`).ReplaceAll(text, []byte(`"key.pem"`))
		if !secret {
			text = regexp.MustCompile(`cluster_secret = .*`).ReplaceAll(text, nil)
		}
		securetest.Put(t, n.Config(), text)
	}
	// Without a secret, onebox connects with the certificate of the last node, possibly before that
	// node listens. The first meta server's certificate is recognized from the start.
	for _, name := range []string{"cert.pem", "key.pem"} {
		text, err := os.ReadFile(filepath.Join(w.Nodes[0].Dir, name))
		w.Must(err)
		securetest.Put(t, filepath.Join(w.Nodes[len(w.Nodes)-1].Dir, name), text)
	}
	w.Cluster = testcluster.Start(t, onebox.Options{Dir: w.Dir, Bin: bin, Metas: o.Metas, NoTables: true})
	w.client = w.Connect()
	w.Settle()

	install(current)
	p := w.patient()
	for _, n := range w.Nodes {
		if oldBin != "" || n.Name == "replica1" {
			w.restart(n.Name)
		}
	}
	p.end()
	times, failed := p.take()
	w.report("clients during the restarts", times, failed)
	w.demand(failed, 0)

	// Another certificate of the same authority, for the same host, is only a user's.
	files := clientlib.TLSFiles{
		Authorities: w.Access().Authorities, Certificate: filepath.Join(w.Dir, "web.pem"), Key: filepath.Join(w.Dir, "web.key"),
	}
	cert, key := authority.IssueWith(func(c *x509.Certificate) { c.Subject.CommonName = "web" }, "127.0.0.1")
	securetest.Put(t, files.Certificate, cert)
	securetest.Put(t, files.Key, key)
	if err := w.ConnectWith(clientlib.Options{TLSFiles: &files}).DropTable(testcluster.Context(t), table); !errors.Is(err, clientlib.ErrRefused) {
		t.Errorf("a web server drops a table: %v", err)
	}
}
