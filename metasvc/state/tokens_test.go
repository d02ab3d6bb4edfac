package state

import (
	"bytes"
	"testing"
)

func TestLogoutsAreBoundedAndExpire(t *testing.T) {
	s := New()
	apply := func(b Body) { s.Apply(&Command{Body: b}, new(Delta)) }
	apply(&SetTokens{Key: []byte("the first key")})
	apply(Logout("bob.b", 1000, 1))
	for i := range int64(3 * maxLogouts) {
		apply(Logout("ann", 2000+2*i, 1))
	}
	// A server of an earlier release writes the options into its snapshot, but not Book.Logouts.
	old := *s.Access()
	old.Logouts = nil
	read, err := ReadSnapshot(s.appendSnapshot(nil, &old))
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(read.AppendSnapshot(nil), s.AppendSnapshot(nil)) {
		t.Error("the logouts are not restored from the options")
	}
	b := s.Access()
	for i := range int64(3 * maxLogouts) {
		if !b.LoggedOut("ann", 2000+2*i) {
			t.Errorf("logout %d was forgotten", i)
		}
	}
	if b.LoggedOut("ann", 2000+6*maxLogouts-3) || b.LoggedOut("bob.b", 999) || !b.LoggedOut("bob.b", 1000) {
		t.Errorf("other logins are affected: %+v", b.Logouts)
	}
	if len(s.options) != maxLogouts+2 || b.Revision != s.revision {
		t.Errorf("%d options, revision %d of %d", len(s.options), b.Revision, s.revision)
	}
	apply(Logout("eve", 9000, 8000))
	if len(s.options) != 1 || len(s.Access().Logouts) != 1 {
		t.Errorf("expired logins are kept: %v", s.options)
	}
}

func TestTokenKeyStaysOutOfBackups(t *testing.T) {
	s, first, second := New(), []byte("the first key"), []byte("the second key")
	for _, b := range []Body{&SetTokens{Key: first}, RotateTokenKey(second, 1)} {
		s.ApplyAt(1, &Command{Body: b}, new(Delta))
	}
	if snapshot := s.AppendSnapshot(nil); !bytes.Equal(s.Access().Tokens, second) || bytes.Contains(snapshot, first) {
		t.Errorf("the key is %q", s.Access().Tokens)
	}
	if bytes.Contains(s.AppendBackup(nil), second) {
		t.Error("a backup has the key")
	}
	s.MarkRestored()
	if s.Access().Tokens != nil {
		t.Error("a restored state keeps the key")
	}
}
