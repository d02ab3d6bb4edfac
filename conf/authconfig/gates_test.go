package authconfig

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"pegasus/conf"
	"pegasus/netcore/access"
	"pegasus/netcore/login"
)

func TestExposed(t *testing.T) {
	for _, c := range []struct {
		listen, tls, certificates, login string
		want                             []string // nil: no warning
	}{
		{"127.0.0.5:1", "off", "optional", "off", nil},
		{"localhost:1", "off", "optional", "off", nil},
		{"10.0.0.1:1", "off", "optional", "off", []string{"[login]", "[security]"}},
		{"0.0.0.0:1", "allowed", "optional", "off", []string{"[login]"}},
		{"host.example:1", "off", "optional", "allowed", []string{"[security]"}},
		{"10.0.0.1:1", "required", "required", "off", nil},
		{"10.0.0.1:1", "required", "optional", "required", nil},
	} {
		text := ExposureWarning(conf.Security{TLS: c.tls, Certificates: c.certificates}, conf.Login{Mode: c.login}, c.listen)
		if (text == "") != (c.want == nil) {
			t.Errorf("%+v: %q", c, text)
		}
		for _, section := range []string{"[login]", "[security]"} {
			said := false
			for _, w := range c.want {
				said = said || w == section
			}
			if strings.Contains(text, section) != said {
				t.Errorf("%+v: %q", c, text)
			}
		}
	}
}

func TestOpen(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	l := conf.Login{Mode: "required", Administrators: []string{"root"}, ClusterSecret: secret}
	if _, err := (Server{Security: conf.Security{TLS: "off"}, Login: l}).Check(); err == nil || !strings.Contains(err.Error(), secret) {
		t.Errorf("without the file of the secret: %v", err)
	}
	if err := os.WriteFile(secret, []byte("0123456789abcdef0123\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := (Server{Security: conf.Security{TLS: "off"}, Login: l}).Check(); err != nil {
		t.Error(err)
	}
	settings, err := Login(l, zap.NewNop(), nil)
	if err != nil {
		t.Fatal(err)
	}
	door, err := login.NewAuthenticator(settings)
	if err != nil || door.Mode() != access.Required || !door.Rules().IsAdministrator(&access.Principal{Name: "root"}) {
		t.Errorf("%v, mode %v", err, door.Mode())
	}
}

func TestWarningLastsUntilTheServerIsClosed(t *testing.T) {
	for _, c := range []struct{ tls, certificates, login, want string }{
		{"off", "optional", "off", `mode = "required"`},
		{"required", "optional", "allowed", `login.mode = "required"`},
		{"allowed", "required", "off", "can read, change and delete everything"},
		{"allowed", "optional", "required", `security.tls = "required"`},
	} {
		text := ExposureWarning(conf.Security{TLS: c.tls, Certificates: c.certificates}, conf.Login{Mode: c.login}, "db1:1")
		if !strings.Contains(text, c.want) || strings.Contains(text, `"allowed"`) {
			t.Errorf("%+v: %q", c, text)
		}
	}
}
