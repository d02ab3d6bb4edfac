package onebox

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"pegasus/netcore/pemfile"
	"pegasus/netcore/tlsconn"
)

// The files of a secured cluster. Only their owner can read them. An existing file is never
// replaced, because copies of it may be in use.
const (
	fileAuthority    = "ca.pem"
	fileAuthorityKey = "ca.key"
	fileCertificate  = "server.pem"
	fileKey          = "server.key"
	fileSecret       = "cluster.secret"
	filePassword     = "admin.password"
	fileMasterKey    = "master.key"
)

// adminName is the first administrator.
const adminName = "admin"

const (
	authorityTime   = 10 * 365 * 24 * time.Hour
	certificateTime = 2 * 365 * 24 * time.Hour
	// clockSkew allows for machines whose clocks are behind.
	clockSkew = time.Hour
)

// authority signs the certificates of a cluster.
type authority struct {
	cert    *x509.Certificate
	key     crypto.Signer
	pem     []byte
	cluster string // for which issue makes certificates
}

// openAuthority loads the authority in a directory, and first creates one for the cluster if there
// is none.
func openAuthority(dir, cluster string) (*authority, error) {
	certFile, keyFile := filepath.Join(dir, fileAuthority), filepath.Join(dir, fileAuthorityKey)
	if _, err := os.Stat(keyFile); errors.Is(err, fs.ErrNotExist) {
		if err := makeAuthority(certFile, keyFile, cluster); err != nil {
			return nil, err
		}
	}
	a, err := loadAuthority(dir)
	if err == nil {
		a.cluster = cluster
	}
	return a, err
}

// loadAuthority reads the authority in a directory.
func loadAuthority(dir string) (*authority, error) {
	certFile, keyFile := filepath.Join(dir, fileAuthority), filepath.Join(dir, fileAuthorityKey)
	chain, chainErr := pemfile.Read(certFile)
	secret, secretErr := pemfile.Read(keyFile)
	if err := cmp.Or(chainErr, secretErr); err != nil {
		return nil, fmt.Errorf("the authority in %s: %w", dir, err)
	}
	pair, err := pemfile.KeyPair(chain, secret)
	if err != nil {
		return nil, fmt.Errorf("the authority in %s: %w", dir, err)
	}
	key, ok := pair.PrivateKey.(crypto.Signer)
	if !ok || !pair.Leaf.IsCA {
		return nil, fmt.Errorf("%s is not the certificate of an authority", certFile)
	}
	text, err := os.ReadFile(certFile)
	if err != nil {
		return nil, err
	}
	return &authority{cert: pair.Leaf, key: key, pem: text}, nil
}

func makeAuthority(certFile, keyFile, cluster string) error {
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: "authority of the Pegasus cluster " + cluster}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	cert, key, err := sign(c, nil, authorityTime)
	if err != nil {
		return err
	}
	if err := createPrivateFile(certFile, cert); err != nil {
		return err
	}
	return createPrivateFile(keyFile, key)
}

// issue creates a server certificate for hosts, unless the directory already has one.
func (a *authority) issue(dir string, hosts []string) error {
	if _, err := os.Stat(filepath.Join(dir, fileCertificate)); err == nil {
		return nil
	}
	cert, key, err := sign(serverTemplate(a.cluster, hosts), a, certificateTime)
	if err != nil {
		return err
	}
	if err := replace(filepath.Join(dir, fileKey), key); err != nil { // a key without a certificate is useless
		return err
	}
	return createPrivateFile(filepath.Join(dir, fileCertificate), cert)
}

// clusterName matches the values of cluster_name.
var clusterName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,64}$`)

func serverTemplate(cluster string, hosts []string) *x509.Certificate {
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: hosts[0]}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}, // a server also connects to other servers
	}
	// A name with an empty label is not a valid URI host; such a cluster relies on its secret.
	if !slices.Contains(strings.Split(cluster, "."), "") {
		c.URIs = append(c.URIs, tlsconn.ServerURI(cluster))
	}
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else {
			c.DNSNames = append(c.DNSNames, h)
		}
	}
	return c
}

// sign issues a certificate, self-signed if by is nil, and returns it with its new key.
func sign(c *x509.Certificate, by *authority, lasts time.Duration) (cert, key []byte, err error) {
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	if c.SerialNumber, err = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127)); err != nil {
		return nil, nil, err
	}
	c.NotBefore, c.NotAfter = time.Now().Add(-clockSkew), time.Now().Add(lasts)
	parent, with := c, crypto.Signer(k)
	if by != nil {
		parent, with = by.cert, by.key
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, &k.PublicKey, with)
	if err != nil {
		return nil, nil, err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(k)
	if err != nil {
		return nil, nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), nil
}

// createPrivateFile creates a file that only its owner can read, unless it exists.
func createPrivateFile(path string, text []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".new-") // makes the creation atomic
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = f.Write(text)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := os.Link(f.Name(), path); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

func replace(path string, text []byte) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return createPrivateFile(path, text)
}

// createSecret creates a file with a line that encodes the given number of random bytes, unless it
// exists.
func createSecret(path string, bytes int) error {
	b := make([]byte, bytes)
	rand.Read(b)
	return createPrivateFile(path, []byte(base64.RawURLEncoding.EncodeToString(b)+"\n"))
}

// createMasterKey creates a master key for encryption at rest, unless the file exists.
func createMasterKey(path string) error {
	b := make([]byte, masterKeyBytes)
	rand.Read(b)
	return createPrivateFile(path, fmt.Appendf(nil, "%x\n", b))
}

const masterKeyBytes = 32

// The random bytes in the cluster secret and in the password, which people have to type.
const (
	secretBytes   = 32
	passwordBytes = 15
)
