package shell

import (
	"strings"
	"testing"

	"pegasus/clientlib/internal/shell/cli"
)

// The interpretation of a line: options, then --, then keys and values. A line that makes no sense
// is left as typed.
func TestArrange(t *testing.T) {
	root := root(cli.New(cli.Options{}), true)
	for _, c := range []struct{ in, want string }{
		{"set job flags -param", "set -- job flags -param"},
		{"set job flags -j", "set -- job flags -j"},
		{"set job flags -h", "set -- job flags -h"},
		{"set job flags -param -j", "set -j -- job flags -param"},
		{"set -j job flags -o", "set -j -- job flags -o"},
		{"set a b c -j", "set -j -- a b c"},
		{"set a b c -o file", "set -o file -- a b c"},
		{"set a b c 5 --output=file", "set --output=file -- a b c 5"},
		{"multi_set build cc gcc -o main.c", "multi_set -- build cc gcc -o main.c"},
		{"multi_set build cc gcc -o main.c -j", "multi_set -j -- build cc gcc -o main.c"},
		{"multi_set build cc gcc -j", "multi_set -j -- build cc gcc"},
		{"multi_set build -o main.c", "multi_set -- build -o main.c"},
		{"multi_del t a -offline", "multi_del -- t a -offline"},
		{"multi_del t a -j", "multi_del -j -- t a"},
		{"multi_get t -j", "multi_get -j -- t"},
		{"multi_get t -5 -o file", "multi_get -o file -- t -5"},
		{"get a -j", "get -- a -j"},
		{"get a -j -j", "get -j -- a -j"},
		{"get a -- -j", "get -- a -j"},
		{"-c x incr h s -5", "-c x incr -- h s -5"},
		{"-t get incr h s -5 -j", "-t get incr -j -- h s -5"},
		{"--table=get count -", "--table=get count -- -"},
		{"set_app_envs some.key -1", "set_app_envs -- some.key -1"},
		{"hash_scan user1 -5 -1", "hash_scan -- user1 -5 -1"},
		{"hash_scan user1 -5 -1 -n 10 -j", "hash_scan -n 10 -j -- user1 -5 -1"},
		{"hash_scan user1 -apple -zebra -n 5", "hash_scan -n 5 -- user1 -apple -zebra"},
		{"hash_scan user1 a b -ij", "hash_scan -ij -- user1 a b"},
		{"multi_del_range user1 a -i", "multi_del_range -i -- user1 a"}, // a typo, not a range up to "-i"
		{"trace set a b -5", "trace -- set a b -5"},
		{"trace get a -j", "trace -- get a -j"},
		{"count -h", "count -h --"},
		{"get a b --help", "get --help -- a b"},
		{"get a b --jsn", "get a b --jsn"},
		{"full_scan -p -1", "full_scan -p -1"},
		{"drop temp --yse", "drop temp --yse"},
		{"get user1 name -t temp", "-t temp get -- user1 name"},
		{"set a b c 5 --table=temp -j", "--table=temp set -j -- a b c 5"},
		{"get user1 -t temp", "-t temp get -- user1"},
		{"ls -j -c a:1", "-c a:1 ls -j"},
		{"ls -v", "ls -v"},
		{"set_replica_count temp -1 --yes", "set_replica_count --yes -- temp -1"},
		{"remote_command -l a:1 meta.x -5", "remote_command -l a:1 -- meta.x -5"},
		{"check_and_set -5 -c x -t exist -s k -v -param", "check_and_set -c x -t exist -s k -v -param -- -5"},
	} {
		line, _ := arrange(root, strings.Fields(c.in))
		if got := strings.Join(line, " "); got != c.want {
			t.Errorf("%s\nbecame %s\nwant   %s", c.in, got, c.want)
		}
	}
}

func TestCommentsAndValues(t *testing.T) {
	s := cli.New(cli.Options{})
	for line, want := range map[string]string{
		"# all":                             "",
		"  #all it's":                       "",
		"multi_del t a #b":                  "multi_del|t|a|#b",
		"set t colour #fff":                 "set|t|colour|#fff",
		"set t colour #":                    "set|t|colour|#",
		"set t colour #fff # it's white":    "set|t|colour|#fff",
		"set t colour #fff #white":          "set|t|colour|#fff|#white", // a ttl, by the number of words: refused as such
		"get t #b":                          "get|t|#b",
		"get t b #c":                        "get|t|b",
		"multi_get t # all of them":         "multi_get|t",
		"multi_set t #a 1 #b 2 # two":       "multi_set|t|#a|1|#b|2",
		"multi_set t a 1 #one":              "multi_set|t|a|1",
		"ls # the tables":                   "ls",
		"ls -d #the tables":                 "ls|-d",
		"use temp #the first":               "use|temp",
		"create t3 -p 4 #small":             "create|t3|-p|4",
		"unknown #x":                        "unknown",
		"set t k '# no comment' # but this": "set|t|k|# no comment",
	} {
		if got, err := read(s, line); err != nil || strings.Join(got, "|") != want {
			t.Errorf("%s: %q, %v, want %s", line, got, err, want)
		}
	}
}
