package clientlib

import (
	"errors"
	"slices"
	"testing"
)

func TestFirstReadablePositionFollowsTheNearestDamage(t *testing.T) {
	for _, c := range []struct {
		from    string
		damaged [][2]string // inclusive
		want    string
	}{
		{"k149", [][2]string{{"k149", "k173s"}}, "k173s\x00"},
		{"k149", [][2]string{{"k149", "k149"}}, "k149\x00"},
		{"k149", [][2]string{{"k149", "k173"}, {"k3", "k35"}}, "k173\x00"},
		{"a\xff\xff", [][2]string{{"a", "b\xff\x01"}}, "b\xff\x01\x00"},
		{"\x00\x00", [][2]string{{"", "\x00\x05hello"}}, "\x00\x05hello\x00"},
	} {
		got, err := firstReadable([]byte(c.from), func(key []byte) (bool, error) {
			return !slices.ContainsFunc(c.damaged, func(r [2]string) bool { return r[0] <= string(key) && string(key) <= r[1] }), nil
		})
		if string(got) != c.want || err != nil {
			t.Errorf("from %q with %q: got %q, %v; want %q", c.from, c.damaged, got, err, c.want)
		}
	}
}

func TestSearchForReadablePositionEnds(t *testing.T) {
	reads := 0
	got, err := firstReadable([]byte("k149"), func(key []byte) (bool, error) { reads++; return string(key) >= "k2", nil })
	if string(got) != "k2" || err != nil || reads > 3*256 {
		t.Errorf("damage that ends with a prefix: %q, %v after %d reads", got, err, reads)
	}
	if got, err := firstReadable([]byte("k"), func([]byte) (bool, error) { return false, nil }); got != nil || err != nil {
		t.Errorf("without a readable position: %q, %v", got, err)
	}
	if _, err := firstReadable([]byte("k"), func([]byte) (bool, error) { return false, ErrTimeout }); !errors.Is(err, ErrTimeout) {
		t.Errorf("with a failing read: %v", err)
	}
}
