package shell

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pegasus/conf"
	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

// securePages are the pages under conf/docs/operate that need a secured cluster. The later ones use
// the user and the certificate authority that authentication.md creates.
var securePages = []string{"authentication.md", "authorization.md", "tls.md", "encryption.md", "kerberos.md"}

func securePage(t *testing.T, page string) string {
	text, err := os.ReadFile(testenv.Root("conf", "docs", "operate", page))
	testenv.Must(t, err)
	return string(text)
}

// TestSecureManual runs the commands of the security guides on a cluster with TLS and logins.
func TestSecureManual(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "openssl")
	r := newReader(t, onebox.Options{Secure: true, Metas: 1, Replicas: 3, Tables: []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 1}}})
	// The cluster stands in for the one that a reader starts or secures, so it gets the grants
	// that such a cluster begins with. It has the user admin already.
	r.run(example{text: "grant '*' read,write '*'", shell: true})
	r.run(example{text: "grant 'cluster:*' write orders", shell: true})
	files := onebox.AuthorityDir(r.Cluster.Dir) + "/"
	local := strings.NewReplacer("sudo ", "", "/etc/pegasus/", files, "secured/shell.toml", "shell.toml",
		"secured/cluster.secret", files+"cluster.secret", "secured/admin.password", files+"admin.password",
		"user add admin", "user add admin2")
	shell := map[string]bool{"user": true, "grant": true, "revoke": true}
	for _, page := range securePages {
		commands := commandsOf(t, page, securePage(t, page), shell)
		if len(commands) == 0 {
			t.Errorf("%s has no commands", page)
		}
		for _, c := range commands {
			c.text = local.Replace(c.text)
			if asksForPassword.MatchString(c.text) {
				c.text += " --new-password-file " + files + "admin.password"
			}
			switch {
			case c.text == "pegasus-onebox --secure start": // takes the usual ports; tests of conf/onebox
			case c.text == "pegasus-shell --config shell.toml": // opens the session for the next commands
			case strings.Contains(c.text, " --user "): // a new user reaches the replica servers within seconds
				r.AwaitSuccess(t, "cd "+r.dir+" && "+c.text, c.shown...)
			default:
				r.run(c)
			}
		}
	}
}

var (
	asksForPassword = regexp.MustCompile(`user (add|passwd) \w+$`)
	tomlBlock       = regexp.MustCompile("(?s)```toml\n(.*?)```")
)

// Each TOML block of the security guides is a valid configuration of the servers that have its
// section.
func TestSecureManualConfigurations(t *testing.T) {
	blocks := 0
	for _, page := range securePages {
		for _, m := range tomlBlock.FindAllStringSubmatch(securePage(t, page), -1) {
			blocks++
			text, file := m[1], filepath.Join(t.TempDir(), "server.toml")
			metaOnly, replicaOnly := strings.Contains(text, "[ranger]"), strings.Contains(text, "master_key")
			if metaOnly { // Ranger needs logins
				text += "[login]\nmode = \"allowed\"\nadministrators = [\"admin\"]\ncluster_secret = \"secret\"\n"
			}
			testenv.Must(t, os.WriteFile(file, []byte(text), 0o600))
			if _, err := conf.LoadReplica(file); err != nil && !metaOnly {
				t.Errorf("%s, replica server: %v", page, err)
			}
			if _, err := conf.LoadMeta(file); err != nil && !replicaOnly {
				t.Errorf("%s, meta server: %v", page, err)
			}
		}
	}
	if blocks == 0 {
		t.Error("the pages have no TOML blocks")
	}
}
