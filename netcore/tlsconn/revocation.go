package tlsconn

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
)

// ErrRevoked ends handshakes and open connections of a certificate that a revocation list names.
var ErrRevoked = errors.New("the certificate has been revoked")

// revokedSet holds the certificates that the revocation lists name. A list applies until it is
// replaced, even after its nextUpdate: an outdated list must neither restore access nor stop the
// cluster.
type revokedSet map[issuedSerial]struct{}

// issuedSerial identifies a certificate. The issuer is its public key, as names need not be unique.
type issuedSerial struct{ issuer, serial string }

const pemCRL = "X509 CRL"

// add reads revocation lists in DER, each of which must be signed by one of the issuers.
func (s revokedSet) add(lists [][]byte, issuers []*x509.Certificate) error {
	for _, der := range lists {
		list, err := x509.ParseRevocationList(der)
		if err != nil {
			return fmt.Errorf("want a version 2 CRL (OpenSSL writes one if crlnumber is configured): %w", err)
		}
		i := slices.IndexFunc(issuers, func(c *x509.Certificate) bool {
			return bytes.Equal(c.RawSubject, list.RawIssuer) && list.CheckSignatureFrom(c) == nil
		})
		if i < 0 {
			return fmt.Errorf("the CRL of %q is not signed by any of the authorities", list.Issuer)
		}
		issuer := string(issuers[i].RawSubjectPublicKeyInfo)
		for _, e := range list.RevokedCertificateEntries {
			s[issuedSerial{issuer, e.SerialNumber.Text(16)}] = struct{}{}
		}
	}
	return nil
}

// check returns ErrRevoked if any certificate of the verified chains is revoked.
func (s revokedSet) check(chains [][]*x509.Certificate) error {
	if len(s) == 0 {
		return nil
	}
	for _, chain := range chains {
		for i, c := range chain[:len(chain)-1] {
			serial := c.SerialNumber.Text(16)
			if _, ok := s[issuedSerial{string(chain[i+1].RawSubjectPublicKeyInfo), serial}]; ok {
				return fmt.Errorf("%w: %q, serial number %s", ErrRevoked, c.Subject, serial)
			}
		}
	}
	return nil
}

// revocationWatch applies new revocation lists to an open connection. It belongs to the reader of
// the connection. The zero value checks nothing.
type revocationWatch struct {
	identity *Identity
	chains   [][]*x509.Certificate
	checked  *certBundle
}

// check costs one atomic load unless the files have changed.
func (w *revocationWatch) check() error {
	if w.identity == nil {
		return nil
	}
	b := w.identity.now.Load()
	if b == w.checked {
		return nil
	}
	err := b.revoked.check(w.chains)
	if err == nil {
		w.checked = b
	}
	return err
}
