//go:build system

package onebox

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/netcore/testenv/heldport"
)

// --check-config opens the storage providers as a start does, without contacting them.
func TestCheckConfigOpensProviders(t *testing.T) {
	t.Parallel()
	bin, dir := Daemons(t), t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		must(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	write("credentials", "[default]\naws_access_key_id = id\naws_secret_access_key = secret\n")
	write("text.pem", "no certificate\n")
	provider := fmt.Sprintf(`[backup.provider.far]
type = "s3"
endpoint = "https://%s"
region = "here"
bucket = "backups"
credentials = "file"
credentials_file = "credentials"
`, heldport.Address(t))
	for _, program := range programs {
		for setting, want := range map[string]string{
			"":                     "server.toml: ok",
			`ca_file = "text.pem"`: "text.pem has no certificate in PEM",
			`ca_file = "none.pem"`: "none.pem: no such file",
		} {
			out, err := exec.Command(filepath.Join(bin, program), "--check-config", "--config", write("server.toml", provider+setting)).CombinedOutput()
			if !strings.Contains(string(out), want) || (err == nil) != (setting == "") {
				t.Errorf("%s with %q: %v, %s; want %s", program, setting, err, out, want)
			}
		}
	}
}
