package faults

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/login"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/textfile"
	"pegasus/netcore/tlsconn/securetest"
)

// envSecure has every scenario run on clusters that require TLS and logins and keep their data
// encrypted: `make faults SECURE=yes`.
const envSecure = "PEGASUS_FAULTS_SECURE"

func secured() bool { return os.Getenv(envSecure) != "" }

// fromPlain skips a scenario that secures a plain cluster, if all clusters start secured.
func fromPlain(t *testing.T) {
	t.Helper()
	if secured() {
		t.Skip("begins with a cluster without protection")
	}
}

// connect makes a connection to a server that takes requests.
func (w *world) connect(address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	nc, err := w.client.Connect(ctx, address)
	if err != nil || !w.Secured() {
		return nc, err
	}
	if err := w.logIn(nc, timeout); err != nil {
		nc.Close()
		return nil, err
	}
	return nc, nil
}

func (w *world) logIn(nc net.Conn, timeout time.Duration) error {
	a := w.Access()
	text, err := textfile.Secret(a.PasswordFile)
	if err != nil {
		return err
	}
	password, err := login.NewPassword(a.User, text)
	if err != nil {
		return err
	}
	if err := nc.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	seq := int32(0)
	if _, err := login.Join(password, func(q *proto.NegotiationRequest) (*proto.NegotiationResponse, error) {
		seq--
		if _, err := nc.Write(request(nil, proto.CodeNegotiation, proto.GPID{}, seq, 0, proto.AppendArgs(nil, q, 1))); err != nil {
			return nil, err
		}
		answer := &proto.NegotiationResponse{}
		return answer, replies(nc, func(r *proto.Reply) (more bool, err error) {
			if r.Code() != proto.ErrOK {
				return false, r.Code()
			}
			return false, proto.UnmarshalArgs(r.Body, answer)
		})
	}); err != nil {
		return err
	}
	return nc.SetDeadline(time.Time{})
}

// usersAgain adds the user of the clients to metas that have lost all users. The operator has
// logged in with the secret of the cluster, as docs/operate/meta-servers.md says.
func (w *world) usersAgain(operator *clientlib.Client) {
	w.t.Helper()
	a := w.Access()
	text, err := textfile.Secret(a.PasswordFile)
	w.Must(err)
	w.Must(testenv.Poll(testcluster.Timeout, func() error { return admin.New(operator).SetPassword(testcluster.Context(w.t), a.User, text) }))
}

// trustEachOther has the servers of two clusters, each with an authority of its own, know each
// other's certificates: docs/operate/tls.md wants that of clusters that duplicate to each other.
func trustEachOther(t *testing.T, a, b *world) {
	t.Helper()
	var all []byte
	for _, w := range []*world{a, b} {
		one, err := os.ReadFile(w.Access().Authorities)
		w.Must(err)
		all = append(all, one...)
	}
	for _, w := range []*world{a, b} {
		securetest.Put(t, w.Access().Authorities, all)
		w.Must(w.logged("new connections use them"))
		w.Must(w.admin().Grant(testcluster.Context(t), admin.Grant{To: "cluster:onebox", On: "*", Rights: []string{"read", "write", "create"}}))
	}
}

// A meta server that starts without a leader has not yet read the users from its journal. It must
// not report a wrong password, because clients would give up.
func TestStartingMetaRefusesNoPassword(t *testing.T) {
	t.Parallel()
	w := start(t, onebox.Options{Secure: true, Replicas: 1, Tables: []onebox.Table{{Name: table, Partitions: 1, Replicas: 1}}})
	metas := w.Names(onebox.Meta)
	w.Must(w.Kill(metas...))
	w.Must(w.Start(metas[0]))
	alone, err := w.Node(metas[0])
	w.Must(err)
	if _, err := w.connect(alone.Address, opTimeout); err == nil || errors.Is(err, login.ErrRefused) {
		t.Errorf("a login at a server that knows no users yet: %v; want the connection to end", err)
	}
	password, err := textfile.Secret(w.Access().PasswordFile)
	w.Must(err)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+alone.Address+"/api/v1/me", nil)
	w.Must(err)
	req.SetBasicAuth(w.Access().User, password)
	resp, err := (&http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return w.client.Connect(ctx, address)
	}}).RoundTrip(req)
	w.Must(err)
	w.Must(resp.Body.Close())
	if resp.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("the same by HTTP: %s", resp.Status)
	}
	w.Must(w.Start(metas[1:]...))
	w.Must(testenv.Poll(testcluster.Timeout, func() error {
		nc, err := w.connect(alone.Address, testcluster.Timeout)
		if err == nil {
			err = nc.Close()
		}
		return err
	}))
}
