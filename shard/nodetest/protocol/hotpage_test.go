package protocol

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/admin"
	"pegasus/shard/nodetest"
	"pegasus/shard/nodetest/fixture"
)

// A detection is begun, watched and ended by pages; pages of strangers are refused.
func TestHotkeyPage(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 2)
	c.Table(1, 1, nil)
	post := func(action, origin string) (status int, s admin.HotkeyState) {
		t.Helper()
		req, err := http.NewRequest("POST", "http://"+c.Opts.Listen+"/hotkey?app_id=1&partition=0&type=read&action="+action, nil)
		if err != nil {
			t.Fatal(err)
		}
		if origin != "" {
			req.Header.Set("Origin", origin)
		}
		client := http.Client{Timeout: testenv.Timeout}
		r, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		b, err := io.ReadAll(r.Body)
		if err != nil {
			t.Fatal(err)
		}
		if r.StatusCode == 200 {
			if err := json.Unmarshal(b, &s); err != nil {
				t.Fatalf("%s: %v", b, err)
			}
		}
		return r.StatusCode, s
	}
	look := func() (s admin.HotkeyState) {
		t.Helper()
		if status, body := c.Page("/hotkey?app_id=1&partition=0&type=read"); status != 200 || json.Unmarshal([]byte(body), &s) != nil {
			t.Fatalf("%d %s", status, body)
		}
		return s
	}
	if status, _ := post("start", "http://evil.example"); status != 403 || look().State != "stopped" {
		t.Errorf("a stranger's page: %d, %+v", status, look())
	}
	if status, _ := post("begin", ""); status != 400 {
		t.Errorf("an unknown action: %d", status)
	}
	if status, s := post("start", "http://"+c.Opts.Metas[0]); status != 200 || s.State != "running" || s.GPID != "1.0" || s.Type != "read" {
		t.Errorf("a meta's page: %d, %+v", status, s)
	}
	cl := c.Dial()
	testenv.Eventually(t, "the key is found", func() bool {
		for i := range 400 {
			k := "hot\n"
			if i%2 == 0 {
				k = fmt.Sprint("k", i)
			}
			_, h := fixture.PartOf(1, 1, k)
			cl.Add(proto.CodeGet, fixture.Part0, h, fixture.KeyArgs(k, ""))
		}
		cl.Flush()
		for range 400 {
			cl.Recv()
		}
		return look().State == "found"
	})
	if s := look(); s.HashKey != `hot\n` {
		t.Errorf("found %+v", s)
	}
	if status, s := post("stop", ""); status != 200 || s.State != "stopped" || s.HashKey != "" {
		t.Errorf("at the end: %d, %+v", status, s)
	}
}
