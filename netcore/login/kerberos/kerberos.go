// Package kerberos implements the GSSAPI mechanism of package login as the Java and C++ clients of
// Apache Pegasus use it, and its client side for clusters that require Kerberos.
//
// Inside the steps of login:
//
//	client                                  server
//	ticket for the cluster's principal      proof that it has the key, if the client asked for it
//	(nothing)                               layers on offer, wrapped: none but plain data
//	layer and user name, wrapped            success
//
// A client that does not ask for the proof, as the Java one, gets the layers at once.
//
// A server needs no KDC to check a ticket. It reads its keytab for each one, and registers a login
// without mutual authentication with the cluster (package replay), so steps must run off the event
// loops. With mutual authentication, a fresh subkey makes a replay useless.
//
// The ticket parser receives unauthenticated input, so sizes are limited first, and any failure in
// it, including a panic, is a refusal.
package kerberos

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/types"

	"pegasus/netcore/access"
	"pegasus/netcore/clustertime/timesource"
	"pegasus/netcore/login"
	"pegasus/netcore/login/kerberos/replay"
)

// Name is the SASL name of the mechanism.
const Name = "GSSAPI"

const (
	// maxToken bounds a client's token in one step. Tickets of Windows domains have up to 48,000
	// bytes.
	maxToken = 64 << 10
	// maxSkew is the permitted clock skew, the default of all Kerberos implementations.
	maxSkew = 5 * time.Minute
)

// Mechanism authenticates clients that have a ticket for the cluster's principal.
type Mechanism struct {
	// Clock has the time at which tickets must be valid.
	Clock *timesource.Source

	keys *keys
	seen replay.Cache
	// claim registers an authenticator with the cluster; nil: there is only the local cache.
	claim func(authenticator []byte) error
}

// New returns the mechanism for a principal whose keys are in the keytab. The file may change while
// the server runs; warn is called when a changed file cannot be used.
func New(keytab, principal string, warn func(error)) (*Mechanism, error) {
	k, err := loadKeys(keytab, principal, warn)
	if err != nil {
		return nil, err
	}
	return &Mechanism{keys: k}, nil
}

// Name implements login.Mechanism.
func (m *Mechanism) Name() string { return Name }

// Begin implements login.Mechanism.
func (m *Mechanism) Begin() login.Exchange { return &exchange{mechanism: m} }

// ShareReplayCache implements login.TicketMechanism.
func (m *Mechanism) ShareReplayCache(claim func(authenticator []byte) error) { m.claim = claim }

// exchange is the state of an incoming login.
type exchange struct {
	mechanism *Mechanism
	// agreed is nil until the ticket has come.
	agreed  *session
	offered bool   // the security layers have been offered
	client  string // the principal in the ticket, once that is decrypted
}

// User returns the client's principal, for the record of a refusal.
func (e *exchange) User() string { return e.client }

// Step implements login.Exchange.
func (e *exchange) Step(token []byte) (answer []byte, who *access.Principal, err error) {
	defer func() {
		if p := recover(); p != nil {
			answer, who, err = nil, nil, fmt.Errorf("unreadable token: %v", p)
		}
		if err != nil {
			err = login.NotGuessed(fmt.Errorf("kerberos: %w", err))
		}
	}()
	if len(token) > maxToken {
		return nil, nil, fmt.Errorf("a token of %d bytes; want at most %d", len(token), maxToken)
	}
	switch {
	case e.agreed == nil && len(token) == 0: // the ticket comes with the next step
		return nil, nil, nil
	case e.agreed == nil:
		c, proof, err := e.accept(token)
		if err != nil {
			return nil, nil, err
		}
		e.agreed = c
		if proof != nil {
			return proof, nil, nil
		}
		return e.offer()
	case !e.offered && len(token) == 0:
		return e.offer()
	case !e.offered:
		return nil, nil, errors.New("unexpected token after the server's proof")
	}
	chosen, err := e.agreed.unwrap(token)
	if err != nil {
		return nil, nil, err
	}
	who, err = e.agreed.authorize(chosen)
	return nil, who, err
}

// The last two messages (RFC 4752) have one byte for the security layers and three for the maximum
// message size.
const (
	layerNone = 1
	layersLen = 4
)

func (e *exchange) offer() ([]byte, *access.Principal, error) {
	e.offered = true
	answer, err := e.agreed.wrap([]byte{layerNone, 0, 0, 0})
	return answer, nil, err
}

// authorize checks the security layer and the authorization identity that the client chose.
func (c *session) authorize(chosen []byte) (*access.Principal, error) {
	if len(chosen) < layersLen {
		return nil, errors.New("the client does not say which layer it wants")
	}
	// Some clients say 0 for none.
	if layer := chosen[0]; layer&^layerNone != 0 {
		return nil, fmt.Errorf("%s wants layer %d, which is not offered", c.client.PrincipalNameString(), layer)
	}
	if as := string(chosen[layersLen:]); as != "" && as != c.client.PrincipalNameString() {
		return nil, fmt.Errorf("%s asks to be authorized as %q", c.client.PrincipalNameString(), as)
	}
	name, err := userOf(c.client)
	if err != nil {
		return nil, err
	}
	return &access.Principal{Name: name, How: "kerberos"}, nil
}

// userOf returns the user name of a principal, without instance and realm. It rejects the names of
// groups, of everyone and of cluster members.
func userOf(p types.PrincipalName) (string, error) {
	name := ""
	if len(p.NameString) > 0 {
		name = p.NameString[0]
	}
	if name == "" || strings.HasPrefix(name, access.Everyone) || strings.HasPrefix(name, access.GroupMark) ||
		name == login.MemberName {
		return "", fmt.Errorf("%q cannot be the name of a user", name)
	}
	return name, nil
}
