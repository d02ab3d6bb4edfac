package perf

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// documents returns size bytes of customer profiles in JSON. They mix fixed field names, words of a
// small vocabulary and random numbers, so that they compress as application data does.
func documents(r *rand.Rand, size int) []byte {
	const letters = "etaoinshrdlucmfwyp"
	vocabulary := make([]string, 2000)
	for i := range vocabulary {
		word := make([]byte, 3+r.IntN(7))
		for j := range word {
			word[j] = letters[r.IntN(len(letters))]
		}
		vocabulary[i] = string(word)
	}
	oneOf := func(list ...string) string { return list[r.IntN(len(list))] }
	var out []byte
	for id := 0; len(out) < size; id++ {
		var w [14]string
		for i := range w {
			w[i] = oneOf(vocabulary...)
		}
		out = fmt.Appendf(out, `{"id": %d, "name": "%s %s", "email": "%[2]s@example.com", `, id, w[0], w[1])
		out = fmt.Appendf(out, `"session": "%016x%016x", "created_at": %d, `, r.Uint64(), r.Uint64(), 1_700_000_000+r.IntN(1<<26))
		out = fmt.Appendf(out, `"bio": %q, "tags": [%q, %q, %q], `, strings.Join(w[2:10], " "), w[10], w[11], w[12])
		out = fmt.Appendf(out, `"address": {"city": %q, "postal_code": %d, "country": %q}, `, w[13], r.IntN(1<<16), oneOf("DE", "US", "CN", "BR"))
		out = fmt.Appendf(out, `"settings": {"newsletter": %t, "theme": %q, "language": "en-US"}, "orders": [`, id%3 == 0, oneOf("dark", "light"))
		for _, after := range []string{", ", ", ", ", ", ", ", ", ", "]}\n"} {
			out = fmt.Appendf(out, `{"order_id": %d, "status": %q, "currency": "EUR", "amount": %d}%s`,
				r.IntN(1<<24), oneOf("paid", "shipped", "returned"), r.IntN(1<<13), after)
		}
	}
	return out[:size]
}
