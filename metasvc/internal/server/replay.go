package server

import (
	replaycache "pegasus/netcore/login/kerberos/replay"
)

// shareReplayCache makes this server register its own Kerberos logins with the meta group.
func (s *Server) shareReplayCache() {
	members := func() []string {
		found := make(chan []string, 1)
		ok := s.OnLoop(func() {
			var addresses []string
			for _, m := range s.Members {
				addresses = append(addresses, m.ID)
			}
			found <- addresses
		})
		if !ok {
			return nil
		}
		return <-found
	}
	s.Options.Door.ShareReplayCache(replaycache.NewClient(s.Running, s.Options.Dialer(), members, s.Log).Claim)
}
