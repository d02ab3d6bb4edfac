package tlsconn

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"pegasus/netcore/clustertime/timesource"
	"pegasus/netcore/pemfile"
)

// Files are the PEM files with a program's certificate and trusted authorities. They may change
// while it runs.
type Files struct {
	Certificate string // followed by its intermediates; empty: none
	Key         string
	Authorities string // empty: those of the system; it may also hold revocation lists in PEM
	// RevocationList holds CRLs of the authorities, in PEM or DER. Empty: none.
	RevocationList string
	// Name is the name that server certificates must be valid for. Empty: the dialed host.
	Name string
}

// Identity holds the last usable content of the files.
type Identity struct {
	files    Files
	verify   func(*certBundle, time.Time) error // further conditions for using the files; may be nil
	clock    *timesource.Source
	now      atomic.Pointer[certBundle]
	rejected atomic.Pointer[error] // why the files are not in use; nil if they are

	mu         sync.Mutex // guards the following fields, which track reloads
	seen       contents
	refused    contents // unusable at the last reload
	reported   bool     // refused has been reported
	lastReload time.Time
}

// contents are those of the certificate, the key, the authorities and the revocation list.
type contents [4][]byte

func (c *contents) equal(o *contents) bool { return slices.EqualFunc(c[:], o[:], bytes.Equal) }

// certBundle holds the parsed files.
type certBundle struct {
	certificates  []tls.Certificate
	intermediates []*x509.Certificate // follow the certificate in its file
	authorities   *x509.CertPool      // nil: those of the system
	revoked       revokedSet
	issuer        *x509.Certificate // of a server: the authority that expires first
}

func (b *certBundle) leaf() *x509.Certificate { return b.certificates[0].Leaf }

// verifyConnection implements tls.Config.VerifyConnection.
func (b *certBundle) verifyConnection(s tls.ConnectionState) error {
	return b.revoked.check(s.VerifiedChains)
}

// Load reads the files.
func Load(f Files) (*Identity, error) { return load(f, nil, nil) }

func load(f Files, clock *timesource.Source, verify func(*certBundle, time.Time) error) (*Identity, error) {
	i := &Identity{files: f, clock: clock, verify: verify, lastReload: time.Now()}
	c, err := f.read()
	if err != nil {
		return nil, err
	}
	p, err := i.parse(&c)
	if err != nil {
		return nil, err
	}
	i.seen = c
	i.now.Store(p)
	return i, nil
}

// paths returns the paths in the order of contents.
func (f *Files) paths() [4]string {
	return [...]string{f.Certificate, f.Key, f.Authorities, f.RevocationList}
}

func (f *Files) read() (c contents, err error) {
	for i, path := range f.paths() {
		if path == "" {
			continue
		}
		if c[i], err = os.ReadFile(path); err != nil {
			return c, err
		}
	}
	return c, nil
}

func (i *Identity) parse(c *contents) (*certBundle, error) {
	f, p, now := &i.files, &certBundle{revoked: revokedSet{}}, i.clock.Now()
	var parsed [len(c)]*pemfile.File
	var err error
	for n, path := range f.paths() {
		if parsed[n], err = pemfile.Parse(path, c[n]); err != nil {
			return nil, err
		}
	}
	chain, key, authorities, revocations := parsed[0], parsed[1], parsed[2], parsed[3]
	if f.Certificate != "" {
		pair, err := pemfile.KeyPair(chain, key)
		if err != nil {
			return nil, err
		}
		if now.After(pair.Leaf.NotAfter) {
			return nil, fmt.Errorf("certificate %s: expired on %s", f.Certificate, pair.Leaf.NotAfter.Format(time.DateTime))
		} else if now.Before(pair.Leaf.NotBefore) {
			return nil, fmt.Errorf("certificate %s: not valid before %s", f.Certificate, pair.Leaf.NotBefore.Format(time.DateTime))
		}
		p.certificates = []tls.Certificate{pair}
		if p.intermediates, err = x509.ParseCertificates(slices.Concat(pair.Certificate[1:]...)); err != nil {
			return nil, fmt.Errorf("certificate %s: %w", f.Certificate, err)
		}
	}
	var issuers []*x509.Certificate
	if f.Authorities != "" {
		if issuers, err = authorities.Certificates(); err != nil {
			return nil, err
		}
		p.authorities = x509.NewCertPool()
		for _, a := range issuers {
			p.authorities.AddCert(a)
		}
	}
	issuers = append(issuers, p.intermediates...)
	if err := p.revoked.add(authorities.Blocks(pemCRL), issuers); err != nil {
		return nil, fmt.Errorf("authorities %s: %w", f.Authorities, err)
	}
	lists := revocations.Blocks(pemCRL)
	if f.RevocationList != "" && lists == nil {
		lists = [][]byte{c[3]} // DER
	}
	if err := p.revoked.add(lists, issuers); err != nil {
		return nil, fmt.Errorf("revocation list %s: %w", f.RevocationList, err)
	}
	if i.verify != nil {
		if err := i.verify(p, now); err != nil {
			return nil, fmt.Errorf("certificate %s: %w", f.Certificate, err)
		}
	}
	return p, nil
}

// Reload reloads the files if they have changed, and reports whether it did. Unusable files are
// reported once, at the second consecutive reload, because a certificate and its key are not
// replaced at the same moment. Meanwhile the previous content stays in use.
func (i *Identity) Reload() (changed bool, err error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.lastReload = time.Now()
	c, err := i.files.read()
	if err == nil && c.equal(&i.seen) {
		i.refused, i.reported = contents{}, false
		i.rejected.Store(nil)
		return false, nil
	}
	var p *certBundle
	if err == nil {
		p, err = i.parse(&c)
	}
	if err == nil {
		i.seen, i.refused, i.reported = c, contents{}, false
		i.now.Store(p)
		i.rejected.Store(nil)
		return true, nil
	}
	if !c.equal(&i.refused) {
		i.refused, i.reported = c, false
		return false, nil
	}
	cause := err // a copy, because the returns below assign to err
	i.rejected.Store(&cause)
	if i.reported {
		return false, nil
	}
	i.reported = true
	return false, fmt.Errorf("the previous ones stay in use: %w", err)
}

// watch reloads the files periodically until ctx ends, and calls report for a change or an error.
// each is called after every attempt.
func (i *Identity) watch(ctx context.Context, every time.Duration, each func(), report func(err error)) {
	t := time.NewTicker(every)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			if changed, err := i.Reload(); changed || err != nil {
				report(err)
			}
			each()
		}
	}
}

// Server returns a server configuration that follows the files. A client certificate must be valid
// if presented; with must, it is also required.
func (i *Identity) Server(must bool) *tls.Config {
	auth := tls.VerifyClientCertIfGiven
	if must {
		auth = tls.RequireAndVerifyClientCert
	}
	// Connections are long-lived, so session tickets are not worth their bytes. A resumed session
	// would also skip certificate verification, although the authorities may have changed.
	base := &tls.Config{MinVersion: tls.VersionTLS12, SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true, ClientAuth: auth}
	base.Time = i.clock.Now
	var last atomic.Pointer[cachedConfig]
	base.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		p := i.now.Load()
		if m := last.Load(); m != nil && m.of == p {
			return m.config, nil
		}
		c := base.Clone()
		c.GetConfigForClient = nil
		c.Certificates, c.ClientCAs, c.VerifyConnection = p.certificates, p.authorities, p.verifyConnection
		last.Store(&cachedConfig{p, c})
		return c, nil
	}
	return base
}

// cachedConfig caches the configuration built from a bundle.
type cachedConfig struct {
	of     *certBundle
	config *tls.Config
}

// Client is the configuration for one connection to an address.
func (i *Identity) Client(address string) *tls.Config {
	p := i.now.Load()
	return &tls.Config{
		MinVersion: tls.VersionTLS12, DynamicRecordSizingDisabled: true, ServerName: i.files.serverName(address),
		Certificates: p.certificates, RootCAs: p.authorities, VerifyConnection: p.verifyConnection, Time: i.clock.Now,
	}
}

// serverName is the name that the certificate of the server at an address must be valid for.
func (f *Files) serverName(address string) string {
	if f.Name != "" {
		return f.Name
	}
	return HostOf(address)
}

// minReloadInterval is the minimum interval between reloads by Fresh.
const minReloadInterval = time.Second

// Fresh reloads the files unless that was just done. It is for programs without a watcher.
func (i *Identity) Fresh() *Identity {
	i.mu.Lock()
	due := time.Since(i.lastReload) >= minReloadInterval
	i.mu.Unlock()
	if due {
		_, _ = i.Reload() // on an error the previous content stays in use
	}
	return i
}

// HostOf is the host of host:port.
func HostOf(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return host
}

// Explain rewords a client's handshake error in terms of its configuration.
func Explain(err error) error {
	var record tls.RecordHeaderError
	var unknown x509.UnknownAuthorityError
	var name x509.HostnameError
	switch {
	case errors.As(err, &record), errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET):
		return fmt.Errorf("the server does not speak TLS, or ended the connection: %v", err) // not wrapped: it is no failure of the network
	case errors.As(err, &unknown):
		return fmt.Errorf("the authority of the server's certificate is not among the given ones: %w", err)
	case errors.As(err, &name):
		return fmt.Errorf("the server's certificate is for another name: %w", err)
	}
	return fmt.Errorf("TLS handshake: %w", err)
}
