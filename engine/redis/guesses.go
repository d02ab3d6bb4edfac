package redis

import (
	"hash/maphash"
	"strings"
)

// A request across hash tags may run over guessed records, only to learn which ones it needs; see
// package crosstag. A script would often stop at the first null reply, as when it adds up values.
// So a command that has read a guess replies as the latest similar command has.

// The limits of replySamples.
const (
	maxSamples     = 128
	maxSampleBytes = 16 << 10
)

// replySamples has the latest true reply for some shapes of commands.
type replySamples map[uint64][]byte

var shapeSeed = maphash.MakeSeed()

// shapesOf returns two hashes of a command: with the letters of its key that are unlikely to be
// part of an ID, and without its key.
func shapesOf(words [][]byte) (shapes [2]uint64) {
	var h maphash.Hash
	h.SetSeed(shapeSeed)
	h.Write(words[0])
	for _, word := range words[2:min(len(words), 6)] {
		h.Write(word[:min(len(word), 64)])
	}
	shapes[1] = h.Sum64()
	for _, letter := range words[1][:min(len(words[1]), 128)] {
		if strings.IndexByte("0123456789abcdef", letter) < 0 {
			h.WriteByte(letter)
		}
	}
	shapes[0] = h.Sum64()
	return shapes
}

// sampleReply keeps the reply to a command of a script, or replaces it if it rests on a guess.
func (h *scriptHost) sampleReply(words [][]byte, isGuess bool) {
	reply := &h.w.Out.B
	if len(words) < 2 || len(*reply) > maxSampleBytes {
		return
	}
	if h.samples == nil {
		h.samples = replySamples{}
	}
	for _, shape := range shapesOf(words) {
		sample, known := h.samples[shape]
		switch {
		case isGuess && known:
			*reply = append((*reply)[:0], sample...)
			return
		case isGuess:
		case !known && len(h.samples) == maxSamples:
			clear(h.samples)
		default:
			h.samples[shape] = append(sample[:0], *reply...)
		}
	}
}
