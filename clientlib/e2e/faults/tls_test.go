package faults

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/tlsconn/securetest"
)

// secure restarts the servers one at a time with a new TLS mode, as an operator would.
func (w *world) secure(mode string, f *clientlib.TLSFiles) {
	w.t.Helper()
	old := regexp.MustCompile(`(?s)\n\[security\]\n.*`)
	for _, n := range w.Nodes {
		text, err := os.ReadFile(n.Config())
		w.Must(err)
		text = fmt.Appendf(old.ReplaceAll(text, nil), "\n[security]\ntls = %q\ncertificate = %q\nkey = %q\nauthorities = %q\n",
			mode, f.Certificate, f.Key, f.Authorities)
		w.Must(os.WriteFile(n.Config(), text, 0o644))
		w.restart(n.Name)
	}
}

// restart drains and restarts a server, so that clients see no errors.
func (w *world) restart(name string) {
	w.t.Helper()
	n := w.Named(name)
	if n.Kind == onebox.Replica {
		w.finish(w.admin().Drain(testcluster.Context(w.t), n.Address))
	}
	w.Must(w.RestartDrained(name))
	w.Settle()
}

// TestMoveToTLS enables TLS on a cluster under load, first with plaintext clients and then with TLS
// clients. No operation fails.
func TestMoveToTLS(t *testing.T) {
	testcluster.ShortLeases(t)
	fromPlain(t)
	w := open(t, onebox.Options{})
	dir := t.TempDir()
	authority := securetest.New(t, "authority")
	var files clientlib.TLSFiles
	files.Certificate, files.Key, files.Authorities = authority.Write(dir, "127.0.0.1")
	unharmed := func(what string, p *patient) {
		t.Helper()
		p.end()
		times, failed := p.take()
		w.report(what, times, failed)
		w.demand(failed, 0)
	}

	p := w.patient()
	w.secure("allowed", &files)
	unharmed("clients without TLS while it becomes allowed", p)

	plain := w.client
	t.Setenv("PEGASUS_TLS_AUTHORITIES", files.Authorities)
	w.client = w.Connect()
	p = w.patient()
	w.secure("required", &files)
	w.browse(authority.Pool())
	w.membersOnly(authority)

	// Rotate to certificates of a new CA while clients connect.
	next := securetest.New(t, "next authority")
	securetest.Put(t, files.Authorities, append(append([]byte{}, authority.PEM...), next.PEM...))
	w.Must(w.logged("new connections use them"))
	cert, key := next.Issue("127.0.0.1")
	securetest.Put(t, files.Certificate, cert)
	securetest.Put(t, files.Key, key)
	w.restart("replica1")
	unharmed("clients with TLS while it becomes required", p)

	_, err := plain.OpenTable(testcluster.Context(t), "stat")
	if err == nil || errors.Is(err, clientlib.ErrClosed) {
		t.Errorf("a client without TLS got %v", err)
	}
}

// browse requests a leader-only page from every meta server, as the console does. Redirects and
// CORS headers must use https.
func (w *world) browse(trusted *x509.CertPool) {
	w.t.Helper()
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trusted}, DisableKeepAlives: true}}
	for _, m := range w.Metas() {
		req, err := http.NewRequestWithContext(testcluster.Context(w.t), http.MethodGet, "https://"+m+"/meta/nodes", nil)
		w.Must(err)
		var resp *http.Response
		testenv.Eventually(w.t, m+" to know a leader", func() bool { // an election may be under way
			resp, err = client.Do(req)
			w.Must(err)
			w.Must(resp.Body.Close())
			return resp.StatusCode != http.StatusServiceUnavailable
		})
		if resp.StatusCode != http.StatusOK {
			w.t.Errorf("%s answered %s", m, resp.Status)
		}
		req, err = http.NewRequestWithContext(testcluster.Context(w.t), http.MethodGet, "https://"+m+"/api/v1/metas", nil)
		w.Must(err)
		req.Header.Set("Origin", "https://"+m)
		resp, err = client.Do(req)
		w.Must(err)
		w.Must(resp.Body.Close())
		if got := resp.Header.Get("Access-Control-Allow-Origin"); got != "https://"+m && got != "*" {
			w.t.Errorf("%s lets scripts of %q read its pages", m, got)
		}
	}
}

// membersOnly connects to every server as a cluster member, without a certificate and with one.
func (w *world) membersOnly(a *securetest.Authority) {
	w.t.Helper()
	intro, mark := proto.AppendPeerFrame(nil, proto.PeerIntro, 0, 1)
	intro = proto.FinishPeerFrame(proto.Marshal(intro, &proto.NodeIntro{Node: proto.NodeID{1}, Incarnation: 1}), mark)
	for _, n := range w.Nodes {
		for _, known := range []bool{false, true} {
			if known && n.Kind == onebox.Meta {
				continue // it knows no such frame
			}
			config := &tls.Config{RootCAs: a.Pool()}
			if known {
				config.Certificates = []tls.Certificate{a.Pair("server")}
			}
			conn, err := tls.Dial("tcp", n.Address, config)
			w.Must(err)
			_, err = conn.Write(intro)
			w.Must(err)
			wait := testcluster.Timeout // for the server to close the connection
			if known {
				wait = time.Second
			}
			w.Must(conn.SetReadDeadline(time.Now().Add(wait)))
			_, err = conn.Read(make([]byte, 1))
			if served := errors.Is(err, os.ErrDeadlineExceeded); served != known {
				w.t.Errorf("%s, with a certificate %v: %v", n.Name, known, err)
			}
			conn.Close()
		}
	}
}

// logged waits until every server has logged a text.
func (w *world) logged(text string) error {
	return testenv.Poll(testcluster.Timeout, func() error {
		for _, n := range w.Nodes {
			log, err := os.ReadFile(n.Log())
			if err != nil {
				return err
			}
			if !strings.Contains(string(log), text) {
				return fmt.Errorf("%s has not logged %q", n.Name, text)
			}
		}
		return nil
	})
}
