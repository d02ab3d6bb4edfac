// Package authconfig builds a server's TLS, authentication and audit log from the sections
// [security] and [login], which meta and replica servers have in common.
package authconfig

import (
	"fmt"
	"net"
	"strings"

	"go.uber.org/zap"

	"pegasus/conf"
	"pegasus/netcore/access"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/clustertime/timesource"
	"pegasus/netcore/login"
	"pegasus/netcore/login/kerberos"
	"pegasus/netcore/tlsconn"
)

// Server holds the settings that meta and replica servers have in common.
type Server struct {
	Security conf.Security
	Login    conf.Login
	Cluster  string
	Listen   string
	// Addresses are those that other servers dial.
	Addresses []string
}

// Meta returns the settings of a meta server.
func Meta(c *conf.Meta) Server {
	return Server{c.Security, c.Login, c.ClusterName, c.Node.Listen, []string{c.AdvertiseAddress(), c.Self().Raft}}
}

// Replica returns the settings of a replica server.
func Replica(c *conf.Replica) Server {
	return Server{c.Security, c.Login, c.ClusterName, c.Node.Listen, []string{c.AdvertiseAddress()}}
}

func (v Server) tls(log *zap.Logger, clock *timesource.Source) tlsconn.Settings {
	s := v.Security
	var hosts []string
	for _, address := range v.Addresses {
		hosts = append(hosts, tlsconn.HostOf(address))
	}
	return tlsconn.Settings{
		Mode: s.TLS, Cluster: v.Cluster, Hosts: hosts, HasSecret: v.Login.ClusterSecret != "",
		Files: tlsconn.Files{
			Certificate: s.Certificate, Key: s.Key, Authorities: s.Authorities, RevocationList: s.RevocationList, Name: s.ServerName,
		},
		Certified: s.Certificates == "required", Clock: clock, Log: tlsconn.LogTo(log.Named("tls").Sugar().Warnw),
	}
}

// Login returns the settings of [login].
func Login(l conf.Login, log *zap.Logger, clock *timesource.Source) (login.Settings, error) {
	mode, ok := access.ParseMode(l.Mode)
	if !ok {
		return login.Settings{}, fmt.Errorf("login.mode %q is not known", l.Mode)
	}
	s := login.Settings{
		Mode: mode, Administrators: l.Administrators, SecretFile: l.ClusterSecret, Clock: clock,
		Log: tlsconn.LogTo(log.Named("login").Sugar().Warnw),
	}
	if l.Keytab == "" || mode == access.Off {
		return s, nil
	}
	k, err := kerberos.New(l.Keytab, l.Principal, func(err error) { s.Log("cannot reload the changed keytab", l.Keytab, err) })
	if err != nil {
		return s, fmt.Errorf("login.kerberos_keytab: %w", err)
	}
	client, err := kerberos.NewClient(l.Keytab, l.Principal)
	if err != nil {
		return s, err
	}
	k.Clock, client.Clock = clock, clock
	s.More, s.Abroad = []login.Mechanism{k}, client
	return s, nil
}

// Config holds a server's TLS, authenticator and audit log. Each is nil when it is off.
type Config struct {
	TLS   *tlsconn.Server
	Login *login.Authenticator
	Audit *audit.Log
}

// Check opens everything but the audit log, to verify that the files are usable. warning names a
// step that the operator should take, or is empty.
func (v Server) Check() (warning string, err error) {
	o, err := v.open(zap.NewNop(), nil)
	if err != nil {
		return "", err
	}
	return v.identityWarning(o.TLS), nil
}

// identityWarning is for clusters that rely on certificates which do not mark their servers.
func (v Server) identityWarning(tls *tlsconn.Server) string {
	if v.Login.Mode == "off" || v.Login.ClusterSecret != "" || tls.HasServerIdentity() {
		return ""
	}
	return fmt.Sprintf("there is no login.cluster_secret, and the certificate has no server identity: servers that are already "+
		"in the cluster keep working, but a new one can join only if all share one certificate. Set login.cluster_secret on every "+
		"server, or issue their certificates with the subjectAltName URI:%s", tlsconn.ServerURI(v.Cluster))
}

func (v Server) open(log *zap.Logger, clock *timesource.Source) (o Config, err error) {
	if o.TLS, err = tlsconn.Open(v.tls(log, clock)); err != nil {
		return o, err
	}
	settings, err := Login(v.Login, log, clock)
	if err != nil || settings.Mode == access.Off {
		return o, err
	}
	o.Login, err = login.NewAuthenticator(settings)
	return o, err
}

// Open prepares TLS, logins and the audit log, and logs a warning if the server is unprotected.
func (v Server) Open(log *zap.Logger, clock *timesource.Source) (Config, error) {
	s, l, listen := v.Security, v.Login, v.Listen
	o, err := v.open(log, clock)
	if err != nil {
		return o, err
	}
	if l.AuditLog != "" {
		o.Audit, err = audit.Open(audit.Options{Path: l.AuditLog, Clock: clock, Warn: func(err error) {
			log.Error("cannot write the audit log", zap.Error(err))
		}})
		if err != nil {
			return o, fmt.Errorf("login.audit_log: %w", err)
		}
	}
	if text := v.identityWarning(o.TLS); text != "" {
		log.Warn(text)
	}
	if text := ExposureWarning(s, l, listen); text != "" {
		log.Warn(text, zap.String("address", listen))
	}
	return o, nil
}

// ExposureWarning describes the protection that a server lacks although other machines can reach
// it, and how to add it. It is empty if there is nothing to report. The mode "allowed" is only a
// step on the way: it keeps no client out.
func ExposureWarning(s conf.Security, l conf.Login, listen string) string {
	host, _, err := net.SplitHostPort(listen)
	if ip := net.ParseIP(host); err != nil || host == "localhost" || ip != nil && ip.IsLoopback() {
		return ""
	}
	var risks, settings []string
	if l.Mode != "required" && (s.TLS != "required" || s.Certificates != "required") {
		risks = append(risks, "any client that reaches this server can read, change and delete everything")
		setting := `login.mode = "required"`
		if l.Mode == "off" {
			setting = `mode = "required", administrators and cluster_secret in [login]`
		}
		settings = append(settings, setting)
	}
	switch s.TLS {
	case "off":
		risks = append(risks, "connections are not encrypted")
		settings = append(settings, `tls = "required", certificate, key and authorities in [security]`)
	case "allowed":
		risks = append(risks, "connections without TLS are accepted")
		settings = append(settings, `security.tls = "required"`)
	}
	if len(risks) == 0 {
		return ""
	}
	return strings.Join(risks, ", and ") + "; to change that, every meta and replica server needs " + strings.Join(settings, ", and ") +
		`. "Secure a running cluster" in the manual (docs/operate/authentication.md) gives the steps, which also create the users`
}
