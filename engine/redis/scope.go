package redis

import (
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// Scope is the part of its partition that a request may read or write.
type Scope uint8

// The scopes, from the narrowest.
const (
	NoRecords Scope = iota
	// OwnHashKey is the scope of commands with keys, and of scripts without.
	OwnHashKey
	WholePartition
)

// ScopeOf returns the scope of a request outside the single layout. It allocates nothing.
func ScopeOf(req *proto.RedisRequest) Scope {
	widest := WholePartition
	if len(req.HashKey) > 0 { // the commands on a partition are sent without one
		widest = OwnHashKey
	}
	scope := NoRecords
	for rest := req.Commands; len(rest) > 0 && scope < widest; rest = rest[resp.Size(rest):] {
		scope = max(scope, scopeOfCommand(firstCommand(rest)))
	}
	return min(scope, widest)
}

// firstCommand returns the first of some encoded commands, or nil.
func firstCommand(commands []byte) *Command {
	_, words, _ := resp.Cut(commands)
	name, _, _ := resp.Cut(words)
	return Find(name.Text)
}

func scopeOfCommand(cmd *Command) Scope {
	switch {
	case cmd == nil:
		return WholePartition
	case cmd.Name == "publish", cmd.Name == "spublish", cmd.Name == NotifyFlags, cmd.Name == keystore.KeyEstimate:
		return NoRecords
	case cmd.Route == ToTable, cmd.Group == "" && cmd.Keys.First == 0:
		return WholePartition
	}
	return OwnHashKey
}

// Lists returns a test for the raw keys on which a step of KEYS or SCAN depends, or nil for any
// other request.
func Lists(req *proto.RedisRequest) func(raw []byte) bool {
	cmd, parser := firstCommand(req.Commands), resp.Parser{MaxBytes: len(req.Commands)}
	if cmd == nil || req.Together || cmd.Name != keystore.KeyScan && cmd.Name != KeyScanAt && cmd.Name != KeyScanResume {
		return nil
	}
	if _, _, err := parser.Next(req.Commands); err != nil || len(parser.Words) != cmd.Arity || len(parser.Words[3]) == 0 {
		return nil
	}
	pattern := string(parser.Words[3])
	return func(raw []byte) bool {
		const maxSteps = 1 << 16 // the test runs on an event loop
		name := keystore.KeyOf(raw)
		return name != nil && (len(pattern)*len(name) > maxSteps || Match([]byte(pattern), name))
	}
}
