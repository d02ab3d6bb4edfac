package duplicate

import (
	"testing"

	"pegasus/engine"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

func TestRecordsNeedTheirVersion(t *testing.T) {
	for _, c := range []struct {
		sortKey, value string
		want           proto.ClusterVersion
	}{
		{"\x00h", "set 3", 0},
		{"field", "\x02\x03", 0},
		{"\x00{\x00", "\x02\x03", 0},
		{"\x00h", "\x02\x03", clusterversion.ExtendedRedisKeys},
		{"\x00{\x00\x04{k}x\x00h", "\x02\x03", clusterversion.ExtendedRedisKeys},
	} {
		var o outbox
		o.begin(1, false)
		o.add(engine.AppendKey(nil, []byte("k"), []byte(c.sortKey)), &engine.Value{User: []byte(c.value)}, 1)
		if o.needs != c.want {
			t.Errorf("%q = %q needs version %d, want %d", c.sortKey, c.value, o.needs, c.want)
		}
	}
}

func TestAnswersRevealTheReceiversVersion(t *testing.T) {
	for want, answer := range map[proto.ClusterVersion]proto.DuplicateResponse{
		clusterversion.AccessControlAndRedis: {TakesPacked: true},
		clusterversion.Baseline:              {TakesPacked: true, Verdict: Identity{}.Verdict(proto.GuardPassed)},
		99:                                   {TakesPacked: true, Verdict: Identity{Version: 99}.Verdict(proto.GuardPassed)},
		clusterversion.Latest:                {},
	} {
		var q request
		var c capabilities
		if err := q.takeVerdict(answer.Verdict); err != nil {
			t.Fatal(err)
		}
		c.note(&q, &answer)
		if c.version.Load() != int32(want) {
			t.Errorf("%+v: version %d, want %d", answer, c.version.Load(), want)
		}
	}
}
