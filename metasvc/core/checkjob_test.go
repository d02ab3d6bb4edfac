package core

import (
	"strings"
	"testing"

	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
)

func TestCheckOfKeysNeedsClusterVersion(t *testing.T) {
	c, now := withState(t, testOptions(), tableNamed("t")), Now{Mono: 1, Unix: 1000}
	stepAll(t, c, now, Leadership{Role: Leading})
	start := func() *AdminResponse {
		return stepAll(t, c, now, Request{Args: &StartRequest{Kind: "check_keys", Table: "t", Repair: true}}).Reply[0].Body.(*AdminResponse)
	}
	if r := start(); !strings.Contains(r.Hint, "check_keys needs cluster version 6") {
		t.Errorf("before the upgrade is finalized: %+v", r)
	}
	raise := state.Command{Body: &state.RaiseVersion{To: clusterversion.StampOf(clusterversion.KeyChecks)}}
	stepAll(t, c, now, Committed{Data: state.AppendCommand(nil, &raise)})
	if r := start(); len(r.Jobs) != 1 || !r.Jobs[0].Repair {
		t.Errorf("afterwards: %+v", r)
	}
}
