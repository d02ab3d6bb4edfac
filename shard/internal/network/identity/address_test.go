package identity

import (
	"errors"
	"net/netip"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// A server whose own name is published late starts, with one warning; one whose name never comes
// says why it does not.
func TestOwnNameComesLate(t *testing.T) {
	t.Parallel()
	unknown, found := errors.New("no such host"), []netip.Addr{netip.MustParseAddr("127.0.0.1")}
	for _, tc := range []struct{ after, tries int }{{0, 1}, {3, 4}, {1000, nameTries}} {
		core, logged := observer.New(zap.WarnLevel)
		tries := 0
		ips, err := waitForName("pod-0", func() ([]netip.Addr, error) {
			if tries++; tries <= tc.after {
				return nil, unknown
			}
			return found, nil
		}, 0, zap.New(core))
		if tries != tc.tries || (err == nil) != (tc.after < nameTries) || (len(ips) == 1) != (err == nil) || logged.Len() != min(tc.after, 1) {
			t.Errorf("known after %d tries: %d tries, %v, %v, %d warnings", tc.after, tries, ips, err, logged.Len())
		}
	}
}
