package security

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/testenv"
)

// auditedWorld is a cluster that allows logins, with the administrator root and one audit log.
type auditedWorld struct {
	*fixture.World
	t       *testing.T
	logFile string
}

const rootPassword = "password-of-root"

func newAuditedWorld(t *testing.T, moreSettings string) *auditedWorld {
	w := &auditedWorld{t: t, logFile: filepath.Join(t.TempDir(), "audit.log")}
	section := fmt.Sprintf("[login]\nmode = \"allowed\"\nadministrators = [\"root\"]\ncluster_secret = %q\naudit_log = %q\n%s\n",
		w.secretFile("the secret of this cluster"), w.logFile, moreSettings)
	w.World = fixture.Start(t, onebox.Options{
		Metas: 1, Replicas: 1, Redis: true, MetaExtra: section, ReplicaExtra: section,
		Tables: []onebox.Table{{Name: "temp", Partitions: 2, Replicas: 1}},
	})
	w.shell(0, "user add root --new-password-file "+w.secretFile(rootPassword))
	return w
}

func (w *auditedWorld) secretFile(text string) string {
	path := filepath.Join(w.t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		w.t.Fatal(err)
	}
	return path
}

func (w *auditedWorld) shell(want int, line string) string {
	w.t.Helper()
	out, code := w.Exec(w.t, strings.Fields(line), "")
	if code != want {
		w.t.Fatalf("%s: exit %d, want %d\n%s", line, code, want, out)
	}
	return out
}

// get waits until a request is answered with a status.
func (w *auditedWorld) get(want int, user, password, url string, header ...string) {
	w.t.Helper()
	testenv.Succeeds(w.t, "GET "+url, func() error {
		req, err := http.NewRequestWithContext(w.t.Context(), "GET", "http://"+url, nil)
		if err != nil {
			return err
		}
		req.Close = true
		req.SetBasicAuth(user, password)
		if len(header) > 0 {
			req.Header.Set(header[0], header[1])
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != want {
			return fmt.Errorf("status %d, want %d", resp.StatusCode, want)
		}
		return nil
	})
}

// logged waits for records that begin with "who|action|target|outcome|claimed" and have an address.
func (w *auditedWorld) logged(records ...string) (text string) {
	w.t.Helper()
	testenv.Succeeds(w.t, "the audit log is complete", func() error {
		b, err := os.ReadFile(w.logFile)
		text = string(b)
		found := ""
		for line := range strings.Lines(text) {
			var r struct{ Who, From, Action, Target, Outcome, Claimed string }
			if json.Unmarshal([]byte(line), &r) == nil && r.From != "" {
				found += "\n" + strings.Join([]string{r.Who, r.Action, r.Target, r.Outcome, r.Claimed}, "|")
			}
		}
		for _, want := range records {
			if !strings.Contains(found, "\n"+want) {
				return fmt.Errorf("no %s in:%s", want, found)
			}
		}
		return err
	})
	return text
}

func TestAuditLog(t *testing.T) {
	t.Parallel()
	w := newAuditedWorld(t, "")
	meta, replica := w.Cluster.Metas()[0], w.Cluster.Replicas()[0]
	for name, address := range map[string]string{"meta": meta, "replica": replica} {
		page := address + "/updateConfig?" + name + "=hidden"
		w.get(200, "root", rootPassword, page)
		w.get(403, "root", rootPassword, page, "Sec-Fetch-Site", "cross-site")
		w.get(403, "root", rootPassword, page, "Origin", "http://other.test")
		w.get(200, "root", rootPassword, page, "Origin", "http://"+meta)
		w.get(401, "at-"+name, "hidden", page)
	}
	root := "--user root --password-file " + w.secretFile(rootPassword) + " "
	w.shell(0, root+"server_config replica requests.slow_threshold set 7s")
	w.shell(0, root+"remote_command -t replica-server replica.kill_partition 99")
	for _, line := range []string{
		"remote_command -t replica-server replica.deny-client maybe",
		"remote_command -t replica-server trace get 1.0 hidden hidden",
		"add_disk -n " + replica + " -d tag:relative",
	} {
		w.Exec(t, strings.Fields(root+line), "") // the records below show the outcome
	}
	ports, err := w.Cluster.Redis()
	if err != nil {
		t.Fatal(err)
	}
	redis := redistest.Dial(t, ports[0])
	redis.Do("AUTH at-redis hidden")
	redis.Do("AUTH root " + rootPassword)
	testenv.Eventually(t, "FLUSHDB succeeds", func() bool { return strings.Contains(redis.Do("FLUSHDB"), "OK") })
	text := w.logged(
		"root|/updateConfig|meta|ERR_OBJECT_NOT_FOUND", "root|/updateConfig|replica|ERR_OBJECT_NOT_FOUND",
		"root|/updateConfig||refused",
		"|/updateConfig|requests.slow_threshold=7s|ok", // without TLS the shell sends no password over HTTP
		"root|replica.kill_partition|99|ok", "root|replica.deny-client|maybe|ERR: invalid",
		"root|trace|get 1.0|started", "root|RPC_ADD_NEW_DISK|tag:relative|ERR_INVALID_PARAMETERS",
		"root|FLUSHDB|temp|started", "root|FLUSHDB|temp|ok",
		"|login||refused|at-meta", "|login||refused|at-replica", "|login||refused|at-redis",
	)
	if strings.Contains(text, "hidden") {
		t.Errorf("the audit log has a password, a value or a key:\n%s", text)
	}
}
