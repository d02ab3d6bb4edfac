package pemfile

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"strings"
	"testing"

	"pegasus/netcore/tlsconn/securetest"
)

func certificatesOf(text string) ([]*x509.Certificate, error) {
	f, err := Parse("ca.pem", []byte(text))
	if err != nil {
		return nil, err
	}
	return f.Certificates()
}

func utf16Of(ascii string) string {
	return "\xff\xfe" + strings.Join(strings.Split(ascii, ""), "\x00") + "\x00"
}

func encode(kind string, content []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: content}))
}

func TestFilesAsUsersSaveThemAreRead(t *testing.T) {
	first := securetest.New(t, "a")
	a, b := string(first.PEM), string(securetest.New(t, "b").PEM)
	prefixed := func(prefix, text string) string { return prefix + strings.ReplaceAll(text, "\n", "\n"+prefix) + "\n" }
	cert, _ := first.IssueWith(func(c *x509.Certificate) { c.SerialNumber = big.NewInt(0x7f7e7d) }, "old")
	negative := bytes.Replace(securetest.Parse(t, cert).Raw, []byte{2, 3, 0x7f, 0x7e, 0x7d}, []byte{2, 3, 0x80, 0x7e, 0x7d}, 1)
	for name, text := range map[string]string{
		"plain":                  a + b,
		"CRLF":                   strings.ReplaceAll(a+b, "\n", "\r\n"),
		"CR":                     strings.ReplaceAll(a+b, "\n", "\r"),
		"byte-order marks":       "\ufeff" + a + "\ufeff" + b,
		"UTF-16":                 utf16Of(a + b),
		"no final newlines":      strings.TrimSpace(a) + strings.TrimSpace(b),
		"trailing spaces":        strings.ReplaceAll(a+b, "\n", " \n"),
		"indented":               prefixed("  ", a+b),
		"comments":               "# Z\xfcrich\n-----\n" + a + "\nCertificate:\n    Data:\n        Version: 3 (0x2)\n" + b + "-----",
		"block in a comment":     a + prefixed("# ", string(cert)) + b,
		"other blocks":           a + string(first.Revoke()) + encode("EC PARAMETERS", []byte{1}) + b,
		"negative serial number": a + encode("CERTIFICATE", negative) + b,
	} {
		list, err := certificatesOf(text)
		if err != nil || len(list) != 2 || !list[0].Equal(securetest.Parse(t, []byte(a))) || !list[1].Equal(securetest.Parse(t, []byte(b))) {
			t.Errorf("%s: %d certificates, %v", name, len(list), err)
		}
	}
}

func TestTruncatedBlockIsRefused(t *testing.T) {
	a, b := string(securetest.New(t, "a").PEM), string(securetest.New(t, "b").PEM)
	for n := len("-----B"); n < len(b)-1; n++ {
		for _, text := range []string{a + b[:n], a + b[:n] + a} {
			if _, err := certificatesOf(text); err == nil || !strings.Contains(err.Error(), "ca.pem: block 2 ") {
				t.Fatalf("after %d bytes: %v", n, err)
			}
		}
	}
}

func TestErrorNamesBlockAndCause(t *testing.T) {
	a := string(securetest.New(t, "a").PEM)
	lines := strings.SplitAfter(a, "\n")
	for _, c := range []struct{ text, want string }{
		{"", "ca.pem has no certificate in PEM"},
		{"# old\n" + lines[0] + lines[1] + a, "ca.pem: block 1 (CERTIFICATE, line 2) is truncated"},
		{strings.Join(lines[1:], "") + a, "but has no BEGIN line"},
		{lines[0] + strings.Join(lines[2:], "") + a, "block 1 (CERTIFICATE, line 1) is not a valid certificate"},
		{strings.Replace(a, "\nM", "\n?", 1) + a, "block 1 (CERTIFICATE, line 1) is damaged"},
		{a + utf16Of(a), "is in UTF-16"},
	} {
		if _, err := certificatesOf(c.text); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
}

func TestKeyErrorNamesCauseButNotContent(t *testing.T) {
	a := securetest.New(t, "a")
	cert, key := a.Issue("s")
	_, other := a.Issue("s")
	chain, err := Parse("s.pem", append(key[:len(key):len(key)], cert...))
	if err != nil {
		t.Fatal(err)
	}
	if pair, err := KeyPair(chain, chain); err != nil || !pair.Leaf.Equal(securetest.Parse(t, cert)) {
		t.Errorf("certificate and key in one file: %v", err)
	}
	secret, _ := pem.Decode(key)
	legacy := pem.EncodeToMemory(&pem.Block{
		Type: "EC PRIVATE KEY", Headers: map[string]string{"Proc-Type": "4,ENCRYPTED", "DEK-Info": "AES-256-CBC,00"}, Bytes: secret.Bytes,
	})
	const remedy = "is encrypted, and passphrases are not supported: decrypt the key with `openssl pkey -in s.key "
	for _, c := range []struct{ text, want string }{
		{encode("ENCRYPTED PRIVATE KEY", secret.Bytes), remedy},
		{encode("EC PARAMETERS", []byte{1}) + string(legacy), remedy},
		{string(cert), "s.key has no private key in PEM"},
		{string(other), "for the certificate s.pem: tls: private key does not match"},
		{strings.ReplaceAll(string(key), "\n", " "), "has no END line"},
	} {
		f, err := Parse("s.key", []byte(c.text))
		if err == nil {
			_, err = KeyPair(chain, f)
		}
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), strings.Split(string(key), "\n")[1][:8]) {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
}
