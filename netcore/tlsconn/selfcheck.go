package tlsconn

import (
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"
)

// verifyOwn checks the certificate of a server as the other servers will, and sets b.issuer. They
// would refuse it only on their next connection, and with TLS 1.3 not even during its handshake.
func (s *Settings) verifyOwn(b *certBundle, now time.Time) error {
	leaf := b.leaf()
	options := x509.VerifyOptions{Roots: b.authorities, Intermediates: x509.NewCertPool(), CurrentTime: now}
	for _, c := range b.intermediates {
		options.Intermediates.AddCert(c)
	}
	var chains [][]*x509.Certificate
	for _, use := range []struct {
		usage x509.ExtKeyUsage
		name  string
	}{{x509.ExtKeyUsageServerAuth, "serverAuth"}, {x509.ExtKeyUsageClientAuth, "clientAuth"}} {
		options.KeyUsages = []x509.ExtKeyUsage{use.usage}
		var err error
		var invalid x509.CertificateInvalidError
		switch chains, err = leaf.Verify(options); {
		case errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage:
			return fmt.Errorf("its extended key usage lacks %s; a server needs both serverAuth and clientAuth, "+
				"because it also connects to other servers", use.name)
		case err != nil:
			return fmt.Errorf("it cannot be verified with the authorities in %s: %w", s.Authorities, err)
		}
	}
	if err := b.revoked.check(chains); err != nil {
		return err
	}
	hosts, source := s.Hosts, "the address of this server"
	if s.Name != "" {
		hosts, source = []string{s.Name}, "security.server_name"
	}
	for _, host := range hosts {
		if leaf.VerifyHostname(host) != nil {
			return fmt.Errorf("it is not valid for %s, %s; its subjectAltName has [%s]", host, source, strings.Join(hostsOf(leaf), ", "))
		}
	}
	b.issuer = limitingIssuer(chains)
	return nil
}

func hostsOf(c *x509.Certificate) []string {
	hosts := append([]string{}, c.DNSNames...)
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

// limitingIssuer returns the authority whose expiry invalidates the last of the chains, or nil for
// a self-signed certificate.
func limitingIssuer(chains [][]*x509.Certificate) (last *x509.Certificate) {
	for _, chain := range chains {
		var first *x509.Certificate
		for _, c := range chain[1:] {
			if first == nil || c.NotAfter.Before(first.NotAfter) {
				first = c
			}
		}
		if last == nil || first != nil && first.NotAfter.After(last.NotAfter) {
			last = first
		}
	}
	return last
}
