package krb5conf

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/keytab"
)

// load writes files, in which $DIR is their directory, and loads those that list names.
func load(t *testing.T, list string, files map[string]string) (*config.Config, error) {
	t.Helper()
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "conf.d"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		text = strings.ReplaceAll(text, "$DIR", dir)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("KRB5_CONFIG", strings.ReplaceAll(list, "$DIR", dir))
	return Load()
}

func TestDistributionLayout(t *testing.T) {
	c, err := load(t, "$DIR/absent:$DIR/krb5.conf:$DIR/later", map[string]string{
		"krb5.conf": `# A comment
includedir $DIR/conf.d/

[logging]
    default = FILE:/var/log/krb5libs.log
[libdefaults]
    dns_canonicalize_hostname = fallback
    qualify_shortname = ""
    default_ccache_name = KEYRING:persistent:%{uid}
    default_realm = SECOND
    udp_preference_limit = 0
    OTHER = {
        clockskew = 1
    }
include $DIR/domains
[realms]
 A.TEST =
 {
    kdc = [::1]
    kdc = https://127.0.0.1/KdcProxy
    auth_to_local_names = {
        kdc = nobody
    }
    kdc = "127.0.0.2:750"
 }*
`,
		"conf.d/crypto-policies": "[libdefaults]\npermitted_enctypes = aes256-cts-hmac-sha384-192,camellia256-cts-cmac aes128-cts\n",
		"conf.d/realm.conf":      "[libdefaults]\r\ndefault_realm = A.TEST\r\n[realms]\r\nA.TEST = {\r\nkdc = 127.0.0.1 # first\r\n}\r\n",
		"conf.d/realm.rpmsave":   "[broken",
		"conf.d/.hidden.conf":    "[broken",
		"domains":                "[domain_realm]\n.a.test = A.TEST\n",
		"later":                  "[realms]\nA.TEST = {\nkdc = 127.0.0.9\n}\n[libdefaults]\ndns_lookup_kdc = off\n",
	})
	if err != nil {
		t.Fatal(err)
	}
	d := c.LibDefaults
	if d.DefaultRealm != "A.TEST" || d.UDPPreferenceLimit != 1 || d.DNSLookupKDC || d.Clockskew != 5*time.Minute {
		t.Errorf("libdefaults: %+v", d)
	}
	if want := []int32{20, 17}; !slices.Equal(d.DefaultTktEnctypeIDs, want) || !slices.Equal(d.DefaultTGSEnctypeIDs, want) {
		t.Errorf("encryption types %v and %v, want %v", d.DefaultTktEnctypeIDs, d.DefaultTGSEnctypeIDs, want)
	}
	want := []string{"127.0.0.1:88", "[::1]:88", "127.0.0.2:750"}
	if len(c.Realms) != 1 || !slices.Equal(c.Realms[0].KDC, want) || c.ResolveRealm("kms.a.test") != "A.TEST" {
		t.Errorf("realms %+v, domains %v", c.Realms, c.DomainRealm)
	}
}

func TestEncryptionTypes(t *testing.T) {
	c, err := load(t, "$DIR/conf.d", map[string]string{
		"conf.d/a": "[libdefaults]\ndefault_tgs_enctypes = DEFAULT -rc4 -des3 -aes128-cts\n",
	})
	if err != nil {
		t.Fatal(err)
	}
	keys := keytab.New()
	if err := keys.AddEntry("a/b", "TEST", "password", time.Now(), 1, 19); err != nil {
		t.Fatal(err)
	}
	PreferKeytab(c, keys, "a/b")
	d := c.LibDefaults
	if !slices.Equal(d.DefaultTGSEnctypeIDs, []int32{18, 20, 19}) ||
		!slices.Equal(d.DefaultTktEnctypeIDs, []int32{19, 18, 17, 20, 16, 23}) || !d.DNSLookupKDC {
		t.Errorf("%+v", d)
	}
}

func TestErrorsNameTheCause(t *testing.T) {
	for text, want := range map[string]string{
		"include $DIR/krb5.conf":                       "nested more than",
		"includedir $DIR/absent":                       "absent: no such file",
		"module x.so:y":                                "modules are not supported",
		"[realms]\n}":                                  "krb5.conf:2: unexpected }",
		"[realms]\nA = {\n[libdefaults]":               "krb5.conf:3: missing ] or }",
		"[libdefaults]\nrdns":                          "krb5.conf:2: want tag = value",
		"[libdefaults]\npermitted_enctypes = camellia": "no supported encryption type",
	} {
		_, err := load(t, "$DIR/krb5.conf", map[string]string{"krb5.conf": text})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
	if _, err := load(t, "$DIR/absent", nil); err == nil || !strings.Contains(err.Error(), "absent") {
		t.Errorf("without a file: %v", err)
	}
}
