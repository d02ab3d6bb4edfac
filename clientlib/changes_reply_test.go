package clientlib

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"pegasus/netcore/proto"
)

// feedAt returns a feed without a cluster whose partitions are all at one decree.
func feedAt(partitions int, decree int64, o Options) *Changes {
	c := &Changes{partial: partialMutations{}, t: &Table{client: &Client{opt: o}}}
	c.grow(partitions)
	for part := range c.next {
		c.next[part] = decree
	}
	return c
}

func TestOnlyAReplyWithoutProgressEndsAPartition(t *testing.T) {
	t.Parallel()
	type reply = proto.ChangesResponse
	end := func(part int) changesAnswer { return changesAnswer{part: part, resp: reply{Next: 10}} }
	split := changesAnswer{resp: reply{Next: 10, Partitions: 4, SplitAt: 9}}
	for _, c := range []struct {
		name    string
		replies []changesAnswer // after partition 1 of 2 has reported its end
		want    bool
	}{
		{"no reply", nil, false},
		{"end", []changesAnswer{end(0)}, true},
		{"entries without records", []changesAnswer{{resp: reply{Next: 12}}}, false},
		{"primary that is behind", []changesAnswer{{resp: reply{Next: 8}}}, false},
		{"changes lost after the end", []changesAnswer{end(0), {resp: reply{Err: proto.ErrObjectNotFound}}}, false},
		{"second split after the end", []changesAnswer{end(0), {resp: reply{Err: proto.ErrParentPartitionMisused, Partitions: 8}}}, false},
		{"split after the end", []changesAnswer{end(0), split}, false},
		{"end of the parent only", []changesAnswer{split, end(0)}, false},
		{"end of the child only", []changesAnswer{split, end(2)}, false},
		{"end of both halves while the other split is paused", []changesAnswer{split, end(0), end(2)}, true},
	} {
		feed := feedAt(2, 10, Options{})
		for _, a := range append([]changesAnswer{end(1)}, c.replies...) {
			if err := feed.handleReply(t.Context(), &a); (err != nil) != (a.resp.Err != proto.ErrOK) {
				t.Errorf("%s: reply %+v: error %v", c.name, a.resp, err)
			}
		}
		if got := feed.AtEnd(); got != c.want {
			t.Errorf("%s: AtEnd is %t", c.name, got)
		}
	}
}

// rejectsEmpty is a Compressor that cannot decompress an empty value.
type rejectsEmpty struct{ Compressor }

func (rejectsEmpty) Decompress(dst, value []byte) ([]byte, error) {
	if len(value) == 0 {
		return nil, errors.New("empty value")
	}
	return append(dst, value...), nil
}

func TestFeedDoesNotPassAValueThatItCannotDecompress(t *testing.T) {
	t.Parallel()
	key, good := []byte("\x00\x01k"), []byte("v")
	changes := []proto.RecordChange{
		{Decree: 10, Key: key, Value: good}, {Decree: 11, Key: key, Value: good}, {Decree: 11, Key: key}, {Decree: 12, Key: key, Value: good},
	}
	feed := feedAt(1, 10, Options{Compressor: rejectsEmpty{}})
	if err := feed.handleReply(t.Context(), &changesAnswer{resp: proto.ChangesResponse{Next: 13, Changes: changes}}); err != nil {
		t.Fatal(err)
	}
	if change, err := feed.Next(t.Context()); err != nil || change.Decree != 10 {
		t.Fatalf("the first change is %+v: %v", change, err)
	}
	err := feed.handleReply(t.Context(), &changesAnswer{resp: proto.ChangesResponse{Next: 13, Changes: changes[1:]}})
	if !errors.Is(err, ErrReply) || len(feed.ready) != 0 || feed.next[0] != 11 {
		t.Errorf("the feed is at decree %d with %d changes queued, want 11 and none: %v", feed.next[0], len(feed.ready), err)
	}
}

func TestExactTokenResumesWithinAMutation(t *testing.T) {
	t.Parallel()
	var logs [2][]proto.RecordChange
	var want []string
	for part := range logs {
		for i, decree := range []proto.Decree{10, 10, 10, 11, 12, 12} {
			want = append(want, fmt.Sprint(part, i))
			logs[part] = append(logs[part], proto.RecordChange{Decree: decree, Key: []byte("\x00\x01k"), Value: fmt.Append(nil, part, i)})
		}
	}
	token := feedAt(len(logs), 10, Options{}).Token()
	var got []string
	for run := range want { // each run reads one change, from the partitions in turn
		feed, part := feedAt(len(logs), 0, Options{}), run%len(logs)
		if err := feed.parseToken(token); err != nil {
			t.Fatal(err)
		}
		rest := slices.DeleteFunc(slices.Clone(logs[part]), func(c proto.RecordChange) bool { return int64(c.Decree) < feed.next[part] })
		err := feed.handleReply(t.Context(), &changesAnswer{part: part, resp: proto.ChangesResponse{Next: 13, Changes: rest}})
		if err != nil || len(feed.ready) == 0 {
			t.Fatalf("no change follows %q: %v", got, err)
		}
		change, err := feed.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		got, token = append(got, string(change.Value)), feed.ExactToken()
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("the runs have returned %q, want %q", got, want)
	}
	if token[0] != changesToken {
		t.Errorf("a token between mutations has version %d", token[0])
	}
}
