package redis

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// TestKeyScanEnds has each key named once, also when the last step is full.
func TestKeyScanEnds(t *testing.T) {
	b := newBench(t)
	var want []string
	for i := range 12 {
		want = append(want, fmt.Sprintf([]string{"k%02d", "{t}%02d"}[i%2], i))
		b.do("set " + want[i] + " v")
	}
	slices.Sort(want)
	for count := 1; count <= len(want)+1; count++ {
		var got []string
		var from []byte
		for more := true; more && len(got) <= len(want); more = len(from) > 0 {
			step := resp.AppendCommand(nil, []byte(keystore.KeyScan), from, []byte(strconv.Itoa(count)), nil, nil)
			p := resp.Parser{MaxBytes: 1 << 20}
			if _, _, err := p.Next([]byte(b.run(&proto.RedisRequest{Commands: step}))); err != nil {
				t.Fatal(err)
			}
			from = p.Words[0]
			for _, name := range p.Words[1:] {
				got = append(got, string(name))
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("%d at a time: %q", count, got)
		}
	}
}
