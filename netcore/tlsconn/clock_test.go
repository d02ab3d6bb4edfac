package tlsconn

import (
	"io"
	"testing"
	"time"

	"pegasus/netcore/clustertime/timesource"
	"pegasus/netcore/tlsconn/securetest"
)

func TestCertificatesAreCheckedByTheGivenClock(t *testing.T) {
	var f Files
	f.Certificate, f.Key, f.Authorities = securetest.New(t, "a").Write(t.TempDir(), "127.0.0.1")
	open := func(offset time.Duration) *Server {
		clock := new(timesource.Source)
		v, err := Open(Settings{Mode: Required, Files: f, Clock: clock})
		if err != nil {
			t.Fatal(err)
		}
		clock.Use(func() time.Time { return time.Now().Add(offset) })
		return v
	}
	echo := func(from, to *Server) error {
		conn, err := from.Dial(t.Context(), serve(t, to))
		if err != nil {
			return err
		}
		defer conn.Close()
		if _, err = conn.Write([]byte("hello")); err == nil {
			_, err = io.ReadFull(conn, make([]byte, 5))
		}
		return err
	}
	valid, expired := open(time.Hour), open(365*24*time.Hour)
	if err := echo(valid, valid); err != nil {
		t.Errorf("within the validity: %v", err)
	}
	if echo(expired, valid) == nil {
		t.Error("an expired certificate of a listener was accepted")
	}
	if echo(valid, expired) == nil {
		t.Error("an expired certificate of a dialer was accepted")
	}
	if s := expired.Status(); s.At.Before(s.Expiry) {
		t.Errorf("the status is of %v, before the expiry at %v", s.At, s.Expiry)
	}
}
