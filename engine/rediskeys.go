package engine

import (
	"bytes"
	"encoding/binary"
)

// A Redis collection consists of several records, which a compaction must not change one by one.
// Package keystore defines them. This file has the little that a store needs to recognize them, and
// shim_filter.cc of package rocks repeats it. Native applications may use the same sort keys, so
// values are checked too.
const (
	redisHead       = "\x00h"
	redisStage      = "\x00d"
	redisGeneration = "\x00g"
	redisTagged     = "\x00{"
	redisScript     = "\x00L"
	redisDue        = "\x00redis:due"

	// RedisStageSuffix ends the value of the record that announces a staged key.
	RedisStageSuffix = "stage"
)

// cutRedisKey splits a raw key after the part that names its Redis key.
func cutRedisKey(key []byte) (prefix, rest []byte) {
	_, rest, _ = SplitKey(key)
	if tagged, ok := bytes.CutPrefix(rest, []byte(redisTagged)); ok {
		if _, after, ok := SplitKey(tagged); ok {
			rest = after
		}
	}
	return key[:len(key)-len(rest)], rest
}

// MayAnchorRedisKey is the part of AnchorsRedisKey that needs no value. It is inlined.
func MayAnchorRedisKey(key []byte) bool {
	n := len(key)
	return n > 4 && key[n-2] == 0 && (key[n-1] == redisHead[1] || key[n-1] == redisStage[1])
}

// AnchorsRedisKey reports whether a record, given by its raw key and user data, is the head of a
// Redis collection or announces a staged key.
func AnchorsRedisKey(key, user []byte) bool {
	if !MayAnchorRedisKey(key) {
		return false
	}
	switch _, rest := cutRedisKey(key); string(rest) {
	case redisHead:
		return isRedisHead(user)
	case redisStage:
		return bytes.HasSuffix(user, []byte(RedisStageSuffix))
	}
	return false
}

func isRedisHead(user []byte) bool {
	if len(user) >= 2 && user[0] == 2 { // extended: a type, then attributes of tag, length and value
		rest := user[2:]
		for len(rest) > 0 {
			size, n := binary.Uvarint(rest[1:])
			if n <= 0 || size > uint64(len(rest)-1-n) {
				return false
			}
			rest = rest[1+n+int(size):]
		}
		return user[1] <= 6
	}
	word, numbers, _ := bytes.Cut(user, []byte(" "))
	switch string(word) {
	case "set", "zset", "list":
		return len(numbers) > 0 && len(bytes.Trim(numbers, "-0123456789 ")) == 0
	}
	return string(user) == "hash"
}

// IsRedisUpkeep reports whether a raw key is that of a script or of an entry in the due index.
func IsRedisUpkeep(key []byte) bool {
	const dueLen, shaLen = len(redisDue) + 16, 40
	hash, sort, _ := SplitKey(key)
	if sha, ok := bytes.CutPrefix(sort, []byte(redisScript)); ok && len(sha) == shaLen {
		return len(bytes.Trim(sha, "0123456789abcdef")) == 0
	}
	return len(hash) == dueLen && bytes.HasPrefix(hash, []byte(redisDue))
}

// IsRedisString reports whether a raw key is the one record of a Redis string.
func IsRedisString(key []byte) bool {
	_, rest := cutRedisKey(key)
	return len(rest) == 0
}

// Sparing returns the options by which Filter treats a record. The default TTL and the rules do not
// apply to scripts, due entries and the records of Redis collections. find returns the user data of
// another record, expired or not; it is nil for a store without Redis collections.
func (o TableOptions) Sparing(key []byte, expired bool, find func(key []byte) []byte) TableOptions {
	// The head of an expired element may be gone already, and a rule must not revive the element.
	if IsRedisUpkeep(key) || find != nil && (expired || inRedisCollection(key, find)) {
		o.DefaultTTL, o.Rules = 0, nil
	}
	return o
}

func inRedisCollection(key []byte, find func(key []byte) []byte) bool {
	prefix, rest := cutRedisKey(key)
	anchored := func(mark string) bool {
		anchor := append(bytes.Clone(prefix), mark...)
		return AnchorsRedisKey(anchor, find(anchor))
	}
	staged := string(rest) == redisStage || bytes.HasPrefix(rest, []byte(redisGeneration))
	return len(rest) > 0 && (anchored(redisHead) || staged && anchored(redisStage))
}
