package faults

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/heldport"
)

// logins holds a server's authentication settings.
type logins struct {
	mode, secret string
	transfers    string // a replica server's checkpoint transfer address
}

// change restarts a server with new authentication settings.
func (w *world) change(name string, l logins) {
	w.t.Helper()
	n := w.Named(name)
	text, err := os.ReadFile(n.Config())
	w.Must(err)
	text = regexp.MustCompile(`(?s)\n\[login\]\n.*`).ReplaceAll(text, nil)
	text = fmt.Appendf(text, "\n[login]\nmode = %q\nadministrators = [\"root\"]\ncluster_secret = %q\n", l.mode, l.secret)
	if n.Kind == onebox.Replica {
		text = fmt.Appendf(text, "\n[replication]\ntransfer_listen = %q\n", l.transfers)
	}
	w.Must(os.WriteFile(n.Config(), text, 0o644))
	w.restart(name)
}

// TestMoveToLogins enables authentication on a cluster without TLS, one server at a time under
// load. In the end the servers authenticate each other by the cluster secret: a new meta leader and
// a server that recopies its replicas are accepted, and intruders are not.
func TestMoveToLogins(t *testing.T) {
	testcluster.ShortLeases(t)
	fromPlain(t)
	w := open(t, onebox.Options{})
	dir := t.TempDir()
	put := func(name, text string) string {
		t.Helper()
		path := filepath.Join(dir, name)
		w.Must(os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	const secret = "the secret of this cluster\n"
	transfers := map[string]string{}
	for _, name := range w.Names(onebox.Replica) {
		transfers[name] = heldport.Address(t)
	}
	all := func(mode string) {
		t.Helper()
		for _, n := range w.Nodes {
			w.change(n.Name, logins{mode, put(n.Name, secret), transfers[n.Name]})
		}
	}
	during := func(what string, do func()) {
		t.Helper()
		p := w.patient()
		do()
		p.end()
		times, failed := p.take()
		w.report(what, times, failed)
		w.demand(failed, 0)
	}

	during("clients without a login while it becomes allowed", func() { all("allowed") })
	w.Must(w.admin().SetPassword(testcluster.Context(t), "root", "correct horse"))
	t.Setenv("PEGASUS_USER", "root")
	t.Setenv("PEGASUS_PASSWORD", "correct horse")
	w.Must(w.client.Close())
	w.client = w.Connect()
	w.Must(testenv.Poll(testcluster.Timeout, func() error {
		found, err := w.strangers()
		if len(found) > 0 {
			err = errors.New(strings.Join(found, "; "))
		}
		return err
	}))
	during("clients with a login while it becomes required", func() { all("required") })

	during("a new leader of the metas", func() {
		old := w.leading("")
		w.Must(w.Kill(old))
		w.leading(old)
		w.Must(w.Start(old))
	})
	during("a server that copies everything", func() {
		w.finish(w.admin().Drain(testcluster.Context(t), w.Named("replica1").Address))
		w.Must(w.Kill("replica1"))
		w.Must(w.WipeData("replica1"))
		w.Must(w.Start("replica1"))
		w.Settle()
	})

	const intruder = "only servers of the cluster may speak here"
	for _, n := range w.Nodes {
		intro, mark := proto.AppendPeerFrame(nil, proto.PeerIntro, 0, 1)
		intro = proto.FinishPeerFrame(proto.Marshal(intro, &proto.NodeIntro{Node: proto.NodeID{1}, Incarnation: 1}), mark)
		if said := w.intrude(n.Address, intro); said != "" {
			t.Errorf("%s answers a stranger: %q", n.Name, said)
		}
		port, first := transfers[n.Name], []byte("PGCT")
		if n.Kind == onebox.Meta {
			port, first = w.raft(n.Address), []byte{1}
		}
		if said := w.intrude(port, first); !strings.Contains(said, intruder) {
			t.Errorf("%s says to a stranger: %q", n.Name, said)
		}
	}

	// A server with the wrong secret logs why it is rejected, and joins without a restart once the
	// secret is corrected.
	n := w.Named("replica1")
	w.Must(w.Kill(n.Name))
	put(n.Name, "the secret of another one")
	started := make(chan error, 1)
	go func() { started <- w.Start(n.Name) }()
	w.Must(testenv.Poll(testcluster.Timeout, func() error {
		log, err := os.ReadFile(n.Log())
		if err == nil && !strings.Contains(string(log), "the server does not accept the cluster's secret") {
			err = errors.New("nothing is said of the secret")
		}
		return err
	}))
	put(n.Name, secret)
	w.Must(<-started)
	w.Settle()
}

// leading waits for a meta leader other than before, and returns its name.
func (w *world) leading(before string) (name string) {
	w.t.Helper()
	w.Must(testenv.Poll(testcluster.Timeout, func() error {
		members, err := w.admin().MetaMembers(testcluster.Context(w.t))
		if err != nil {
			return err
		}
		for _, m := range members {
			for _, n := range w.Nodes {
				if m.Leader && n.Address == m.Address && n.Name != before {
					name = n.Name
					return nil
				}
			}
		}
		return errors.New("no meta server leads")
	}))
	return name
}

// raft returns a meta server's Raft address.
func (w *world) raft(meta string) string {
	w.t.Helper()
	members, err := w.admin().MetaMembers(testcluster.Context(w.t))
	w.Must(err)
	for _, m := range members {
		if m.Address == meta {
			return m.Raft
		}
	}
	w.t.Fatalf("%s is no member", meta)
	return ""
}

// intrude opens a connection as a server would, and returns the bytes received before the peer
// closes it, which it must do at once.
func (w *world) intrude(address string, first []byte) string {
	w.t.Helper()
	conn, err := net.Dial("tcp", address)
	w.Must(err)
	defer conn.Close()
	w.Must(conn.SetDeadline(time.Now().Add(testcluster.Timeout)))
	_, err = conn.Write(first)
	w.Must(err)
	said, err := io.ReadAll(conn)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		w.t.Errorf("%s keeps a stranger", address)
	}
	return string(said)
}
