package onebox

import (
	"slices"
	"strings"
	"testing"
)

func TestHostsAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	const debian = `127.0.0.1	localhost
127.0.1.1	node1.example	node1

# The following lines are desirable for IPv6 capable hosts
::1     localhost ip6-localhost ip6-loopback
ff02::1 ip6-allnodes
ff02::2 ip6-allrouters
`
	for text, want := range map[string]string{
		"a b\nc": "a b c",
		"\xef\xbb\xbfa\r\n# all of b\r\n\r\nb\r\n": "a b",
		"\xff\xfea\x00\r\x00\n\x00b\x00":           "a b",
		"a,b ; c # d":                              "a b c",
		"":                                         "",
		"10.0.0.1 10.0.0.2\n10.0.0.3":              "10.0.0.1 10.0.0.2 10.0.0.3",
		"10.0.0.1, node2, node3":                   "10.0.0.1 node2 node3",
		"10.0.0.1 a\r10.0.0.2 b\r":                 "10.0.0.1 10.0.0.2",
		"node1 node1.example\nnode2.example node2": "node1 node2",

		// Lines of /etc/hosts.
		debian + "10.0.0.1 node1.example node1 # rack 1\n10.0.0.2\tnode2\n2001:db8::2 node2\n10.0.0.2 db": "10.0.0.1 10.0.0.2",
		"127.0.0.1 node1\n127.0.0.2 node2":                                                      "127.0.0.1 127.0.0.2",
		"10.0.0.1 a\n127.0.1.1 b\n2001:db8::2 b":                                                "10.0.0.1 2001:db8::2",
		"0.0.0.0 ads.example\n255.255.255.255 broadcasthost\nfe80::1%lo0 localhost\n10.0.0.1 n": "10.0.0.1",
	} {
		if got, err := ReadHosts(strings.NewReader(text)); err != nil || !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("%q: got %v, %v, want %v", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		debian + "10.0.0.2 node2":            "line 2: only node1.example itself reaches 127.0.1.1",
		debian:                               "line 2: only node1.example itself",
		"10.0.0.1 a\n10.0.0.2 b\n10.1.0.1 a": "line 3: a has the address 10.1.0.1 here and 10.0.0.1 in line 1",
		"127.0.0.1 localhost\n127.0.0.1 a\n127.0.0.1 vm": "line 2: only a itself",
		"node1 10.0.0.1":             "line 1: node1 10.0.0.1: is this one machine or several?",
		"10.0.0.1 192.168.0.1 node1": "is this one machine or several?",
	} {
		if got, err := ReadHosts(strings.NewReader(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, %v, want %s", text, got, err, want)
		}
	}
}
