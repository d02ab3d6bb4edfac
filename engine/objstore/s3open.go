package objstore

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"pegasus/netcore/clustertime/timesource"
	"pegasus/netcore/pemfile"
	"pegasus/netcore/resolver"
)

// S3 holds the location and the credential settings of a bucket.
type S3 struct {
	Endpoint string // http:// or https:// and a host; empty for Amazon's
	Region   string // empty: ask the server, which needs an extra permission
	Bucket   string
	Prefix   string // of all keys, a path; empty for none
	// PathStyle puts the bucket into the URL path ("yes") or the host name ("no"), or lets the
	// client choose by the endpoint ("auto" or empty).
	PathStyle string
	CAFile    string // certificates in PEM to trust besides the system's

	Login Login
	// Clock dates the requests, and has the time at which certificates must be valid.
	Clock *timesource.Source

	Encryption string // server-side: empty, "none", or one of the constants below
	KMSKey     string // its id for SSEKMS; empty for the default one of the account
	KeyFile    string // for SSEC: has 32 bytes in Base64
}

// The kinds of server-side encryption: with the server's own key, with a key from its KMS, or with
// a key that each request supplies.
const (
	SSES3  = "SSE-S3"
	SSEKMS = "SSE-KMS"
	SSEC   = "SSE-C"
)

func openS3(s S3, p retryPolicy, t *traffic) (Store, error) {
	if s.Bucket == "" {
		return nil, errors.New("no bucket")
	}
	prefix, err := clean(s.Prefix)
	if err != nil {
		return nil, fmt.Errorf("prefix: %w", err)
	}
	if prefix != "" {
		prefix += "/"
	}
	endpoint, err := url.Parse(s.Endpoint)
	if s.Endpoint == "" {
		endpoint = &url.URL{Scheme: "https", Host: "s3.amazonaws.com"}
	} else if err != nil || endpoint.Host == "" || endpoint.User != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" {
		return nil, errors.New("endpoint: want http:// or https://, a host and perhaps a port") // not quoted: it may contain a password
	}
	secure := endpoint.Scheme == "https"
	sse, err := s.encryption(secure)
	if err != nil {
		return nil, err
	}
	transport, err := s.transport(secure, p.idleTimeout)
	if err != nil {
		return nil, err
	}
	login, err := s.Login.credentials()
	if err != nil {
		return nil, err
	}
	clock := &s3Clock{next: transport, login: login, Source: s.Clock}
	if secure {
		transport.TLSClientConfig.Time = clock.Now
	}
	lookup := map[string]minio.BucketLookupType{"yes": minio.BucketLookupPath, "no": minio.BucketLookupDNS}[s.PathStyle]
	client, err := minio.NewCore(endpoint.Host, &minio.Options{
		Creds: login, Secure: secure, Transport: clock,
		Region: s.Region, BucketLookup: lookup, MaxRetries: 1, // retries are done by the retry policy
	})
	if err != nil {
		return nil, err
	}
	return &bucket{client: client, login: login, clock: clock, name: s.Bucket, prefix: prefix, sse: sse, traffic: t, retryPolicy: p, anyRegion: s.Region == ""}, nil
}

func (s S3) encryption(secure bool) (encrypt.ServerSide, error) {
	switch s.Encryption {
	case "", "none":
		return nil, nil
	case SSES3:
		return encrypt.NewSSE(), nil
	case SSEKMS:
		return encrypt.NewSSEKMS(s.KMSKey, nil)
	case SSEC:
		if !secure {
			return nil, errors.New("SSE-C sends the key with each request: the endpoint must be https://")
		}
		text, err := os.ReadFile(s.KeyFile)
		if err != nil {
			return nil, err
		}
		key, err := base64.StdEncoding.DecodeString(strings.TrimSpace(string(text)))
		if err != nil || len(key) != 32 {
			return nil, fmt.Errorf("%s does not contain 32 bytes in Base64", s.KeyFile) // the base64 error could reveal part of the key
		}
		return encrypt.NewSSEC(key)
	}
	return nil, fmt.Errorf("unknown encryption %q", s.Encryption)
}

func (s S3) transport(secure bool, patience time.Duration) (*http.Transport, error) {
	t, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	t.ResponseHeaderTimeout = patience
	t.DialContext = dialWithIdleTimeout(resolver.Process.DialContext, patience)
	if s.CAFile == "" || !secure {
		return t, nil
	}
	pool := t.TLSClientConfig.RootCAs
	if pool == nil {
		if pool, err = x509.SystemCertPool(); err != nil {
			pool = x509.NewCertPool()
		}
	}
	if err := pemfile.AddAuthorities(pool, s.CAFile); err != nil {
		return nil, err
	}
	t.TLSClientConfig.RootCAs = pool
	return t, nil
}

// idleTimeoutConn is a connection with an idle timeout. A rate-limited request may take arbitrarily
// long, so there is no overall deadline.
type idleTimeoutConn struct {
	net.Conn
	patience time.Duration
}

type dialer func(ctx context.Context, network, address string) (net.Conn, error)

// dialWithIdleTimeout adds the idle timeout to the connections of dial.
func dialWithIdleTimeout(dial dialer, patience time.Duration) dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, min(patience, 30*time.Second))
		defer cancel()
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &idleTimeoutConn{Conn: c, patience: patience}, nil
	}
}

func (m *idleTimeoutConn) Read(b []byte) (int, error) {
	if err := m.SetReadDeadline(time.Now().Add(m.patience)); err != nil {
		return 0, err
	}
	return m.Conn.Read(b)
}

// Write also extends the read deadline, because the response follows the request.
func (m *idleTimeoutConn) Write(b []byte) (int, error) {
	if err := m.SetDeadline(time.Now().Add(m.patience)); err != nil {
		return 0, err
	}
	return m.Conn.Write(b)
}
