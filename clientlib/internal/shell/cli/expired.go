package cli

import (
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

// ExpiredCertificate returns the problem behind an error, if a connection has failed because the
// certificate of a server or of its authority has expired. That server cannot report it itself.
func ExpiredCertificate(err error) (p proto.Problem, ok bool) {
	var invalid x509.CertificateInvalidError
	// The reason Expired also stands for a certificate that is not valid yet.
	if !errors.As(err, &invalid) || invalid.Reason != x509.Expired || !time.Now().After(invalid.Cert.NotAfter) {
		return p, false
	}
	cert, subject := invalid.Cert, "server certificate"
	if cert.IsCA {
		subject = "certificate authority"
	}
	p = problem.CertificateExpired.New(subject, fmt.Sprintf("the certificate of %q expired on %s UTC, so the shell cannot connect",
		cert.Subject.CommonName, cert.NotAfter.UTC().Format(time.DateTime)))
	p.Since = cert.NotAfter.Unix()
	return p, true
}
