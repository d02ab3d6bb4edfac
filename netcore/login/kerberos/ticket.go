package kerberos

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"pegasus/netcore/login/kerberos/replay"
)

// accept verifies a client's AP-REQ. proof is nil unless the client asks for mutual authentication.
func (e *exchange) accept(token []byte) (c *session, proof []byte, err error) {
	m := e.mechanism
	body, err := unframe(token, tokenRequest)
	if err != nil {
		return nil, nil, err
	}
	var r messages.APReq
	if err := r.Unmarshal(body); err != nil {
		return nil, nil, errors.New("unreadable ticket")
	}
	if err := m.keys.open(&r.Ticket); err != nil {
		return nil, nil, err
	}
	t := &r.Ticket.DecryptedEncPart
	e.client = t.CName.PrincipalNameString() + "@" + t.CRealm
	if err := r.DecryptAuthenticator(t.Key); err != nil {
		return nil, nil, errors.New("the client does not have the key that belongs to its ticket")
	}
	a := &r.Authenticator
	if !a.CName.Equal(t.CName) || a.CRealm != t.CRealm {
		return nil, nil, fmt.Errorf("%s@%s shows a ticket of %s@%s",
			a.CName.PrincipalNameString(), a.CRealm, t.CName.PrincipalNameString(), t.CRealm)
	}
	if err := checkTimes(m.Clock.Now(), t, a); err != nil {
		return nil, nil, err
	}
	if err := m.seen.Add(replay.DigestOf(r.EncryptedAuthenticator.Cipher), 0, time.Now()); err != nil {
		return nil, nil, err
	}
	if a.Cksum.CksumType != chksumtype.GSSAPI || len(a.Cksum.Checksum) < flagsAt+4 {
		return nil, nil, errors.New("the authenticator has no GSSAPI checksum")
	}
	c = &session{client: t.CName, acceptor: true, key: t.Key, send: uint64(a.SeqNumber)}
	if len(a.SubKey.KeyValue) > 0 {
		c.key = a.SubKey
	}
	if err := c.usable(); err != nil {
		return nil, nil, err
	}
	if binary.LittleEndian.Uint32(a.Cksum.Checksum[flagsAt:])&flagMutual == 0 {
		if m.claim != nil {
			err = m.claim(r.EncryptedAuthenticator.Cipher)
		}
		return c, nil, err
	}
	proof, err = c.prove(t.Key, a)
	return c, proof, err
}

// The GSSAPI flags are in the authenticator's checksum, after the channel bindings, which are
// ignored.
const (
	flagsAt    = 20
	flagMutual = 2
)

// open decrypts a ticket.
func (k *keys) open(t *messages.Ticket) error {
	c := k.current()
	if !t.SName.Equal(k.principal) || t.Realm != c.realm {
		return fmt.Errorf("the ticket is for %s@%s, and this server is %s@%s: the client needs the same service name and host",
			t.SName.PrincipalNameString(), t.Realm, k.principal.PrincipalNameString(), c.realm)
	}
	found, err := c.find(t.EncPart.KVNO, t.EncPart.EType)
	if err != nil {
		return err
	}
	for _, key := range found {
		if t.Decrypt(key.EncryptionKey) == nil {
			return nil
		}
	}
	return fmt.Errorf("the ticket does not open with the key in the keytab (version %d): it is another key, or the ticket is damaged", found[0].version)
}

// checkTimes checks the ticket's validity period and the clock skew.
func checkTimes(now time.Time, t *messages.EncTicketPart, a *types.Authenticator) error {
	from := t.StartTime
	if from.IsZero() {
		from = t.AuthTime
	}
	at := a.CTime.Add(time.Duration(a.Cusec) * time.Microsecond)
	switch skew := at.Sub(now); {
	case now.Sub(t.EndTime) > maxSkew:
		return fmt.Errorf("the ticket of %s has expired at %v", t.CName.PrincipalNameString(), t.EndTime.Format(time.DateTime))
	case from.Sub(now) > maxSkew || types.IsFlagSet(&t.Flags, flags.Invalid):
		return fmt.Errorf("the ticket of %s is not valid before %v", t.CName.PrincipalNameString(), from.Format(time.DateTime))
	case skew > maxSkew:
		return fmt.Errorf("the client's clock is %v ahead of this server's; want at most %v", skew.Round(time.Second), maxSkew)
	case skew < -maxSkew:
		return fmt.Errorf("the client's clock is %v behind this server's; want at most %v", (-skew).Round(time.Second), maxSkew)
	}
	return nil
}

// prove returns the AP-REP, which shows that this server decrypted the ticket and gives the client
// a fresh subkey.
func (c *session) prove(session types.EncryptionKey, a *types.Authenticator) ([]byte, error) {
	// types.GenerateEncryptionKey makes 24 bytes for aes256-cts-hmac-sha384-192; RFC 8009 has 32.
	c.key = types.EncryptionKey{KeyType: c.key.KeyType, KeyValue: make([]byte, keySizes[c.key.KeyType])}
	rand.Read(c.key.KeyValue)
	c.fromAcceptor = true
	part, err := asn1.Marshal(messages.EncAPRepPart{CTime: a.CTime.UTC(), Cusec: a.Cusec, Subkey: c.key, SequenceNumber: int64(c.send)})
	if err != nil {
		return nil, err
	}
	sealed, err := crypto.GetEncryptedData(asn1tools.AddASNAppTag(part, asnAppTag.EncAPRepPart), session, keyusage.AP_REP_ENCPART, 0)
	if err != nil {
		return nil, err
	}
	reply, err := asn1.Marshal(messages.APRep{PVNO: 5, MsgType: msgtype.KRB_AP_REP, EncPart: sealed})
	if err != nil {
		return nil, err
	}
	return frame(tokenReply, asn1tools.AddASNAppTag(reply, asnAppTag.APREP)), nil
}
