package statename

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/netcore/proto"
)

func TestEveryStateHasAWord(t *testing.T) {
	for i := range int32(32) {
		for _, state := range []fmt.Stringer{
			proto.DuplicationStatus(i), proto.AppStatus(i), proto.NodeStatus(i), proto.PartitionStatus(i),
			proto.BulkLoadStatus(i), proto.IngestionStatus(i), proto.SplitStatus(i),
		} {
			defined := !strings.HasSuffix(state.String(), ")")
			if hasWord := Of(state) != state.String(); hasWord != defined {
				t.Errorf("%v is shown as %q", state, Of(state))
			}
		}
	}
	if got := Of(proto.DupLog); got != "running" {
		t.Errorf("DS_LOG is shown as %q", got)
	}
}
