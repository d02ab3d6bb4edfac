package metalink

import (
	"testing"

	"pegasus/netcore/proto"
)

// Of what the replicas of a table remember the newest counts.
func TestNewestDescription(t *testing.T) {
	all := Tables{}
	for _, at := range []int64{5, 9, 7} {
		part := Tables{}
		part.Add(&proto.AppInfo{AppID: 3, PartitionCount: int32(at)}, at)
		all.AddAll(part)
	}
	all.Add(&proto.AppInfo{AppID: 1}, 1)
	if got := all.Apps(); len(got) != 2 || got[0].AppID != 1 || got[1].PartitionCount != 9 {
		t.Errorf("kept %+v", got)
	}
}
