// Package pemfile reads certificates, private keys and revocation lists in PEM. The standard
// library skips a damaged block, so that an authority or a revocation would be missing unnoticed.
// Here it is an error that names the file, the block and the cause, but never the content.
//
// Text between blocks, blocks of other types, indentation and the encodings of package textfile are
// accepted. The package does not verify certificates.
package pemfile

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"pegasus/netcore/textfile"
)

// File is a PEM file whose blocks are all complete. It may have none.
type File struct {
	path   string
	blocks []block
}

type block struct {
	*pem.Block
	place string // for errors
}

// Read reads and parses a file.
func Read(path string) (*File, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return Parse(path, content)
}

var (
	boundary = regexp.MustCompile(`^-----(BEGIN|END)\b ?([A-Z0-9 ]{0,40})`)
	// joined separates concatenated files of which the first has no final newline.
	joined = regexp.MustCompile(`(-----END [A-Z0-9 ]+-----)\x{feff}?(-----BEGIN)`)
)

// Parse parses the content of the file at path.
func Parse(path string, content []byte) (*File, error) {
	f := &File{path: path}
	var open []string // the lines of the current block
	var place, line string
	for n, text := range strings.Split(string(textfile.Text(content)), "\n") {
		for line = range strings.SplitSeq(joined.ReplaceAllString(strings.TrimSpace(text), "$1\r$2"), "\r") {
			line = strings.Trim(line, " \t\ufeff")
			switch m := boundary.FindStringSubmatch(line); {
			case strings.Contains(line, "B\x00E\x00G\x00I\x00N"):
				return nil, fmt.Errorf("%s: line %d is in UTF-16: save the whole file as UTF-8", path, n+1)
			case m == nil && open == nil: // text between blocks
			case m == nil:
				open = append(open, line)
			case m[1] == "BEGIN" && open != nil:
				return nil, fmt.Errorf("%s is truncated: it has no END line", place)
			case m[1] == "BEGIN":
				open, place = []string{line}, fmt.Sprintf("%s: block %d (%s, line %d)", path, len(f.blocks)+1, m[2], n+1)
			case open == nil:
				return nil, fmt.Errorf("%s: block %d (%s) ends in line %d, but has no BEGIN line", path, len(f.blocks)+1, m[2], n+1)
			default:
				b, _ := pem.Decode([]byte(strings.Join(append(open, line), "\n")))
				if b == nil {
					return nil, fmt.Errorf("%s is damaged: want base64 between matching BEGIN and END lines", place)
				}
				f.blocks, open = append(f.blocks, block{b, place}), nil
			}
		}
	}
	if open != nil {
		return nil, fmt.Errorf("%s is truncated: it has no END line", place)
	}
	if strings.HasPrefix(line, "-----B") && strings.HasPrefix("-----BEGIN", line) {
		return nil, fmt.Errorf("%s: block %d is truncated in its BEGIN line", path, len(f.blocks)+1)
	}
	return f, nil
}

// Blocks returns the contents of the blocks of one type.
func (f *File) Blocks(kind string) (contents [][]byte) {
	for _, b := range f.blocks {
		if b.Type == kind {
			contents = append(contents, b.Bytes)
		}
	}
	return contents
}

// Certificates returns the certificates, of which there must be at least one.
func (f *File) Certificates() (list []*x509.Certificate, err error) {
	for _, b := range f.blocks {
		if b.Type != "CERTIFICATE" {
			continue
		}
		switch c, err := x509.ParseCertificate(b.Bytes); {
		case err == nil:
			list = append(list, c)
		case len(f.blocks) > 1 && strings.Contains(err.Error(), "negative serial number"):
			// Bundles of public authorities have such a certificate, which is intact.
		default:
			return nil, fmt.Errorf("%s is not a valid certificate: %w", b.place, err)
		}
	}
	if list == nil {
		return nil, fmt.Errorf("%s has no certificate in PEM", f.path)
	}
	return list, nil
}

// AddAuthorities adds the certificates of the file at path to a pool.
func AddAuthorities(pool *x509.CertPool, path string) error {
	f, err := Read(path)
	if err != nil {
		return err
	}
	list, err := f.Certificates()
	for _, c := range list {
		pool.AddCert(c)
	}
	return err
}

// KeyPair combines a certificate chain with the first private key of a file.
func KeyPair(chain, key *File) (pair tls.Certificate, err error) {
	if _, err := chain.Certificates(); err != nil {
		return pair, err
	}
	i := slices.IndexFunc(key.blocks, func(b block) bool { return strings.HasSuffix(b.Type, "PRIVATE KEY") })
	if i < 0 {
		return pair, fmt.Errorf("%s has no private key in PEM", key.path)
	}
	k := key.blocks[i]
	if k.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(k.Headers["Proc-Type"], "ENCRYPTED") {
		return pair, fmt.Errorf("%s is encrypted, and passphrases are not supported: decrypt the key with "+
			"`openssl pkey -in %s -out NEW_FILE`, and restrict who can read the new file", k.place, key.path)
	}
	var text []byte
	for _, b := range chain.blocks {
		text = append(text, pem.EncodeToMemory(b.Block)...)
	}
	if pair, err = tls.X509KeyPair(text, pem.EncodeToMemory(k.Block)); err != nil {
		return pair, fmt.Errorf("%s is not a usable key for the certificate %s: %w", k.place, chain.path, err)
	}
	return pair, nil
}
