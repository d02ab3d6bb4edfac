package conf

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// Every server of the Compose file loads its configuration and advertises a published port.
func TestComposeConfiguration(t *testing.T) {
	text, err := os.ReadFile("compose.yaml")
	if err != nil {
		t.Fatal(err)
	}
	files := regexp.MustCompile(`content: \|\n((?:(?:      .*)?\n)+)`).FindAllStringSubmatch(strings.ReplaceAll(string(text), "$$", "$"), -1)
	if len(files) != 2 {
		t.Fatalf("%d configuration files, want 2", len(files))
	}
	var ports [3][]int
	for _, node := range []string{"1", "2", "3"} {
		t.Setenv("NODE", node)
		meta, err := LoadMeta(write(t, files[0][1]))
		if err != nil {
			t.Fatal(err)
		}
		replica, err := LoadReplica(write(t, files[1][1]))
		if err != nil {
			t.Fatal(err)
		}
		for i, address := range []string{meta.Node.Advertise, replica.Node.Advertise, replica.Redis.Listen} {
			ports[i] = append(ports[i], portOf(address))
		}
	}
	for _, p := range ports {
		if published := fmt.Sprintf("127.0.0.1:%[1]d-%[2]d:%[1]d-%[2]d\n", p[0], p[2]); !strings.Contains(string(text), published) {
			t.Errorf("ports %v are not published", p)
		}
	}
}

func TestComposeHealthCheckFollowsReadiness(t *testing.T) {
	text, err := os.ReadFile("compose.yaml")
	if err != nil {
		t.Fatal(err)
	}
	script := regexp.MustCompile(`- bash\n +- -c\n +- (.*)\n`).FindStringSubmatch(string(text))
	if script == nil {
		t.Fatal("no health check")
	}
	for status, healthy := range map[int]bool{http.StatusOK: true, http.StatusServiceUnavailable: false} {
		mux := http.NewServeMux()
		mux.HandleFunc("GET /ready", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
		server := httptest.NewServer(mux)
		defer server.Close()
		before, after, found := strings.Cut(script[1], "3480$$NODE")
		if !found {
			t.Fatalf("the check does not use the server's port: %s", script[1])
		}
		out, err := exec.Command("bash", "-c", fmt.Sprint(before, portOf(server.Listener.Addr().String()), after)).CombinedOutput()
		if (err == nil) != healthy {
			t.Errorf("status %d: %v: %s", status, err, out)
		}
	}
}
