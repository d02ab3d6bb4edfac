package tlsconn

import "time"

// Status describes the TLS files of a server, for monitoring.
type Status struct {
	Files Files
	At    time.Time // of this status, by Settings.Clock
	// Expiry is that of the server's certificate, and AuthorityExpiry the earliest one among its
	// issuers (zero for a self-signed certificate).
	Expiry, AuthorityExpiry time.Time
	// Rejected is why the current content of the files is not in use, or nil.
	Rejected error
}

// Status reports on the certificate in use.
func (v *Server) Status() Status {
	b := v.identity.now.Load()
	s := Status{Files: v.settings.Files, At: v.identity.clock.Now(), Expiry: b.leaf().NotAfter}
	if b.issuer != nil {
		s.AuthorityExpiry = b.issuer.NotAfter
	}
	if err := v.identity.rejected.Load(); err != nil {
		s.Rejected = *err
	}
	return s
}

// Observe calls report now, and again after every check of the files by Watch. It replaces an
// earlier observer.
func (v *Server) Observe(report func(Status)) {
	if v != nil {
		report(v.Status())
		v.observer.Store(&report)
	}
}
