package redis

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// expand returns the commands of a template with a width n. A part in brackets is repeated n times
// with # counting, N is n, @ is a hash tag, and ; separates the commands of a transaction.
func expand(template string, n int) (commands [][][]byte) {
	var text []byte
	for rest := strings.NewReplacer("N", strconv.Itoa(n), "@", "{t}").Replace(template); rest != ""; {
		var plain, repeated string
		plain, rest, _ = strings.Cut(rest, "[")
		repeated, rest, _ = strings.Cut(rest, "]")
		text = append(text, plain...)
		for i := 0; i < n && repeated != ""; i++ {
			text = append(append(text, strings.ReplaceAll(repeated, "#", strconv.Itoa(i+1))...), ' ')
		}
	}
	for command := range bytes.SplitSeq(text, []byte(";")) {
		if words := bytes.Fields(command); len(words) > 0 {
			commands = append(commands, words)
		}
	}
	return commands
}

// widen builds the request for a template.
func widen(template string, n int) *proto.RedisRequest {
	req := &proto.RedisRequest{HashKey: []byte("t"), Together: strings.Contains(template, ";")}
	for _, words := range expand(template, n) {
		req.Commands = resp.AppendCommand(req.Commands, words...)
	}
	return req
}

// wideBench has a key of n elements for every sample.
func wideBench(t testing.TB, n int) *bench {
	b := newClockedBench(t)
	for _, f := range fixtures {
		if f.variant == "" && f.key != wholeTable {
			b.fill(f, shape{n: n})
		}
	}
	b.run(widen("set @str "+strings.Repeat("x", n), n)) // in one record at every width
	return b
}

// wideSamples returns the samples that have a width or read a whole key. RESTORE is left out,
// because it charges its budget in advance.
func wideSamples() []costSample {
	return slices.DeleteFunc(parseSamples(), func(s costSample) bool {
		first := s.commands[0]
		return !strings.ContainsAny(s.text, "N[") && first.Cost < LinearRead || first.Route == ToTable || first.Name == "restore"
	})
}

// wideRequest returns a sample with the width n, for the keys of wideBench.
func (b *bench) wideRequest(s costSample, n int) *proto.RedisRequest {
	template := strings.ReplaceAll(strings.TrimPrefix(s.prepare+";"+s.counted, ";"), anyKey, "@z")
	return b.sampleRequest(shape{n: n}.place(template, 0), n)
}

// evaluateOnly evaluates a request that must succeed, and stores nothing.
func (b *bench) evaluateOnly(req *proto.RedisRequest) {
	b.t.Helper()
	b.work.Evaluate(req)
	if b.work.Err != nil || bytes.HasPrefix(b.work.Out.B, []byte("-")) {
		b.t.Fatalf("%.60q: %.100q, %v", req.Commands, b.work.Out.B, b.work.Err)
	}
}

// Work is counted as units of the budget, which cover every record access, and as allocated bytes.
// Quadratic growth would multiply either by 100.
func TestCostIsLinear(t *testing.T) {
	const n = 200
	benches := map[int]*bench{n: wideBench(t, n), 10 * n: wideBench(t, 10*n)}
	for _, s := range wideSamples() {
		measure := func(width int) (units int, allocated uint64) {
			b := benches[width]
			req := b.wideRequest(s, width)
			b.work = Work{Tx: keystore.Tx{Stored: keystore.Stored{Store: b.store, Tier: engine.TierAll}, Env: &b.env}}
			b.work.UseSeed(1)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			b.evaluateOnly(req)
			runtime.ReadMemStats(&after)
			return b.work.Spent, after.TotalAlloc - before.TotalAlloc
		}
		units, allocated := measure(n)
		wideUnits, wideAllocated := measure(10 * n)
		if wideUnits > 20*units || wideAllocated > 30*allocated+1<<20 {
			t.Errorf("%s: %d units and %d bytes, ten times as wide %d and %d", s.text, units, allocated, wideUnits, wideAllocated)
		}

		// The budget is charged for a batch of rows at a time.
		w, req := &benches[10*n].work, benches[10*n].wideRequest(s, 10*n)
		w.Tier, w.Budget = engine.TierCache, 100
		w.Evaluate(req)
		if w.Blocked != (wideUnits > w.Budget) || w.Spent > w.Budget+2*wantMaxRows {
			t.Errorf("%s: on the loop it spends %d of %d units; blocked: %v", s.text, w.Spent, wideUnits, w.Blocked)
		}
	}
}

// Requests whose cost is a product of two lengths are refused before they use that much memory.
func TestProductsAreBounded(t *testing.T) {
	b := newBench(t)
	b.do("setrange {t}big 8000000 x")
	key := "{t}" + strings.Repeat("k", 60_000)
	for template, want := range map[string]string{
		"mget [@big]":             "ERR " + keystore.ErrReplyTooLarge.Error(),
		"[get @big;]":             "ERR " + keystore.ErrReplyTooLarge.Error(),
		"sadd " + key + " [e#]":   TooLarge,
		"get " + key + key + " ;": "ERR the key is longer than 65534 bytes",
	} {
		if got := b.run(widen(template, 5000)); !strings.HasSuffix(got, "-"+want+"\r\n") || !b.work.Idle() {
			t.Errorf("%.20s: %.100q, want %s", template, got, want)
		}
	}
}

// BenchmarkWideCommands reports the time per element, which must not grow with the width.
func BenchmarkWideCommands(b *testing.B) {
	for _, n := range []int{6_000, 60_000} {
		keys := wideBench(b, n)
		for _, s := range wideSamples() {
			b.Run(fmt.Sprintf("%s/%d", s.text, n), func(b *testing.B) {
				req := keys.wideRequest(s, n)
				for keys.t = b; b.Loop(); {
					keys.evaluateOnly(req)
				}
				b.ReportMetric(float64(b.Elapsed())/float64(b.N*n), "ns/element")
			})
		}
	}
}
