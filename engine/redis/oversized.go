package redis

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

// The limits of a request across hash tags in the spread layout.
const (
	MaxCrossTagRequestBytes = 32 << 20
	MaxCrossTagWriteBytes   = 32 << 20
	// MaxCrossTagReadBytes bounds the records that it reads. It has room for the largest reply.
	MaxCrossTagReadBytes = 96 << 20
	MaxCrossTagTags      = 200_000
)

// IgnoresStrings reports whether a command has the same result whatever the values of its keys are.
// Deleting or replacing many large strings would otherwise exceed MaxCrossTagReadBytes.
func (c *Command) IgnoresStrings(words [][]byte) bool {
	switch c.Name {
	case "del", "unlink", "exists", "touch", "type", "mset", "setex", "psetex", "publish":
		return true
	}
	return c.Name == "set" && !c.NeedsRead(words)
}

// keyUsage notes how a request in the single layout uses keys, while its Tx is Metered. No request
// on an event loop is: its budget is far below every limit, so ordinary commands pay nothing.
type keyUsage struct {
	command                  *Command // command is the first one of the request.
	firstKey, otherKey       []byte   // otherKey is the first with another hash tag.
	otherTags                []uint64 // It has the hashes of all tags but that of firstKey.
	wholeTable, readsStrings bool
}

func (u *keyUsage) addCommand(cmd *Command, words [][]byte) {
	u.command = cmp.Or(u.command, cmd)
	u.wholeTable = u.wholeTable || cmd.Route == ToTable
	u.readsStrings = u.readsStrings || !cmd.IgnoresStrings(words)
	cmd.EachUsedKey(words, u.addKey)
	for i := 2; strings.HasPrefix(cmd.Name, "sort") && i < len(words); i++ {
		if bytes.IndexByte(words[i], '*') >= 0 { // a pattern has the tag of the keys that it names
			u.addKey(words[i])
		}
	}
}

var tagSeed = maphash.MakeSeed()

func (u *keyUsage) addKey(name []byte) {
	if u.firstKey == nil {
		u.firstKey = name
	} else if tag := keystore.HashKey(name); !bytes.Equal(tag, keystore.HashKey(u.firstKey)) {
		if u.otherTags == nil {
			u.otherKey = name
		} else if len(u.otherTags) == 4*MaxCrossTagTags { // a script may use any number
			u.countTags()
		}
		u.otherTags = append(u.otherTags, maphash.Bytes(tagSeed, tag))
	}
}

// countTags removes duplicates, and returns the number of tags, up to one more than the limit.
func (u *keyUsage) countTags() int {
	slices.Sort(u.otherTags)
	distinct := slices.Compact(u.otherTags)
	u.otherTags = distinct[:min(len(distinct), MaxCrossTagTags)]
	return 1 + len(u.otherTags)
}

// countIfOversized reports a request that has succeeded, but that the spread layout would refuse.
func (w *Work) countIfOversized(req *proto.RedisRequest) {
	u := w.usage
	w.usage = keyUsage{}
	isInternal := u.command == nil || u.command.Group == "" && !req.Together
	if w.Stopped() || isInternal || u.otherTags == nil && !u.wholeTable {
		return
	}
	read, written := w.SpreadSizes(u.readsStrings)
	fits := len(req.Commands) <= MaxCrossTagRequestBytes && read <= MaxCrossTagReadBytes && written <= MaxCrossTagWriteBytes
	if fits && (len(u.otherTags) < MaxCrossTagTags || u.countTags() <= MaxCrossTagTags) {
		return
	}
	name, keys := strings.ToUpper(u.command.Name), "the whole table"
	if req.Together {
		name = "MULTI"
	}
	if u.otherTags != nil {
		keys = fmt.Sprintf("%.100q and %.100q", u.firstKey, u.otherKey)
	}
	mib := func(n, limit int) string { return fmt.Sprintf("%.1f of %d MiB", float64(n)/(1<<20), limit>>20) }
	w.Env.CountOversized(fmt.Sprintf("%s on %s (request: %s, tags: %d of %d, read: %s, written: %s)", name, keys,
		mib(len(req.Commands), MaxCrossTagRequestBytes), u.countTags(), MaxCrossTagTags, mib(read, MaxCrossTagReadBytes), mib(written, MaxCrossTagWriteBytes)))
}
