package redis

import (
	"bytes"
	"strings"
	"testing"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/resp"
)

func TestExcerptShowsTheBeginningOfARequest(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("v", excerptWordBytes)
	for lines, want := range map[string]string{
		"get a":                                      "get|a",
		"set a " + long + "xyz nx":                   "set|a|" + long + "... (3 more bytes)|nx",
		"set a " + strings.Repeat(long, 9):           "set|a|" + long + "... (1024 more bytes)",
		"mset a " + strings.Repeat(long, 9) + " b 1": "mset|a|" + long + "... (1024 more bytes)|... (2 more arguments)",
		"del" + strings.Repeat(" k", 40):             "del" + strings.Repeat("|k", 30) + "|... (more arguments)",
		Watched + " a digest;incr a;get b":           "multi|incr|a|get|b",
		keystore.KeyScan + ` "" 10 a* ""`:            "scan|match|a*",
		FirstOf + " lpop a b":                        "lpop|a|b",
		Reap + " 0":                                  "",
	} {
		var commands []byte
		for line := range bytes.SplitSeq([]byte(lines), []byte(";")) {
			words, _ := resp.Split(nil, line)
			commands = resp.AppendCommand(commands, words...)
		}
		if got := strings.Join(Excerpt(commands, strings.Contains(lines, ";")), "|"); got != want {
			t.Errorf("%.40s: got %q, want %q", lines, got, want)
		}
		for n := range commands {
			if got := Excerpt(commands[:n], false); len(got) > excerptWords {
				t.Errorf("%.40s, cut at %d: %q", lines, n, got)
			}
		}
	}
}
