package diagnose

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

func get(t *testing.T, args string, succeeds bool) string {
	t.Helper()
	content, ok := strings.CutPrefix(Answer(strings.Fields(args), nil), OK)
	if ok != succeeds {
		t.Fatalf("%s: %s", args, content)
	}
	return content
}

func TestLogIsRedactedAndBounded(t *testing.T) {
	encoder := zapcore.NewJSONEncoder(zap.NewProductionEncoderConfig())
	l := Record(zap.New(zapcore.NewCore(encoder, zapcore.AddSync(io.Discard), zap.DebugLevel))).With(zap.String("gpid", "1.7"))
	l.Debug("SECRET")
	l.Error(`cannot read "SECRET"`, zap.Error(fmt.Errorf("key %q: bad block", "SECRET")), zap.Int("decree", 42),
		zap.String("unlisted", "SECRET"), zap.ByteString("body", []byte("SECRET")), zap.Any("keys", []string{"SECRET"}),
		zap.String("from", "s3://me:SECRET@bucket/x"), zap.String("reason", `"`+strings.Repeat("SECRET", maxText)+`"`))
	for range 2 * linesPerLevel {
		l.Warn("slow request")
	}
	log := get(t, "log", true)
	if strings.Contains(log, "SECRET") {
		t.Errorf("the log leaks: %.3000s", log)
	}
	for _, want := range []string{`"gpid":"1.7"`, `"decree":42`, "bad block", "@bucket/x"} {
		if first, _, _ := strings.Cut(log, "\n"); !strings.Contains(first, want) {
			t.Errorf("%s is missing from %s", want, first)
		}
	}
	if n := strings.Count(log, "slow request"); n != linesPerLevel {
		t.Errorf("%d warnings are kept, want %d", n, linesPerLevel)
	}
}

func TestProfiles(t *testing.T) {
	if stacks := get(t, "goroutines", true); !strings.Contains(stacks, "TestProfiles") || strings.Contains(stacks, "(0x") {
		t.Errorf("want stacks without arguments:\n%s", stacks)
	}
	get(t, "cpu-start 1h", false)
	get(t, "core", false)
	get(t, "cpu-start 1m", true)
	get(t, "cpu-start 1m", false)
	for _, query := range []string{"cpu", "heap"} {
		if gzipMagic := []byte{0x1f, 0x8b}; !bytes.HasPrefix([]byte(get(t, query, true)), gzipMagic) {
			t.Errorf("%s is not in the format of pprof", query)
		}
	}
}
