package shard

import (
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"pegasus/shard/internal/observability/slowlog"
)

func TestLogOfAnEncryptingServerHasNoKeys(t *testing.T) {
	t.Parallel()
	for _, encrypt := range []bool{false, true} {
		core, lines := observer.New(zap.WarnLevel)
		c := newCluster(t, 1, func(o *Options) { o.Encrypt, o.Logger = encrypt, zap.New(core) })
		c.Node.slow.Add(&slowlog.Entry{At: time.Now(), HashKey: []byte("confidential"), SortKey: []byte("confidential")})
		line := lines.FilterMessage("slow request").All()[0].ContextMap()["what"].(string)
		if entries, _ := c.Node.slow.Newest(1); strings.Contains(line, "confidential") == encrypt || entries[0].HashKey == nil {
			t.Errorf("encryption %v: logged %q, kept %+v", encrypt, line, entries[0])
		}
	}
}
