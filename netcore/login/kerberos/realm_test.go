package kerberos

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/types"

	"pegasus/netcore/access"
	"pegasus/netcore/login"
	"pegasus/netcore/proto"
)

// join logs in at a server with a credential.
func join(t *testing.T, c login.Credential, s *login.Server) (*access.Principal, error) {
	t.Helper()
	var d login.Dialog
	var who *access.Principal
	var refusal error
	_, err := login.Join(c, func(q *proto.NegotiationRequest) (*proto.NegotiationResponse, error) {
		r, w, err := s.Answer(&d, q)
		if w != nil {
			who = w
		}
		refusal = errors.Join(refusal, err)
		return r, nil
	})
	return who, errors.Join(err, refusal)
}

// No ticket is needed for a server without authentication.
func TestNoLoginNoTicket(t *testing.T) {
	path := t.TempDir() + "/keytab"
	save(t, keytabOf(t, "x", 1), path)
	t.Setenv("KRB5_CONFIG", path+".missing")
	c, err := NewClient(path, service)
	if err != nil {
		t.Fatal(err)
	}
	off := func(*proto.NegotiationRequest) (*proto.NegotiationResponse, error) {
		return &proto.NegotiationResponse{Status: proto.SASLAuthDisable}, nil
	}
	if known, err := login.Join(c, off); known || err != nil {
		t.Errorf("%v, %v", known, err)
	}
	if who, err := join(t, c, login.NewServer(mechanismOf(t, keytabOf(t, "x", 1)))); who != nil || err == nil || !strings.Contains(err.Error(), "krb5") && !strings.Contains(err.Error(), "missing") {
		t.Errorf("%v, %v", who, err)
	}
}

// Recorded wrap tokens of Apache Pegasus: ours are identical, and the same logins are accepted.
func TestRecordedMessages(t *testing.T) {
	f, err := os.Open("testdata/recorded.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	n := 0
	for lines := bufio.NewScanner(f); lines.Scan(); n++ {
		var r struct {
			Case                string
			Etype               int32
			Key, Server, Client string
			Accepted            bool
		}
		if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
			t.Fatal(err)
		}
		server, client := unhex(t, r.Server), unhex(t, r.Client)
		c := &session{
			client: types.NewPrincipalName(nametype.KRB_NT_PRINCIPAL, "alice"), acceptor: true, fromAcceptor: server[2]&wrapItsKey != 0,
			key: types.EncryptionKey{KeyType: r.Etype, KeyValue: unhex(t, r.Key)},
		}
		for _, b := range server[8:wrapHeader] {
			c.send = c.send<<8 | uint64(b)
		}
		e := &exchange{agreed: c}
		if offer, _, err := e.Step(nil); err != nil || !bytes.Equal(offer, server) {
			t.Errorf("%s: offers %x, %v; want %x", r.Case, offer, err, server)
		}
		if _, who, err := e.Step(client); (who != nil) != r.Accepted || (err == nil) != r.Accepted {
			t.Errorf("%s: %v, %v; accepted: %v", r.Case, who, err, r.Accepted)
		}
	}
	if n < 8 {
		t.Errorf("only %d logins", n)
	}
}

func unhex(t *testing.T, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(s)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
