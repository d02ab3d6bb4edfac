package keystore

import (
	"bytes"
	"crypto/sha1"
)

// Role is the meaning of a record, as far as its key shows it. A native client may write any sort
// key, so only a head (IsHead) or a hash tag proves that a record belongs to a Redis key.
type Role uint8

// The roles of records. Those from RoleString to RoleElement are in the order of their sort keys.
const (
	RoleOther      Role = iota // no Redis key has such a record
	RoleString                 // the empty sort key
	RoleStage                  // the state of a key that is written in pieces
	RoleExact                  // the milliseconds of an expiry
	RoleBeforeHead             // an internal record that precedes the head, such as of a generation
	RoleHead                   // the head
	RoleAfterHead              // an internal record that follows the head
	RoleElement                // a field or member outside the generations
	RoleScript                 // a loaded script
	RoleDue                    // an entry of the due index
)

// HeadSuffix ends the sort key of every head, so that a scan can select them.
const HeadSuffix = markHead

// ScriptsKey is the Redis key under whose hash key a table stores its scripts.
const ScriptsKey = "\x00scripts"

// RoleOf returns the role of a record in a table of any layout, and the name of its Redis key.
// tagged means that the name is part of the sort key, and not the hash key.
func RoleOf(hash, sort []byte) (role Role, name []byte, tagged bool) {
	if isDue(hash) {
		return RoleDue, nil, false
	}
	if sha, ok := bytes.CutPrefix(sort, []byte(markScript)); ok && len(sha) == 2*sha1.Size && mayHold(hash, []byte(ScriptsKey)) {
		return RoleScript, nil, false
	}
	name, plain := named(hash, sort)
	if tagged = !plain && !bytes.Equal(name, hash) && mayHold(hash, name); !tagged {
		return roleInKey(sort), hash, false
	}
	return roleInKey(sort[len(markTagged)+2+len(name):]), name, true
}

// mayHold reports whether any layout stores a Redis key under a hash key.
func mayHold(hash, name []byte) bool {
	isNumber := len(hash) > 0 && '0' <= hash[0] && hash[0] <= '9'
	return bytes.Equal(hash, singleKey) || bytes.Equal(hash, HashKey(name)) ||
		isNumber && bytes.Equal(hash, Layout{BySlot: true}.HashKey(name))
}

func roleInKey(sort []byte) Role {
	switch {
	case len(sort) == 0:
		return RoleString
	case sort[0] != 0:
		return RoleElement
	case string(sort) == markStage:
		return RoleStage
	case string(sort) == markExact:
		return RoleExact
	case string(sort) == markHead:
		return RoleHead
	case bytes.HasPrefix(sort, []byte(markName)) && escape(sort[len(markName):]) != nil:
		return RoleElement
	case len(sort) == 1 || sort[1] < 'a' || sort[1] > 'z':
		return RoleOther
	case string(sort) < markHead:
		return RoleBeforeHead
	}
	return RoleAfterHead
}

// FollowsHead reports whether a sort key comes after the head of the key that is its own hash key.
func FollowsHead(sort []byte) bool { return string(sort) > markHead }

// IsHead reports whether the value of a record with RoleHead is a head that this release can read.
func IsHead(value []byte) bool { return parseHead(value).kind != KindForeign }

// IsStage reports whether the value of a record with RoleStage is that of a stage.
func IsStage(value []byte) bool { return bytes.HasSuffix(value, []byte(stageSuffix)) }

// IsExact reports whether a record with RoleExact, given its value and the expiry in its header,
// holds the milliseconds of that expiry.
func IsExact(value []byte, expire uint32) bool {
	return expire != 0 && secondOf(decodeMillis(value)) == expire
}
