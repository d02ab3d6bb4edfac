package transfer

import (
	"context"
	"errors"
	"fmt"
)

// Probe reports whether Fetch could talk to the server at addr. It asks for a transfer that does
// not exist, which passes TLS and the login, and which every release refuses without logging it.
func Probe(ctx context.Context, addr string, o Options) error {
	o = o.withDefaults()
	conn, err := o.Dial(ctx, addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	l := newLink(conn, 0, o.Timeout)
	if err = l.send(header{kind: kindOpen, offset: o.clusterTag()}, o.Node[:]); err == nil {
		_, err = l.answer(kindManifest, maxManifest)
	}
	switch {
	case err == nil, errors.Is(err, ErrUnknown):
		return nil
	case ctx.Err() != nil:
		return errors.New("the port accepts connections, but does not answer")
	}
	return fmt.Errorf("the request was rejected: %w", err)
}
