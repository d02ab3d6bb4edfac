package scrub_test

import (
	"fmt"
	"math/rand/v2"
)

// records is the size of the test tables: about 20 blocks.
const records = 500

func key(i int) []byte { return fmt.Appendf(nil, "k%03d", i) }

// value does not compress.
func value(i int) []byte {
	v := make([]byte, 150)
	rand.NewChaCha8([32]byte{byte(i), byte(i >> 8), byte(i >> 16)}).Read(v)
	return v
}
