package onebox

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/conf"
)

// Wiping the cluster restores the shell's configuration, whatever it contained.
func TestShellIsTold(t *testing.T) {
	t.Parallel()
	c := &Cluster{Dir: "/data/my box", Nodes: []*Node{{Kind: Meta, Address: "127.0.0.1:1"}}}
	const other = "# mine\n[[clusters]]\nname = \"shop\"\nmetas = [\"10.0.0.1:34601\"]\n"
	for what, before := range map[string]string{"no file": "", "another cluster": other} {
		path := filepath.Join(t.TempDir(), "pegasus", "shell.toml")
		if before != "" {
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(before), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 { // the cluster is started again
			name, chosen, err := c.AddToShellConfig(path)
			if err != nil || name != "my-box" || chosen != (before == "") {
				t.Errorf("%s: %q, %v, %v", what, name, chosen, err)
			}
		}
		s, err := conf.LoadShell(path)
		if err != nil {
			t.Fatal(err)
		}
		if k := s.Clusters[len(s.Clusters)-1]; k.TLS != "yes" || k.User != "admin" || k.PasswordFile != "/data/my box/secure/admin.password" {
			t.Errorf("%s: %+v", what, k)
		}
		if last := s.Clusters[len(s.Clusters)-1]; last.Name != "onebox" || last.Metas[0] != c.Metas()[0] {
			t.Errorf("%s: -c onebox does not select the cluster: %+v", what, s.Clusters)
		}
		if err := c.RemoveFromShellConfig(path); err != nil {
			t.Error(err)
		}
		if after, err := os.ReadFile(path); string(after) != before || (err == nil) != (before != "") {
			t.Errorf("%s: left %q, %v", what, after, err)
		}
	}
	path := filepath.Join(t.TempDir(), "shell.toml")
	taken := strings.Replace(other, "shop", "my-box", 1)
	if err := os.WriteFile(path, []byte(taken), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := c.AddToShellConfig(path); err == nil || !strings.Contains(err.Error(), "duplicate") || !strings.Contains(err.Error(), path) {
		t.Errorf("another cluster has the name: %v", err)
	}
	if after, _ := os.ReadFile(path); string(after) != taken {
		t.Errorf("left %q", after)
	}
}

// Every machine, including one added later, gets its own certificate that the others trust.
func TestSecuredSite(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := Site{Name: "mine", Data: "/data", Hosts: []string{"10.0.0.1", "server2"}, Secure: true}
	if err := s.Write(dir); err != nil {
		t.Fatal(err)
	}
	first, err := os.ReadFile(filepath.Join(dir, "10.0.0.1", fileCertificate))
	if err != nil {
		t.Fatal(err)
	}
	s.Hosts = append(s.Hosts, "server3")
	s.Metas = 1
	if err := s.Write(dir); err != nil {
		t.Fatal(err)
	}
	authority, err := os.ReadFile(filepath.Join(dir, fileAuthority))
	if err != nil {
		t.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(authority)
	for _, h := range s.Hosts {
		c, err := conf.LoadReplica(filepath.Join(dir, h, "replica.toml"))
		if err != nil {
			t.Fatal(err)
		}
		if c.Security.TLS != "required" || c.Login.Mode != "required" || c.Login.ClusterSecret != filepath.Join(dir, h, fileSecret) {
			t.Errorf("%s: %+v, %+v", h, c.Security, c.Login)
		}
		pair, err := tls.LoadX509KeyPair(c.Security.Certificate, c.Security.Key)
		if err != nil {
			t.Fatal(err)
		}
		for _, use := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
			if _, err := pair.Leaf.Verify(x509.VerifyOptions{DNSName: h, Roots: trusted, KeyUsages: []x509.ExtKeyUsage{use}}); err != nil {
				t.Errorf("%s: %v", h, err)
			}
		}
	}
	if again, err := os.ReadFile(filepath.Join(dir, "10.0.0.1", fileCertificate)); err != nil || string(again) != string(first) {
		t.Errorf("the certificate of the first machine has changed, %v", err)
	}
	shell, err := conf.LoadShell(filepath.Join(dir, ShellFile))
	if err != nil || shell.Clusters[0].PasswordFile != filepath.Join(dir, Password) {
		t.Errorf("%v, %v", shell, err)
	}
}
