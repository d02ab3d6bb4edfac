package tlsconn

import (
	"testing"

	"pegasus/netcore/tlsconn/securetest"
)

func TestDialVerifiesTheHostsOfItsContext(t *testing.T) {
	t.Parallel()
	a := securetest.New(t, "a")
	named := settingsOf(t, a, unchanged, "db2")
	named.Hosts = []string{"db2"}
	from, address := mustOpen(t, settingsOf(t, a, unchanged, "127.0.0.1")), serve(t, mustOpen(t, named))
	for _, c := range []struct {
		hosts []string
		valid bool
	}{{[]string{"db2"}, true}, {[]string{"db3", "", "db2"}, true}, {[]string{"db3", "127.0.0.1"}, false}} {
		conn, err := from.Dial(WithHosts(t.Context(), c.hosts), address)
		if (err == nil) != c.valid {
			t.Errorf("%q: %v", c.hosts, err)
		}
		if err == nil {
			conn.Close()
		}
	}
}
