package resp

import (
	"math/rand/v2"
	"strconv"
	"testing"
)

func TestShortNumbersAreConvertedAsByTheLibrary(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 100_000 {
		text := make([]byte, r.IntN(maxExactDigits+3))
		for i := range text {
			text[i] = "00123456789901234567899.-"[r.IntN(25)]
		}
		want, err := strconv.ParseFloat(string(text), 64)
		got, ok := ParseFloat(text)
		if ok != (err == nil) || ok && got != want {
			t.Fatalf("%q: %v, %v; want %v, %v", text, got, ok, want, err)
		}
		if formatted := string(AppendFloat(nil, got)); want == float64(int64(want)) && ok && formatted != strconv.FormatFloat(want, 'f', -1, 64) {
			t.Fatalf("%v is formatted as %s", want, formatted)
		}
	}
}
