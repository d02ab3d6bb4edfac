package engine

import "testing"

func TestRuleThatPostponesAnExpiryDoesNotWrap(t *testing.T) {
	const now = 300_000_000
	for _, c := range []struct {
		op                  RuleOp
		value, expire, want uint32
	}{
		{RuleTTLFromExpiry, 100, now + 5, now + 105},
		{RuleTTLFromExpiry, 100, LastExpiry, LastExpiry},
		{RuleTTLFromExpiry, 100, Forever, Forever},
		{RuleTTLFromNow, 1<<32 - 1, 0, LastExpiry},
	} {
		rules := &Rules{[]Operation{{c.op, c.value, []Rule{{Kind: RuleHashKey, Pattern: []byte("k")}}}}}
		o := TableOptions{PartitionVersion: -1, Rules: rules}
		verdict, got := Filter(o, DataV1, now, AppendKey(nil, []byte("k"), nil), AppendValueHeader(nil, c.expire, 0))
		if verdict != SetExpires || got != c.want {
			t.Errorf("%+v: verdict %d, expiry %d", c, verdict, got)
		}
	}
}
