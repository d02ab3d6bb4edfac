package core

import (
	"testing"

	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// Transactions can begin as soon as the cluster is finalized, and partitions of different moments
// would tear them.
func TestFinalizingGivesARunningBackupACut(t *testing.T) {
	s := newScaleSim(t, 50, 8, 1)
	s.lead()
	s.stalled = true
	s.must(&proto.StartBackupAppRequest{BackupProviderType: simProvider, AppID: s.c.st.Tables()[0].Info.AppID})
	j := s.c.st.Jobs()[len(s.c.st.Jobs())-1]
	s.run(2*simSecond, nil)
	raise := state.Command{Body: &state.RaiseVersion{To: clusterversion.StampOf(clusterversion.Transactions)}}
	s.step(Committed{Data: state.AppendCommand(nil, &raise)})
	s.stalled = false
	if !s.run(simPatience, func() bool { return !j.Active() }) || j.Status != state.JobDone || s.barriers == 0 {
		t.Errorf("after %d barriers: %+v", s.barriers, s.c.ViewJob(j))
	}
}
