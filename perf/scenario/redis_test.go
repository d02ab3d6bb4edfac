package scenario

import (
	"io"
	"strings"
	"testing"
)

func TestRedisScenarioSaysWhatIsMissing(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	if err := run(t.Context(), []string{"--redis"}, io.Discard, io.Discard); err == nil || !strings.Contains(err.Error(), "package redis-server") {
		t.Errorf("without Redis: %v", err)
	}
}
