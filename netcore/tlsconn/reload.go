package tlsconn

// Reload reads the files now, and reports whether they have changed. If they are unusable, it
// returns the reason every time, and the previous content stays in use.
func (v *Server) Reload() (changed bool, err error) {
	for range 2 { // Identity.Reload rejects files only when it sees them for the second time
		if changed, _ := v.identity.Reload(); changed {
			return true, nil
		}
	}
	if rejected := v.identity.rejected.Load(); rejected != nil {
		return false, *rejected
	}
	return false, nil
}
