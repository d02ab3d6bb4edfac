//go:build system

package kerberos

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/keytab"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/login"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// recording is a login without mutual authentication that sends the same tokens every time.
type recording [][]byte

func record(t *testing.T, k *keytab.Keytab) recording {
	first, c := visitor{}.request(t, k)
	last, err := c.wrap([]byte{layerNone, 0, 0, 0})
	if err != nil {
		t.Fatal(err)
	}
	return recording{first, last}
}

func (recording) Name() string          { return Name }
func (r recording) Begin() login.Proof  { return &r }
func (recording) Accepted([]byte) error { return nil }

func (r *recording) Step([]byte) (token []byte, err error) {
	token, *r = (*r)[0], (*r)[1:]
	return token, nil
}

// playAt reports whether a server accepts the login.
func (r recording) playAt(t *testing.T, address string) bool {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(time.Minute))
	_, err = login.Join(r, func(q *proto.NegotiationRequest) (*proto.NegotiationResponse, error) {
		out, mark := proto.AppendRequest(nil, proto.CodeNegotiation, proto.GPID{}, 1, 0, 0)
		if _, err := conn.Write(proto.FinishRequest(proto.AppendArgs(out, q, 1), mark)); err != nil {
			return nil, err
		}
		for in, buf := []byte(nil), make([]byte, 1024); ; {
			n, err := conn.Read(buf)
			in = append(in, buf[:n]...)
			var reply proto.Reply
			if size, _, _ := proto.ParseReply(in, maxToken, &reply); size > 0 {
				answer := &proto.NegotiationResponse{}
				return answer, proto.UnmarshalArgs(reply.Body, answer)
			} else if err != nil {
				return nil, err
			}
		}
	})
	if err != nil && !errors.Is(err, login.ErrRefused) {
		t.Fatal(err)
	}
	return err == nil
}

func TestReplayAtAnotherServer(t *testing.T) {
	t.Parallel()
	dir, k := t.TempDir(), keytabOf(t, "secret", 3)
	path, secret := filepath.Join(dir, "keytab"), filepath.Join(dir, "secret")
	save(t, k, path)
	if err := os.WriteFile(secret, []byte("the secret of this cluster"), 0o600); err != nil {
		t.Fatal(err)
	}
	section := fmt.Sprintf("[login]\nmode = \"required\"\ncluster_secret = %q\nkerberos_keytab = %q\nkerberos_principal = %q\n",
		secret, path, service)
	c := testcluster.Start(t, onebox.Options{Metas: 1, Replicas: 1, NoTables: true, MetaExtra: section, ReplicaExtra: section})
	meta, replica := c.Metas()[0], c.Replicas()[0]
	for _, order := range [][2]string{{meta, replica}, {replica, meta}} {
		// A stalled meta server lets a replay pass, so this may take another login.
		testenv.Eventually(t, "a login is accepted once only", func() bool {
			r := record(t, k)
			return r.playAt(t, order[0]) && !r.playAt(t, order[1])
		})
	}
	for _, address := range []string{meta, replica} {
		if record(t, keytabOf(t, "secret", 4)).playAt(t, address) {
			t.Errorf("%s accepts a ticket for an unknown key", address)
		}
	}
	for _, n := range c.Nodes {
		testenv.Eventually(t, n.Log()+" has both reasons", func() bool {
			text, _ := os.ReadFile(n.Log())
			return strings.Contains(string(text), "possibly a replay") && strings.Contains(string(text), "version 4 of the key")
		})
	}
}
