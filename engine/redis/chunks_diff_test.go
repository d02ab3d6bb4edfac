package redis

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

func fillStringTemplate(template string, r *rand.Rand, size int) string {
	words := strings.Fields(template)
	for i, w := range words {
		switch w {
		case "O":
			words[i] = fmt.Sprint(r.IntN(size))
		case "B":
			words[i] = fmt.Sprint(r.IntN(8 * (1 + r.IntN(size))))
		case "P":
			words[i] = fmt.Sprint(r.IntN(2*size) - size/2)
		case "D":
			var data string
			for range r.IntN(4) {
				data += strings.Repeat([]string{"\x00", "\xff", "\xff", "a", "\x10"}[r.IntN(5)], r.IntN(size/4))
			}
			words[i] = quoted(data)
		}
	}
	return fill(strings.Join(words, " "), r)
}
