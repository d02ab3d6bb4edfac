package tlsconn

import (
	"context"
	"crypto/x509"
	"errors"
)

type hostsKey struct{}

// WithHosts makes Server.Dial verify a certificate against hosts instead of the dialed address,
// which may be only the result of resolving one of them. There is at least one.
func WithHosts(ctx context.Context, hosts []string) context.Context {
	return context.WithValue(ctx, hostsKey{}, hosts)
}

func expectedHosts(ctx context.Context, address string) []string {
	if hosts, ok := ctx.Value(hostsKey{}).([]string); ok {
		return hosts
	}
	return []string{HostOf(address)}
}

// AsAnyOf calls connect, which verifies a certificate against a host, with the first of hosts. If
// the certificate names another of them instead, it calls connect again with that.
func AsAnyOf[C any](hosts []string, connect func(host string) (C, error)) (C, error) {
	conn, err := connect(hosts[0])
	var mismatch x509.HostnameError
	if !errors.As(err, &mismatch) || mismatch.Host != hosts[0] { // or a fixed name is expected
		return conn, err
	}
	for _, host := range hosts[1:] {
		if mismatch.Certificate.VerifyHostname(host) == nil {
			return connect(host)
		}
	}
	return conn, err
}
