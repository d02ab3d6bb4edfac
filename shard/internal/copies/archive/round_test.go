package archive

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
)

// Archives at a provider that does not respond keep those at others waiting for a moment only.
func TestSilentProvider(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "A")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "B")
	over := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-r.Context().Done():
		case <-over:
		}
	}))
	defer server.Close()
	defer close(over)
	all, err := objstore.OpenAll(objstore.Rates{}, map[string]objstore.Settings{
		"near": {Type: objstore.TypeLocal, Root: t.TempDir()},
		"far":  {Type: objstore.TypeS3, S3: objstore.S3{Endpoint: server.URL, Region: "r", Bucket: "b-1", Login: objstore.Login{From: objstore.LoginEnvironment}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	o := &objstore.Backups{Providers: all, Root: "r", ArchiveEvery: time.Second}
	var parts []Part
	for i, provider := range []string{"far", "near"} {
		parts = append(parts, Part{Position: &Position{}, GPID: proto.GPID{App: 1, Part: int32(i)}, Provider: provider, Committed: 5, Inherited: 5, Now: 5000})
	}
	round := Begin(fakeLog{1}, o, parts)
	round.Run(t.Context()) // a connection alone would have it wait for minutes
	archived := 0
	if more := round.End(fakeLog{1}, func(proto.GPID, proto.Decree) { archived++ }); !more || archived != 1 || parts[1].chain.IsZero() {
		t.Errorf("%d archives go on: %+v", archived, parts[1].Position)
	}
	if why := parts[0].LastError(); !strings.Contains(why, "provider far cannot be reached: no response") {
		t.Errorf("trouble: %q", why)
	}
}
