package onebox

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/disk/atomicfile"
	"pegasus/netcore/pemfile"
)

// RevocationList is the file that Revoke maintains in the directory of an authority.
const RevocationList = "crl.pem"

// AuthorityDir returns the directory with the authority of the local cluster in dir.
func AuthorityDir(dir string) string { return filepath.Join(dir, secureDir) }

// Issuance says where a new certificate comes from and goes.
type Issuance struct {
	Authority string // directory with ca.pem and ca.key
	Out       string // path without extension; ".pem" and ".key" must not exist
	Validity  time.Duration
}

// User issues a certificate that logs in as a user and cannot identify a server.
func (i Issuance) User(name string) error {
	if err := access.CheckName(name); err != nil {
		return err
	}
	return i.issue(&x509.Certificate{
		Subject: pkix.Name{CommonName: name}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
}

// Server issues a certificate that identifies a server of a cluster, for its names and addresses.
func (i Issuance) Server(cluster string, hosts []string) error {
	if !clusterName.MatchString(cluster) {
		return fmt.Errorf("%q: want the cluster_name of the servers", cluster)
	}
	for _, h := range hosts {
		if !isHost(h) {
			return fmt.Errorf("%q: want a host name or an IP address, without a port", h)
		}
	}
	return i.issue(serverTemplate(cluster, hosts))
}

func (i Issuance) issue(template *x509.Certificate) error {
	a, err := loadAuthority(i.Authority)
	if err != nil {
		return err
	}
	certFile, keyFile := i.Out+".pem", i.Out+".key"
	for _, file := range []string{certFile, keyFile} {
		if _, err := os.Lstat(file); err == nil {
			return fmt.Errorf("%s already exists", file)
		}
	}
	cert, key, err := sign(template, a, i.Validity)
	if err != nil {
		return err
	}
	if err := createPrivateFile(keyFile, key); err != nil {
		return err
	}
	return createPrivateFile(certFile, cert)
}

// Revoke adds the certificates in the files to the revocation list of the authority in dir, and
// returns the length of the list. Without files it creates an empty list if there is none.
func Revoke(dir string, files []string) (revoked int, err error) {
	a, err := loadAuthority(dir)
	if err != nil {
		return 0, err
	}
	path := filepath.Join(dir, RevocationList)
	list, err := a.nextRevocationList(path)
	if err != nil {
		return 0, err
	}
	for _, file := range files {
		c, err := a.readIssued(file)
		if err != nil {
			return 0, err
		}
		listed := func(e x509.RevocationListEntry) bool { return e.SerialNumber.Cmp(c.SerialNumber) == 0 }
		if !slices.ContainsFunc(list.RevokedCertificateEntries, listed) {
			list.RevokedCertificateEntries = append(list.RevokedCertificateEntries,
				x509.RevocationListEntry{SerialNumber: c.SerialNumber, RevocationTime: time.Now()})
		}
	}
	issuer := *a.cert
	if issuer.KeyUsage == 0 { // unrestricted, as OpenSSL creates it; crypto/x509 wants the bit
		issuer.KeyUsage = x509.KeyUsageCRLSign
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, &issuer, a.key)
	if err != nil {
		return 0, err
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der})
	if err := atomicfile.WriteFile(path, text, 0o644); err != nil {
		return 0, err
	}
	return len(list.RevokedCertificateEntries), nil
}

// nextRevocationList returns the template for the successor of the list in a file.
func (a *authority) nextRevocationList(path string) (*x509.RevocationList, error) {
	next := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now().Add(-clockSkew), NextUpdate: a.cert.NotAfter}
	der, err := readPEM(path, "X509 CRL")
	if errors.Is(err, fs.ErrNotExist) {
		return next, nil
	} else if err != nil {
		return nil, err
	}
	last, err := x509.ParseRevocationList(der)
	if err == nil {
		err = last.CheckSignatureFrom(a.cert)
	}
	if err != nil {
		return nil, fmt.Errorf("%s is not a revocation list of this authority: %w", path, err)
	}
	if last.Number != nil {
		next.Number.Add(next.Number, last.Number)
	}
	next.RevokedCertificateEntries = last.RevokedCertificateEntries
	return next, nil
}

// readIssued reads a certificate that the authority has issued.
func (a *authority) readIssued(path string) (*x509.Certificate, error) {
	der, err := readPEM(path, "CERTIFICATE")
	if err != nil {
		return nil, err
	}
	c, err := x509.ParseCertificate(der)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", path, err)
	case c.Equal(a.cert):
		return nil, fmt.Errorf("%s is the authority itself: remove it from security.authorities instead", path)
	case c.CheckSignatureFrom(a.cert) != nil:
		return nil, fmt.Errorf("%s was issued by another authority, %q", path, c.Issuer)
	}
	return c, nil
}

// readPEM returns the first block of a type in a file.
func readPEM(path, kind string) ([]byte, error) {
	f, err := pemfile.Read(path)
	if err != nil {
		return nil, err
	}
	if blocks := f.Blocks(kind); blocks != nil {
		return blocks[0], nil
	}
	return nil, fmt.Errorf("%s has no PEM block of the type %s", path, kind)
}
