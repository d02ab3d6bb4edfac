package fromredis

import (
	"slices"
	"strings"

	"pegasus/engine/redis/keystore"
)

// streamSteps returns the key that a stream command changes and the steps that replay it, or no
// steps for any other command. Redis replicates these commands with explicit IDs, times and exact
// trimming, and replicates XREADGROUP and XAUTOCLAIM as XCLAIM.
func streamSteps(verb string, w command) (key []byte, steps []step) {
	key, all := w[1], []command{w}
	switch last := len(w) - 1; {
	case verb == "xadd" || verb == "xtrim":
		all[0] = withoutLimit(w)
	case verb == "xgroup" && len(w) > 2:
		key = w[2]
	case verb == "xclaim" && len(w) > 6 && strings.EqualFold(string(w[last-1]), "LASTID"):
		// XCLAIM moves the group without counting the entries as read, which would falsify its lag.
		all = []command{words(keystore.StreamRestore, key, "ADVANCE", w[2], w[last]), w}
	case verb != "xdel" && verb != "xack" && verb != "xsetid":
		return nil, nil
	}
	for _, c := range all {
		steps = append(steps, step{guard: words("EXISTS", key), words: c})
	}
	return key, steps
}

// withoutLimit removes the LIMIT that Redis leaves in place when it makes trimming exact.
func withoutLimit(w command) command {
	for i := 2; i+1 < len(w); i++ {
		switch strings.ToUpper(string(w[i])) {
		case "LIMIT":
			return slices.Concat(w[:i], w[i+2:])
		case "MAXLEN", "MINID":
			if i++; string(w[i]) == "=" {
				i++
			}
		case "NOMKSTREAM", "KEEPREF":
		default: // the ID
			return w
		}
	}
	return w
}
