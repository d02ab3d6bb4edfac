package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pegasus/netcore/proto"
)

func Joined(list []string) string { return strings.Join(list, ",") }

func SortedKeys[V any](m map[string]V) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

func OrNil(s string) any {
	if s == "" {
		return nil
	}
	return s
}

// Needs marks options without which a command cannot run.
func Needs(cmd *cobra.Command, flags ...string) {
	for _, f := range flags {
		Complete(cmd.MarkFlagRequired(f))
	}
}

// NodeAddress is the address of a node as the meta server names it.
func NodeAddress(n *proto.NodeInfo) string { return Either(n.Node, n.HPNode) }

// Advertised is the address of a node in health entries, jobs and modes.
func Advertised(n *proto.NodeInfo) string { return proto.Advertised(n.Node, n.HPNode) }

// Complete panics on a mistake in the tree, which every start would meet.
func Complete(err error) {
	if err != nil {
		panic(err)
	}
}

func Milli(t int64) any {
	if t <= 0 {
		return nil
	}
	return time.UnixMilli(t)
}

// Second is a unix time, nil for none.
func Second(t int64) any {
	if t <= 0 {
		return nil
	}
	return time.Unix(t, 0)
}

var MatchTypes = map[string]proto.PatternMatchType{
	"all": proto.PMTMatchAll, "exact": proto.PMTMatchExact, "anywhere": proto.PMTMatchAnywhere,
	"prefix": proto.PMTMatchPrefix, "postfix": proto.PMTMatchPostfix, "regex": proto.PMTMatchRegex,
}

func SameMetas(a, b []string) bool {
	for _, x := range a {
		for _, y := range b {
			if x == y {
				return true
			}
		}
	}
	return false
}

// ErrRejected means that an import finished but rejected some rows.
var ErrRejected = errors.New("some rows were rejected")

// OfflineError is what an offline tool failed with. Its exit codes are those of the shell.
type OfflineError struct {
	Code    int
	Message string
}

func (e OfflineError) Error() string { return e.Message }

// Meant asks whether one of a few commands was meant. Those that begin like the word go before
// those that look like it.
func Meant(root *cobra.Command, word string) string {
	const few = 5
	like := slices.Compact(root.SuggestionsFor(word))
	var begin []string
	for _, name := range like {
		if cmd, _, _ := root.Find([]string{name}); strings.HasPrefix(name, word) || slices.Contains(cmd.SuggestFor, word) {
			begin = append(begin, name)
		}
	}
	if len(begin) > 0 {
		like = begin
	}
	switch {
	case len(like) == 0:
		return ""
	case len(like) > few:
		return fmt.Sprintf("; %d commands begin so, such as %s", len(like), strings.Join(like[:few], ", "))
	}
	return "; did you mean " + strings.Join(like, " or ") + "?"
}

// Either prints an address from the two fields in which it travels. Scripts expect the IP address,
// but a loopback address does not identify a named server: many hosts map their own name to it.
func Either(a proto.RPCAddress, h proto.HostPort) string {
	switch {
	case h.IsValid() && h.Host != "localhost" && a.AddrPort().Addr().IsLoopback():
		return h.String()
	case a.IsValid():
		return a.String()
	case h.IsValid():
		return h.String()
	}
	return ""
}
