package tlsconn

import (
	"bytes"
	"context"
	"crypto/x509"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"pegasus/netcore/resolver"
)

// A certificate from a trusted authority does not make its holder a server: users and unrelated
// services have such certificates too. It identifies a server of this cluster only if it has
//
//   - the public key of this server, as when all servers share one certificate;
//   - the issuer of this server's certificate, and the ServerURI of this cluster;
//   - that issuer and exactly security.server_name, if the cluster has no secret; or
//   - the public key that a known server of the cluster presents at its own address.
//
// The last rule covers servers of earlier releases, which never log in with the cluster secret over
// TLS. It adds no trust: this server already sends its data to the holder of that address and key.

// ClusterPrefix precedes the cluster name in the user name of a server of another cluster.
const ClusterPrefix = "cluster:"

const (
	uriScheme = "pegasus"
	uriPath   = "/server"
)

// ServerURI is the subject alternative name that marks the servers of a cluster.
func ServerURI(cluster string) *url.URL {
	return &url.URL{Scheme: uriScheme, Host: cluster, Path: uriPath}
}

// clusterOf returns the cluster in a certificate's ServerURI, or "".
func clusterOf(c *x509.Certificate) string {
	for _, u := range c.URIs {
		if u.Scheme == uriScheme && u.Path == uriPath {
			return u.Host
		}
	}
	return ""
}

// IsHostCertificate reports whether a certificate can authenticate a TLS server. That is necessary
// for a server of any cluster, but not sufficient.
func IsHostCertificate(c *x509.Certificate) bool {
	unrestricted := len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0 || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
	return (unrestricted || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth)) && len(c.DNSNames)+len(c.IPAddresses) > 0
}

// Identify returns the user name in a verified certificate, and whether the certificate identifies
// a server of this cluster. It does not block.
func (v *Server) Identify(c *x509.Certificate) (name string, server bool) {
	name = c.Subject.CommonName
	if name == "" && len(c.DNSNames) > 0 {
		name = c.DNSNames[0]
	}
	if v.identifies(c) || IsHostCertificate(c) && v.known.presents(c) {
		return name, true
	}
	if cluster := clusterOf(c); cluster != "" {
		return ClusterPrefix + cluster, false
	}
	return name, false
}

// cluster is the name that ServerURI must have.
func (v *Server) cluster() string {
	if own := clusterOf(v.identity.now.Load().leaf()); own != "" {
		return own
	}
	return v.settings.Cluster
}

// identifies reports whether a certificate marks a server of this cluster by its content alone.
func (v *Server) identifies(c *x509.Certificate) bool {
	own := v.identity.now.Load().leaf()
	switch cluster := clusterOf(c); {
	case !IsHostCertificate(c):
		return false
	case sameKey(c, own):
		return true
	case !bytes.Equal(c.RawIssuer, own.RawIssuer) || !bytes.Equal(c.AuthorityKeyId, own.AuthorityKeyId):
		return false // a cluster of the same name under another trusted authority
	case cluster != "":
		return cluster == v.cluster()
	}
	return v.hasServerName(c)
}

// hasServerName accepts no wildcard, which other services of the domain may have. The name is the
// weakest proof, as clusters that duplicate to each other share it, so a secret replaces it.
func (v *Server) hasServerName(c *x509.Certificate) bool {
	return v.settings.Name != "" && !v.settings.HasSecret &&
		slices.ContainsFunc(hostsOf(c), func(h string) bool { return strings.EqualFold(h, v.settings.Name) })
}

func sameKey(a, b *x509.Certificate) bool {
	return bytes.Equal(a.RawSubjectPublicKeyInfo, b.RawSubjectPublicKeyInfo)
}

// HasServerIdentity reports whether the certificate of this server marks it explicitly as one.
func (v *Server) HasServerIdentity() bool {
	if v == nil {
		return false
	}
	own := v.identity.now.Load().leaf()
	return clusterOf(own) != "" || v.hasServerName(own)
}

// recognizedBy reports whether the server with this certificate will identify this one by its
// certificate alone.
func (v *Server) recognizedBy(peer *x509.Certificate) bool {
	own := v.identity.now.Load().leaf()
	return sameKey(own, peer) || v.identifies(peer) && v.HasServerIdentity() && clusterOf(own) == clusterOf(peer)
}

// Directory lists the addresses of the servers of the cluster. complete is false while a server
// that has just started is still learning them. It may block until ctx ends.
type Directory func(ctx context.Context) (addresses []string, complete bool)

// UseDirectory enables the recognition of servers by the key that they present at their address.
func (v *Server) UseDirectory(d Directory) {
	if v != nil {
		v.directory.Store(&d)
	}
}

const (
	// confirmTime bounds the delay of a handshake by confirm.
	confirmTime = HandshakeTime / 2
	// During startupTime, confirm waits up to directoryWait for a complete directory.
	startupTime   = 30 * time.Second
	directoryWait = 2 * time.Second
	directoryPoll = 50 * time.Millisecond
	// An address that presented another key is probed again after probeAgain for each address that
	// the certificate is valid for, which bounds the rate of probes. Any result expires after
	// probeExpiry.
	probeAgain  = 250 * time.Millisecond
	probeExpiry = time.Minute
)

// needsConfirmation reports whether confirm can change what Shown says of a certificate.
func (v *Server) needsConfirmation(c *x509.Certificate) bool {
	return c != nil && v.directory.Load() != nil && IsHostCertificate(c) && !v.identifies(c)
}

// confirm checks whether a known server presents the key of a client certificate. It blocks, and
// connects only to addresses from the directory for which the certificate is valid.
func (v *Server) confirm(c *x509.Certificate) {
	if !v.needsConfirmation(c) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), confirmTime)
	defer cancel()
	for begun := time.Now(); ctx.Err() == nil; time.Sleep(directoryPoll) {
		addresses, complete := (*v.directory.Load())(ctx)
		if complete {
			v.known.retain(addresses)
		}
		v.probeAll(ctx, c, addresses)
		if complete || v.known.presents(c) || time.Since(begun) > directoryWait || time.Since(v.opened) > startupTime {
			return
		}
	}
}

// probeAll returns when an address presents the key of c, or when none does.
func (v *Server) probeAll(ctx context.Context, c *x509.Certificate, addresses []string) {
	candidates := slices.DeleteFunc(slices.Clone(addresses), func(address string) bool {
		return c.VerifyHostname(v.identity.files.serverName(address)) != nil
	})
	pause := min(probeAgain*time.Duration(len(candidates)), probeExpiry)
	matches := make(chan bool, len(candidates))
	for _, address := range candidates {
		go func() { matches <- v.probe(ctx, c, address, pause) }()
	}
	for range candidates {
		if <-matches {
			return
		}
	}
}

// probe reports whether the server at an address presents the key of c. A server that cannot be
// reached keeps the key that it presented last.
func (v *Server) probe(ctx context.Context, c *x509.Certificate, address string, pause time.Duration) bool {
	e := v.known.entry(address)
	select {
	case e.probing <- struct{}{}:
		defer func() { <-e.probing }()
	case <-ctx.Done():
		return false
	}
	matches := e.presented != nil && sameKey(e.presented, c)
	if age := time.Since(e.probed); age < pause || matches && age < probeExpiry {
		return matches
	}
	presented, err := v.certificateAt(ctx, address)
	if ctx.Err() == nil {
		e.probed = time.Now()
	}
	if err != nil {
		return matches
	}
	v.known.mu.Lock()
	defer v.known.mu.Unlock()
	e.presented = presented
	return sameKey(presented, c)
}

func (v *Server) certificateAt(ctx context.Context, address string) (*x509.Certificate, error) {
	raw, err := resolver.Process.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	conn, err := Client(ctx, raw, v.identity.Client(address))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.Certificate(), nil
}

// knownServers holds the certificates that servers have presented, by address.
type knownServers struct {
	mu      sync.Mutex
	entries map[string]*knownServer
}

type knownServer struct {
	probing   chan struct{} // a lock: one probe at a time
	probed    time.Time
	presented *x509.Certificate // written under both locks
}

func (k *knownServers) entry(address string) *knownServer {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.entries == nil {
		k.entries = map[string]*knownServer{}
	}
	if k.entries[address] == nil {
		k.entries[address] = &knownServer{probing: make(chan struct{}, 1)}
	}
	return k.entries[address]
}

// retain forgets the servers that have left the cluster.
func (k *knownServers) retain(addresses []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	kept := make(map[string]*knownServer, len(k.entries))
	for _, address := range addresses {
		if e := k.entries[address]; e != nil {
			kept[address] = e
		}
	}
	k.entries = kept
}

func (k *knownServers) presents(c *x509.Certificate) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, e := range k.entries {
		if e.presented != nil && sameKey(e.presented, c) {
			return true
		}
	}
	return false
}
