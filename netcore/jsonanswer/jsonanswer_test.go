package jsonanswer

import (
	"bytes"
	"encoding/json"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

type embedded struct{ Count int64 }

// sample has the kinds of fields that answers use.
type sample struct {
	embedded
	Text    string            `json:"text,omitempty"`
	Ratio   float64           `json:"ratio"`
	Raw     []byte            `json:"raw"`
	At      time.Time         `json:"at,omitzero"`
	Table   proto.TableUUID   `json:"table,omitzero"`
	ByName  map[string]any    `json:"by_name"`
	ByIndex map[int32]*string `json:"by_index,omitempty"`
	Hidden  string            `json:"-"`
}

// fragments are the pieces of text that encoders treat differently, and their neighbours.
var fragments = []string{
	"a", "é", "\b", "\f", "\n", "\x00", "\x7f", `\`, `"`, "u0008", "u000c", "<", ">", "&", "/",
	"\u2028", "\u2029", "\ufffd", "\xff", "\xe2\x80", "\xed\xa0\x80", "😀", strings.Repeat("x", 40),
}

func randomText(rng *rand.Rand) (text string) {
	for range rng.IntN(6) {
		text += fragments[rng.IntN(len(fragments))]
	}
	return text
}

func randomSample(rng *rand.Rand) sample {
	text := randomText(rng)
	s := sample{Text: randomText(rng), Ratio: rng.NormFloat64() * math.Pow10(rng.IntN(60)-30), Hidden: text}
	if rng.IntN(4) > 0 {
		s.Count, s.Raw, s.At = rng.Int64(), []byte(text), time.Unix(rng.Int64N(1<<32), rng.Int64N(1e9))
		s.ByName = map[string]any{randomText(rng): []string{}, randomText(rng): text, randomText(rng): float32(s.Ratio)}
		s.ByIndex = map[int32]*string{rng.Int32N(200) - 100: &text, rng.Int32N(200): nil}
	}
	return s
}

func TestBytesAreThoseOfEncodingJSON(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for range 5000 {
		s := randomSample(rng)
		expect := func(escapeHTML bool, indent string) func([]byte, error) {
			var want bytes.Buffer
			e := json.NewEncoder(&want)
			e.SetEscapeHTML(escapeHTML)
			e.SetIndent("", indent)
			wantErr := e.Encode(s)
			return func(got []byte, err error) {
				if err != nil || wantErr != nil || string(got)+"\n" != want.String() {
					t.Fatalf("got  %s (%v)\nwant %s (%v)", got, err, &want, wantErr)
				}
			}
		}
		expect(true, "")(Marshal(s))
		expect(true, "    ")(MarshalIndent(s, "    "))
		expect(false, "  ")(MarshalForTerminal(s, "  "))
	}
}

func TestValuesWithoutJSONAreErrors(t *testing.T) {
	for _, v := range []any{math.NaN(), make(chan int), time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)} {
		if text, err := Marshal(v); err == nil {
			t.Errorf("%v is encoded as %s", v, text)
		}
	}
}
