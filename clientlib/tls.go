package clientlib

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"

	"pegasus/clientlib/internal/hostdial"
	"pegasus/netcore/tlsconn"
)

// TLSFiles names the PEM files for TLS connections. The files may change while the client is in
// use; new connections pick them up within a second.
type TLSFiles struct {
	// Authorities holds the CA certificates that sign server certificates. Default: the system's
	// CAs.
	Authorities string
	// Certificate and Key are the client certificate, for clusters that require one. Default: none.
	Certificate, Key string
	// ServerName is the name expected in every server certificate. Default: the advertised host.
	ServerName string
}

// errNeedsTLS is the error of a plaintext connection to a server that requires TLS.
var errNeedsTLS = errors.New("the server requires TLS: set Options.TLS or Options.TLSFiles, or PEGASUS_TLS_AUTHORITIES")

// TLSFromEnvironment returns the settings in PEGASUS_TLS_AUTHORITIES, PEGASUS_TLS_CERTIFICATE,
// PEGASUS_TLS_KEY and PEGASUS_TLS_SERVER_NAME, or nil if none is set. They let a program adopt TLS
// without a code change.
func TLSFromEnvironment() *TLSFiles {
	f := TLSFiles{
		Authorities: os.Getenv("PEGASUS_TLS_AUTHORITIES"), ServerName: os.Getenv("PEGASUS_TLS_SERVER_NAME"),
		Certificate: os.Getenv("PEGASUS_TLS_CERTIFICATE"), Key: os.Getenv("PEGASUS_TLS_KEY"),
	}
	if f == (TLSFiles{}) {
		return nil
	}
	return &f
}

// chooseDialer creates a plaintext or TLS dialer, according to the options.
func (o *Options) chooseDialer() error {
	files := o.TLSFiles
	if o.Dial == nil {
		o.Dial = o.names.Dial
		if o.TLS == nil && files == nil {
			files = TLSFromEnvironment()
		}
	}
	o.dialer = &hostdial.Dialer{Dial: o.Dial, Resolve: o.Resolve}
	o.dialer.Prefetch = o.prefetch
	var configure func(host string) *tls.Config
	switch {
	case o.TLS != nil && files != nil:
		return errors.New("clientlib: both Options.TLS and Options.TLSFiles are given")
	case o.TLS != nil:
		configure = func(host string) *tls.Config {
			config := o.TLS.Clone()
			config.ServerName = cmp.Or(config.ServerName, host)
			return config
		}
	case files != nil:
		id, err := tlsconn.Load(tlsconn.Files{
			Certificate: files.Certificate, Key: files.Key, Authorities: files.Authorities, Name: files.ServerName,
		})
		if err != nil {
			return fmt.Errorf("clientlib: TLS: %w", err)
		}
		o.certified = files.Certificate != ""
		configure = func(host string) *tls.Config { return id.Fresh().Client(host) }
	default:
		return nil
	}
	o.covered = true
	o.dialer.Handshake = func(ctx context.Context, conn net.Conn, host string) (net.Conn, error) {
		below := &bufferedConn{Conn: conn}
		covered, err := tlsconn.Client(ctx, below, configure(host))
		if err != nil {
			return nil, &net.OpError{Op: "TLS", Net: "tcp", Addr: conn.RemoteAddr(), Err: tlsconn.Explain(err)}
		}
		return &tlsConn{covered, below}, nil
	}
	return nil
}

// Connect dials a server of the cluster as the client does, with TLS if configured. It is meant for
// traffic other than RPCs, such as the servers' HTTP pages.
func (c *Client) Connect(ctx context.Context, address string) (net.Conn, error) {
	conn, err := c.opt.dialer.Connect(ctx, address)
	if err != nil {
		return nil, &OpError{Op: "CONNECT", Partition: -1, Node: address, Class: ErrRetriable, Cause: err}
	}
	return conn, nil
}
