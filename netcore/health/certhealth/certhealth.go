// Package certhealth reports the state of a server's TLS files as metrics and problems. It is
// separate from package tlsconn, which clients import.
package certhealth

import (
	"time"

	"pegasus/netcore/health/problem"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/tlsconn"
)

// Remaining validity from which a certificate is reported.
const (
	expiring = 30 * 24 * time.Hour
	imminent = 7 * 24 * time.Hour
)

// Report keeps the metric and the problems up to date. Without TLS, server is nil and there are
// none.
func Report(server *tlsconn.Server, problems *problem.Registry, metrics *export.Exporter) {
	server.Observe(func(s tlsconn.Status) {
		for of, expiry := range map[string]time.Time{"server": s.Expiry, "authority": s.AuthorityExpiry} {
			if !expiry.IsZero() {
				metrics.Gauge("pegasus_certificate_expiry_timestamp_seconds",
					"Unix time at which the server's certificate, or the first of its authorities, expires.", "of", of).Set(float64(expiry.Unix()))
			}
		}
		update(problems, s, s.At)
	})
}

func update(problems *problem.Registry, s tlsconn.Status, now time.Time) {
	updateExpiry(problems, "server certificate", s.Files.Certificate, s.Expiry, now)
	updateExpiry(problems, "certificate authority", s.Files.Authorities, s.AuthorityExpiry, now)
	const subject = "TLS files"
	if s.Rejected == nil {
		problems.Clear(problem.CertificateRejected, subject)
	} else {
		problems.Raise(problem.CertificateRejected.New(subject, s.Rejected.Error()))
	}
}

func updateExpiry(problems *problem.Registry, subject, file string, expiry, now time.Time) {
	var current *problem.Kind
	verb := " expires on "
	switch left := expiry.Sub(now); {
	case expiry.IsZero():
	case left < 0:
		current, verb = problem.CertificateExpired, " expired on "
	case left < imminent:
		current = problem.CertificateExpiryImminent
	case left < expiring:
		current = problem.CertificateExpiring
	}
	for _, kind := range []*problem.Kind{problem.CertificateExpiring, problem.CertificateExpiryImminent, problem.CertificateExpired} {
		if kind == current {
			problems.Raise(kind.New(subject, file+verb+expiry.UTC().Format(time.DateTime)+" UTC"))
		} else {
			problems.Clear(kind, subject)
		}
	}
}
