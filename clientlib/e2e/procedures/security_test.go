package procedures

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/site"
	"pegasus/netcore/testenv"
)

// eachServer calls f for every running server.
func eachServer(s *site.Site, f func(h *site.Host, r site.Role)) {
	for _, r := range []site.Role{site.Meta, site.Replica} {
		for _, h := range s.With(r) {
			f(h, r)
		}
	}
}

// copyToHosts copies files from each host's directory in the output of init.
func copyToHosts(s *site.Site, dir string, files ...string) {
	for _, h := range s.Hosts {
		for _, file := range files {
			s.Run(fmt.Sprintf("scp %s/%s/%s root@%[2]s:/etc/pegasus/", dir, h.Name, file))
		}
	}
}

// moveLoad reconnects the load with further keys in its cluster's section of the shell's file.
func moveLoad(s *site.Site, keys string) {
	s.Load.WantNoErrors()
	s.Load.Stop()
	s.Write(s.ShellFile, s.Read(s.ShellFile)+keys)
	s.Load.Start()
}

// awaitNoProblem waits until health passes without an entry, which may be a mere notice.
func awaitNoProblem(s *site.Site, name string) {
	s.Await(`out=$(pegasus-shell health); echo "$out"; [[ $out != *` + name + `* ]]`)
}

func TestEnablingTLSInterruptsNoClient(t *testing.T) {
	follow(t, "tls.md#enable-tls-on-a-running-cluster", site.Options{Plain: true}, func(s *site.Site, p *procedure) {
		s.Run("cp", s.ShellFile, "plain.toml")
		s.Run(p.Elsewhere("pegasus-onebox init"))
		copyToHosts(s, "secured", "ca.pem", "server.pem", "server.key")
		p.Step(1)
		eachServer(s, func(h *site.Host, r site.Role) {
			h.Set(r, p.Code("[security]"))
			h.Run("pegasus-"+string(r), "--config", h.Config(r), p.Code("--check-config"))
		})
		restartServers(s)
		p.Step(2)
		s.Await("pegasus-shell "+p.Code("health"), "insecure_connections")
		p.Skip("authorities")
		moveLoad(s, fmt.Sprintf("tls = \"yes\"\ntls_authorities = %q\n", s.Path("secured/ca.pem")))
		p.Step(3)
		awaitNoProblem(s, "insecure_connections")
		eachServer(s, func(h *site.Host, r site.Role) { h.Set(r, "security."+p.Code("tls =")) })
		restartServers(s)
		s.Load.WantNoErrors()
		s.Run("(! pegasus-shell --config plain.toml ls 2>&1) | grep TLS")
	})
}

func TestReplacingTheAuthorityNeedsNoRestart(t *testing.T) {
	follow(t, "tls.md#renew-certificates", site.Options{}, func(s *site.Site, p *procedure) {
		s.Init("--out next")
		s.Run("cp mine/ca.pem old.pem; cp next/ca.pem new.pem")
		installAuthorities := func() {
			s.Write(s.Path("mine/ca.pem"), s.Read(s.Path("ca.pem")))
			for _, h := range s.Hosts {
				s.Run("scp ca.pem root@" + h.Name + ":/etc/pegasus/")
			}
		}
		p.Step(1)
		p.Skip("authorities")
		s.Run(p.Code("cat "))
		installAuthorities()
		eachServer(s, func(h *site.Host, r site.Role) {
			testenv.Eventually(t, h.Address(r)+" to load both authorities", func() bool { return strings.Contains(h.Log(r), "the TLS files have changed") })
		})
		p.Step(2)
		copyToHosts(s, "next", "server.pem", "server.key")
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(s.Read(s.Path("new.pem"))))
		eachServer(s, func(h *site.Host, r site.Role) {
			testenv.Succeeds(t, "the new certificate of "+h.Address(r), func() error {
				conn, err := tls.Dial("tcp", h.Address(r), &tls.Config{RootCAs: roots})
				if err != nil {
					return err
				}
				return conn.Close()
			})
		})
		p.Step(3)
		s.Run("cp new.pem ca.pem")
		installAuthorities()

		// Only new connections between the servers show that they trust each other.
		s.Shell("drain --wait", s.Hosts[0].Address(site.Replica))
		s.Hosts[0].Restart(site.Replica)
		s.Await("pegasus-shell health")
		s.Load.WantNoErrors()
	})
}

func TestSecuringAClusterInterruptsNoClient(t *testing.T) {
	follow(t, "authentication.md#secure-a-running-cluster", site.Options{Plain: true}, func(s *site.Site, p *procedure) {
		s.Run("cp", s.ShellFile, "plain.toml")
		p.Step(1)
		s.Run(p.Code("pegasus-onebox init"))
		copyToHosts(s, "secured", p.Code("ca.pem"), p.Code("server.pem"), p.Code("server.key"), p.Code("cluster.secret"))
		p.Skip("--cluster", "cluster_name", "/etc/pegasus/", "pegasus", "ca.key")
		p.Step(2)
		p.Skip("meta.toml", "replica.toml")
		eachServer(s, func(h *site.Host, r site.Role) { h.Set(r, p.Code("[login]")) })
		restartServers(s)

		p.Step(3)
		s.Run(p.Code("user add admin"))
		password := s.Path("shop.password")
		s.Write(password, "correct horse battery\n")
		session := []string{
			p.Code("user add shop") + " --new-password-file " + password,
			p.Code("grant shop", "shop.*", "temp"), p.Code("grant shop", "shop.*", "db0"), p.Code("revoke"),
		}
		s.Run(p.Code("pegasus-shell --config secured/shell.toml"), "<<'END'\n"+strings.Join(session, "\n")+"\nEND")

		p.Step(4)
		p.Skip("clientlib.Options", "basic_auth", "metrics")
		variables := strings.Fields(p.Code("PEGASUS_USER", "/etc/shop/password", password))
		s.Hosts[0].Run(append(slices.Clone(variables), "pegasus-shell -t temp set k s v")...)
		s.Hosts[0].Run("(!", strings.Join(variables, " "), "pegasus-shell create forbidden 2>&1) | grep ERR_ACL_DENY")
		p.Step(5)
		s.Await("pegasus-shell "+p.Code("health"), "insecure_connections")
		moveLoad(s, fmt.Sprintf("tls = \"yes\"\ntls_authorities = %q\nuser = \"shop\"\npassword_file = %q\n", s.Path("secured/ca.pem"), password))
		s.ShellFile = s.Path("secured/shell.toml")
		p.Step(6)
		awaitNoProblem(s, "insecure_connections")
		eachServer(s, func(h *site.Host, r site.Role) {
			h.Set(r, fmt.Sprintf("security.%s = %[3]s\nlogin.%[2]s = %[3]s", p.Code("tls"), p.Code("mode"), p.Code("required")))
		})
		restartServers(s)
		s.Load.WantNoErrors()
		s.Run("! pegasus-shell --config plain.toml --tls-authorities secured/ca.pem -t temp get k s")
	})
}

func TestEnablingEncryptionLeavesNoPlainRecord(t *testing.T) {
	testenv.Program(t, "openssl")
	follow(t, "encryption.md#enable-encryption-on-a-running-cluster", site.Options{}, func(s *site.Site, p *procedure) {
		const secret = "Qx7zK9vWm2pLr8Tb" // does not compress
		const search = "grep -rl " + secret + " /var/lib/pegasus/replica"
		s.Shell("-t temp set k s", secret)
		for _, h := range s.Hosts {
			h.Run(search)
			h.Run("cd /etc/pegasus;", p.Elsewhere("openssl rand"), ";", p.Elsewhere("chmod"))
		}
		p.Step(1)
		for _, h := range s.Hosts {
			h.Set(site.Replica, p.Elsewhere("[encryption]"))
		}
		restartReplicas(s)
		p.Step(2)
		p.Skip("store.compaction_rate_limit", "health")
		for _, h := range s.Hosts {
			testenv.Eventually(t, "the report of "+h.Name, func() bool { return strings.Contains(h.Log(site.Replica), p.Code("are encrypted")) })
			h.Run(`[ -z "$(` + search + `)" ]`)
		}
		awaitNoProblem(s, "data_unencrypted")
		p.Step(3)
		s.Run(p.Code("rotate_token_key"))
		s.Await("pegasus-shell -t temp get k s", secret)
		s.Load.WantNoErrors()
	})
}
