package varint

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"testing"
)

func TestNumbersOfEveryLengthRoundTrip(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for i := range 6400 {
		unsigned, signed := rng.Uint64()>>(i%64), int64(rng.Uint64())>>(i%64)
		padding := bytes.Repeat([]byte{byte(i)}, i%10) // selects the path with or without a loop
		d := Decoder{Rest: append(Append(binary.AppendVarint(nil, signed), unsigned), padding...)}
		if s, u := d.Int(), d.Uint(); s != signed || u != unsigned || len(d.Rest) != len(padding) {
			t.Fatalf("read %d and %#x as %d and %#x, leaving %d of %d bytes", signed, unsigned, s, u, len(d.Rest), len(padding))
		}
	}
}

func TestEveryTruncationFails(t *testing.T) {
	whole := AppendBytes(AppendBytes(Append([]byte{7}, 1<<40, 300), []byte("key")), nil)
	for n := range len(whole) + 1 {
		d := Decoder{Rest: whole[:n]}
		kind, number, count, key, empty := d.Byte(), d.Uint(), d.UpTo(300), d.Bytes(), d.Bytes()
		if d.Failed != (n < len(whole)) || d.Failed != (empty == nil) || d.More() {
			t.Errorf("%d of %d bytes: %+v, last field %#v", n, len(whole), d, empty)
		}
		if !d.Failed && (kind != 7 || number != 1<<40 || count != 300 || string(key) != "key" || cap(key) != 3) {
			t.Errorf("read %d, %d, %d and %q with capacity %d", kind, number, count, key, cap(key))
		}
	}
}

func TestNumbersOutOfRangeFail(t *testing.T) {
	for _, input := range [][]byte{Append(nil, 301, 1), append(bytes.Repeat([]byte{0xff}, 10), 1, 1)} {
		d := Decoder{Rest: input}
		if first, second := d.UpTo(300), d.Uint(); !d.Failed || first != 0 || second != 0 {
			t.Errorf("%x: read %d and %d, %+v", input, first, second, d)
		}
	}
}
