package proto

import (
	"bytes"
	"testing"
)

func TestAppendKeyValueIsAppend(t *testing.T) {
	sizes := []int{0, 1, 255, 256, 70_000}
	for _, keySize := range sizes {
		for _, valueSize := range sizes {
			key, value := bytes.Repeat([]byte{'k'}, keySize), bytes.Repeat([]byte{0xff}, valueSize)
			want := KeyValue{Key: key, Value: value}.Append([]byte("before"))
			used := bytes.Repeat([]byte{0xaa}, len(want)) // with no byte to spare
			for _, dst := range [][]byte{nil, used[:0]} {
				if got := AppendKeyValue(append(dst, "before"...), key, value); !bytes.Equal(got, want) {
					t.Errorf("a key of %d bytes and a value of %d are encoded otherwise", keySize, valueSize)
				}
			}
		}
	}
}
