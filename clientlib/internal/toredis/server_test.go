package toredis

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/clientlib/internal/redisconn"
	"pegasus/netcore/resp"
)

func TestServerIsRefusedOrGetsItsFormat(t *testing.T) {
	for info, want := range map[string]string{
		"redis_version:6.2.14": "9 false", "redis_version:7.0.15": "10 false", "redis_version:8.6.1": "12 false", "redis_version:9.0.0": "14 false",
		"redis_version:7.2.4\nvalkey_version:9.0.1": "11 false", "redis_version:7.2.4\nvalkey_version:9.1.0": "11 true",
		"redis_version:4.0.9": "Redis 5 or later", "": "Redis 5 or later", "redis_version:8.0.0\ncluster_enabled:1": "Redis Cluster",
		"redis_version:8.0.0\nrole:slave": "name the master", "redis_version:8.0.0\nredis_mode:sentinel": "name the master",
	} {
		e, err := encoderFor(redisconn.ParseInfo(resp.Reply{Text: []byte(info)}))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(e.Newest, e.Valkey91)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", info, got, want)
		}
	}
}
