package kerberos

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"pegasus/netcore/clustertime/timesource"
	"pegasus/netcore/login"
	"pegasus/netcore/login/kerberos/krb5conf"
)

// Client is a server's credential for other clusters. They must have the same principal as this
// one, because Apache Pegasus servers know only one.
type Client struct {
	// Clock has the time that logins state. Requests to the KDC state the system's time, which the
	// library reads itself.
	Clock *timesource.Source

	keytab string
	name   types.PrincipalName

	mu     sync.Mutex
	ticket *ticket
}

// ticket is a service ticket for the clusters' principal.
type ticket struct {
	messages.Ticket
	key    types.EncryptionKey
	renew  time.Time // when to fetch a new ticket
	keytab []byte    // the file with which it was obtained
}

// NewClient returns a client for a principal in a keytab. krb5.conf, which names the KDCs, is read
// only when a ticket is needed.
func NewClient(keytab, principal string) (*Client, error) {
	k, err := loadKeys(keytab, principal, nil)
	if err != nil {
		return nil, err
	}
	return &Client{keytab: keytab, name: k.principal}, nil
}

// Name implements login.Credential.
func (*Client) Name() string { return Name }

// Begin implements login.Credential.
func (c *Client) Begin() login.Proof { return &proof{client: c} }

// get returns the cached ticket, or fetches one from the KDC.
func (c *Client) get() (*ticket, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.ticket; t != nil && time.Now().Before(t.renew) {
		// After a key change, the other cluster may have dropped the key of the cached ticket.
		if b, err := os.ReadFile(c.keytab); err != nil || bytes.Equal(b, t.keytab) {
			return t, nil
		}
	}
	t, err := c.fetch()
	if err != nil {
		return nil, fmt.Errorf("kerberos: no ticket: %w", explain(err))
	}
	c.ticket = t
	return t, nil
}

func (c *Client) fetch() (*ticket, error) {
	settings, err := krb5conf.Load()
	if err != nil {
		return nil, err
	}
	b, err := os.ReadFile(c.keytab)
	if err != nil {
		return nil, err
	}
	keys, err := parseKeytab(b)
	if err != nil {
		return nil, fmt.Errorf("keytab %s: %w", c.keytab, err)
	}
	realm := ""
	for _, e := range keys.Entries {
		if (types.PrincipalName{NameString: e.Principal.Components}).Equal(c.name) {
			realm = e.Principal.Realm
		}
	}
	krb5conf.PreferKeytab(settings, keys, c.name.PrincipalNameString())
	k := client.NewWithKeytab(c.name.PrincipalNameString(), realm, keys, settings, client.DisablePAFXFAST(true))
	defer k.Destroy()
	ask, err := messages.NewASReqForTGT(realm, settings, c.name)
	if err != nil {
		return nil, err
	}
	first, err := k.ASExchange(realm, ask, 0)
	if err != nil {
		return nil, err
	}
	_, r, err := k.TGSREQGenerateAndExchange(c.name, realm, first.Ticket, first.DecryptedEncPart.Key, false)
	if err != nil {
		return nil, err
	}
	life := r.DecryptedEncPart.EndTime.Sub(c.Clock.Now())
	return &ticket{Ticket: r.Ticket, key: r.DecryptedEncPart.Key, renew: time.Now().Add(life * 4 / 5), keytab: b}, nil
}

// explain translates common KDC errors into plain language.
func explain(err error) error {
	for code, means := range map[string]string{
		"KDC_ERR_S_PRINCIPAL_UNKNOWN": "the Kerberos server does not know the service; clusters that talk to each other need the same principal",
		"KDC_ERR_C_PRINCIPAL_UNKNOWN": "the Kerberos server does not know the principal of the keytab",
		"KDC_ERR_PREAUTH_FAILED":      "the Kerberos server has another key than the keytab",
		"KRB_AP_ERR_SKEW":             "the clock differs too much from that of the Kerberos server",
	} {
		if strings.Contains(err.Error(), code) {
			return errors.New(means)
		}
	}
	return err
}

// proof is the state of an outgoing login.
type proof struct {
	client  *Client
	asked   bool
	made    types.Authenticator
	session types.EncryptionKey
	agreed  *session
	proven  bool // the other side has the key of its principal
	chosen  bool // the security layer has been chosen
}

// Step implements login.Proof. The first token is empty, so that no ticket is needed for a server
// without authentication. The ticket follows when the server sends a challenge.
func (p *proof) Step(challenge []byte) ([]byte, error) {
	switch {
	case !p.asked:
		p.asked = true
		return nil, nil
	case p.agreed == nil:
		return p.request()
	case !p.proven:
		return nil, p.check(challenge)
	case p.chosen:
		return nil, errors.New("kerberos: unexpected challenge after the last step")
	}
	offer, err := p.agreed.unwrap(challenge)
	if err != nil {
		return nil, fmt.Errorf("kerberos: %w", err)
	}
	if len(offer) < layersLen || offer[0]&layerNone == 0 {
		return nil, errors.New("kerberos: the server requires a SASL security layer, which is not supported")
	}
	p.chosen = true
	return p.agreed.wrap(append([]byte{layerNone, 0, 0, 0}, p.client.name.PrincipalNameString()...))
}

// requestedFlags are the GSSAPI flags of an Apache Pegasus client: mutual authentication,
// sequencing and integrity.
const requestedFlags = flagMutual | 0x8 | 0x20 | 0x100

func (p *proof) request() ([]byte, error) {
	t, err := p.client.get()
	if err != nil {
		return nil, err
	}
	a, err := types.NewAuthenticator(t.Realm, p.client.name)
	if err != nil {
		return nil, err
	}
	a.CTime = p.client.Clock.Now().UTC()
	a.Cusec = a.CTime.Nanosecond() / 1000
	if err := a.GenerateSeqNumberAndSubKey(t.key.KeyType, len(t.key.KeyValue)); err != nil {
		return nil, err
	}
	sum := make([]byte, flagsAt+4)
	sum[0] = 16 // the length of the hash
	binary.LittleEndian.PutUint32(sum[flagsAt:], requestedFlags)
	a.Cksum = types.Checksum{CksumType: chksumtype.GSSAPI, Checksum: sum}
	r, err := messages.NewAPReq(t.Ticket, t.key, a)
	if err != nil {
		return nil, err
	}
	types.SetFlag(&r.APOptions, flags.APOptionMutualRequired)
	b, err := r.Marshal()
	if err != nil {
		return nil, err
	}
	c := &session{client: p.client.name, key: a.SubKey, send: uint64(a.SeqNumber)}
	if err := c.usable(); err != nil {
		return nil, err
	}
	p.made, p.session, p.agreed = a, t.key, c
	return frame(tokenRequest, b), nil
}

// check verifies the server's AP-REP, which proves that it could decrypt the ticket.
func (p *proof) check(token []byte) error {
	body, err := unframe(token, tokenReply)
	if err != nil {
		return fmt.Errorf("kerberos: the server's proof: %w", err)
	}
	var r messages.APRep
	var part messages.EncAPRepPart
	if err := r.Unmarshal(body); err != nil {
		return errors.New("kerberos: the server's proof is unreadable")
	}
	b, err := crypto.DecryptEncPart(r.EncPart, p.session, keyusage.AP_REP_ENCPART)
	if err != nil || part.Unmarshal(b) != nil || part.CTime.Unix() != p.made.CTime.Unix() || part.Cusec != p.made.Cusec {
		return errors.New("kerberos: the server does not have the key of its principal")
	}
	if len(part.Subkey.KeyValue) > 0 {
		p.agreed.key, p.agreed.fromAcceptor = part.Subkey, true
	}
	p.proven = true
	return p.agreed.usable()
}

// Accepted implements login.Proof.
func (p *proof) Accepted([]byte) error {
	if !p.proven {
		return errors.New("kerberos: the server has not proven itself")
	}
	return nil
}
