package tlsconn

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/tlsconn/securetest"
)

// pair is a connection, with both ends here.
func pair(t *testing.T) (client, server net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if client, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []net.Conn{client, server} {
		t.Cleanup(func() { c.Close() })
		if err := c.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
			t.Fatal(err)
		}
	}
	return client, server
}

// shown returns the serial number of a server's certificate, or the handshake error.
func shown(t *testing.T, server, client *tls.Config) (string, error) {
	t.Helper()
	a, b := pair(t)
	go func() { _ = tls.Server(b, server).Handshake() }()
	c := tls.Client(a, client)
	if err := c.Handshake(); err != nil {
		return "", err
	}
	return c.ConnectionState().PeerCertificates[0].SerialNumber.String(), nil
}

func TestFilesChange(t *testing.T) {
	dir := t.TempDir()
	old := securetest.New(t, "old")
	f := Files{Name: "s"}
	f.Certificate, f.Key, f.Authorities = old.Write(dir, "s")
	id, err := Load(f)
	if err != nil {
		t.Fatal(err)
	}
	server := id.Server(false)
	show := func() string {
		t.Helper()
		s, err := shown(t, server, id.Client("elsewhere:1"))
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	look := func(want bool, problem string) {
		t.Helper()
		changed, err := id.Reload()
		if changed != want || (err == nil) != (problem == "") || err != nil && !strings.Contains(err.Error(), problem) {
			t.Fatalf("look: %v, %v; want %v, %q", changed, err, want, problem)
		}
	}
	first := show()
	look(false, "")

	// The certificate changes first, its key later.
	cert, key := old.Issue("s")
	securetest.Put(t, f.Certificate, cert)
	look(false, "")
	look(false, "private key does not match")
	look(false, "") // reported only once
	if show() != first {
		t.Error("another certificate before its key is there")
	}
	securetest.Put(t, f.Key, key)
	look(true, "")
	second := show()
	if second == first {
		t.Error("the first certificate is shown still")
	}

	for text, problem := range map[string]string{"": "has no certificate in PEM", "rubbish": "has no certificate in PEM"} {
		securetest.Put(t, f.Certificate, []byte(text))
		look(false, "")
		look(false, problem)
	}
	if err := os.Remove(f.Certificate); err != nil {
		t.Fatal(err)
	}
	look(false, "")
	look(false, "no such file")
	late, lateKey := old.IssueUntil(time.Now().Add(-time.Minute), "s")
	securetest.Put(t, f.Certificate, late)
	securetest.Put(t, f.Key, lateKey)
	look(false, "")
	look(false, "expired on")
	if show() != second {
		t.Error("a certificate that cannot be used has replaced one that can")
	}
	securetest.Put(t, f.Certificate, cert)
	securetest.Put(t, f.Key, key)
	look(false, "")

	// A new authority: both are trusted while certificates are replaced.
	other := securetest.New(t, "other")
	securetest.Put(t, f.Authorities, append(append([]byte{}, old.PEM...), other.PEM...))
	look(true, "")
	cert, key = other.Issue("s")
	securetest.Put(t, f.Certificate, cert)
	securetest.Put(t, f.Key, key)
	look(true, "")
	show()
	securetest.Put(t, f.Authorities, old.PEM)
	look(true, "")
	if _, err := shown(t, server, id.Client("")); err == nil || !strings.Contains(Explain(err).Error(), "not among the given ones") {
		t.Errorf("an authority that was taken away is believed: %v", err)
	}
}

// Kubernetes updates files by repointing a symbolic link to another directory.
func TestFilesByLink(t *testing.T) {
	dir := t.TempDir()
	a := securetest.New(t, "a")
	for _, v := range []string{"v1", "v2"} {
		if err := os.Mkdir(filepath.Join(dir, v), 0o700); err != nil {
			t.Fatal(err)
		}
		a.Write(filepath.Join(dir, v), "s")
	}
	point := func(to string) {
		t.Helper()
		next := filepath.Join(dir, "next")
		if err := errors.Join(os.Symlink(to, next), os.Rename(next, filepath.Join(dir, "data"))); err != nil {
			t.Fatal(err)
		}
	}
	point("v1")
	at := func(name string) string { return filepath.Join(dir, "data", name) }
	id, err := Load(Files{Certificate: at("cert.pem"), Key: at("key.pem"), Authorities: at("ca.pem"), Name: "s"})
	if err != nil {
		t.Fatal(err)
	}
	server := id.Server(false)
	before, err := shown(t, server, id.Client(""))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	reports := make(chan error)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		id.watch(ctx, time.Millisecond, func() {}, func(err error) { reports <- err })
	}()
	point("v2")
	if err := <-reports; err != nil {
		t.Fatal(err)
	}
	cancel()
	<-ended
	if after, err := shown(t, server, id.Client("")); err != nil || after == before {
		t.Errorf("%s after %s, %v", after, before, err)
	}
}

func TestLoadSaysWhatIsWrong(t *testing.T) {
	dir := t.TempDir()
	a := securetest.New(t, "a")
	cert, key, ca := a.Write(dir, "s")
	empty := filepath.Join(dir, "empty")
	securetest.Put(t, empty, nil)
	for _, c := range []struct {
		f    Files
		want string
	}{
		{Files{Certificate: cert, Key: ca}, ca},
		{Files{Certificate: cert, Key: filepath.Join(dir, "none")}, "no such file"},
		{Files{Certificate: cert, Key: key, Authorities: empty}, "no certificate in PEM"},
	} {
		if _, err := Load(c.f); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v, want %q", c.f, err, c.want)
		}
	}
}

func TestClientsShowCertificates(t *testing.T) {
	dir := t.TempDir()
	a, stranger := securetest.New(t, "a"), securetest.New(t, "stranger")
	f := Files{Name: "s"}
	f.Certificate, f.Key, f.Authorities = a.Write(dir, "s")
	id, err := Load(f)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		must    bool
		certs   []tls.Certificate
		refused bool
	}{
		{false, nil, false},
		{true, nil, true},
		{true, []tls.Certificate{a.Pair("c")}, false},
		{false, []tls.Certificate{stranger.Pair("c")}, true},
	} {
		client, server := pair(t)
		got := make(chan error, 1)
		go func() {
			got <- tls.Server(server, id.Server(c.must)).Handshake()
			server.Close()
		}()
		conn := tls.Client(client, &tls.Config{
			RootCAs: a.Pool(), ServerName: "s",
			// Go would omit a certificate whose authority the server does not list.
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				if len(c.certs) == 0 {
					return new(tls.Certificate), nil
				}
				return &c.certs[0], nil
			},
		})
		_ = conn.Handshake() // with 1.3 it is over before the server has seen the certificate
		if err := <-got; (err != nil) != c.refused {
			t.Errorf("must %v, %d certificates: %v", c.must, len(c.certs), err)
		}
	}
}

func TestExplain(t *testing.T) {
	a := securetest.New(t, "a")
	server := &tls.Config{Certificates: []tls.Certificate{a.Pair("s")}}
	_, err := shown(t, server, &tls.Config{RootCAs: a.Pool(), ServerName: "127.0.0.9"})
	var name x509.HostnameError
	if !errors.As(err, &name) || !strings.Contains(Explain(err).Error(), "for another name") {
		t.Errorf("%v", err)
	}
}
