package support

import (
	"strings"
	"testing"

	"pegasus/clientlib/admin"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

func TestRedaction(t *testing.T) {
	health, _ := withoutKeys(&admin.Health{Problems: []proto.Problem{
		problem.DataLost.New("1.2", "from SECRET to SECRET"), problem.Corruption.New("1.3", `bad block at "SECRET" of KEPT`),
	}}, nil)
	state, err := redactedJSON(map[string]any{
		"health": health, "mismatch": map[string]any{"Keys": []any{map[string]string{"hash": "SECRET"}}},
		"envs": map[string]string{"user_specified_compaction": `{"ops":[{"params":"{\"pattern\":\"SECRET\"}"}]}`, "name": "KEPT"},
		"id":   int64(1<<62 + 1),
	})
	if err != nil {
		t.Fatal(err)
	}
	config, err := redactedConfig(`
		s3.endpoint = "https://me:SECRET@KEPT/?sig=SECRET"
		s3.secret_key = "SECRET"
		security.keys = ["/etc/KEPT"]`)
	if err != nil {
		t.Fatal(err)
	}
	text := string(state) + string(config)
	if strings.Contains(text, "SECRET") || strings.Count(text, "KEPT") != 4 || !strings.Contains(text, "4611686018427387905") {
		t.Errorf("want no SECRET, four KEPT and the exact number:\n%s", text)
	}
}
