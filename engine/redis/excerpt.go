package redis

import (
	"bytes"
	"fmt"
	"strconv"

	"pegasus/engine/redis/keystore"
)

// The slow log shows the beginning of a request, within the limits that Redis has.
const (
	// ExcerptBytes is how much of a request's commands Excerpt reads.
	ExcerptBytes = 1 << 10

	excerptWords     = 32
	excerptWordBytes = 128
)

// Excerpt returns the first words of a request's commands, which may be cut off anywhere. It names
// internal commands after their cause, and returns nil for those that no client has caused.
func Excerpt(commands []byte, transaction bool) (words []string) {
	if transaction {
		words = []string{"multi"}
	}
	for rest := commands[:min(len(commands), ExcerptBytes)]; len(rest) > 0 && len(words) < excerptWords; {
		var next []string
		next, rest = cutExcerpt(rest)
		words = append(words, asClientSent(next)...)
	}
	if len(words) > excerptWords {
		words = append(words[:excerptWords-1], "... (more arguments)")
	}
	return words
}

// cutExcerpt returns the words of the first command, and the rest.
func cutExcerpt(text []byte) (words []string, rest []byte) {
	count, rest, ok := cutLength(text, '*')
	for ; ok && len(words) < count; rest = rest[min(len(rest), len("\r\n")):] {
		var size int
		if size, rest, ok = cutLength(rest, '$'); !ok {
			return append(words, MoreArguments(count-len(words))), nil
		}
		word := rest[:min(size, len(rest))]
		words, rest = append(words, Abbreviate(word[:min(len(word), excerptWordBytes)], size)), rest[len(word):]
	}
	return words, rest
}

// cutLength parses the header of an array or a string. rest is nil unless ok is set.
func cutLength(text []byte, kind byte) (n int, rest []byte, ok bool) {
	line, rest, whole := bytes.Cut(text, []byte("\r\n"))
	if !whole || len(line) == 0 || line[0] != kind {
		return 0, nil, false
	}
	if n, err := strconv.Atoi(string(line[1:])); err == nil && n >= 0 {
		return n, rest, true
	}
	return 0, nil, false
}

// Abbreviate returns the beginning of a word of a size, with a note of the bytes that are left out.
func Abbreviate(beginning []byte, size int) string {
	if len(beginning) == size {
		return string(beginning)
	}
	return fmt.Sprintf("%s... (%d more bytes)", beginning, size-len(beginning))
}

// MoreArguments returns the word that stands for arguments that are left out.
func MoreArguments(n int) string { return fmt.Sprintf("... (%d more arguments)", n) }

func asClientSent(words []string) []string {
	switch {
	case len(words) == 0, words[0] == Reap, words[0] == FilterStep, words[0] == Watched, words[0] == NotifyFlags:
		return nil
	case words[0] == FirstOf:
		return words[1:]
	case words[0] == Wipe:
		return []string{"flushdb"}
	case words[0] == keystore.KeyCount:
		return []string{"dbsize"}
	case words[0] == keystore.KeyEstimate:
		return []string{"info", "keyspace"}
	case words[0] != keystore.KeyScan && words[0] != KeyScanAt && words[0] != KeyScanResume:
		return words
	case len(words) > 3 && words[3] != "":
		return []string{"scan", "match", words[3]}
	}
	return []string{"scan"}
}
