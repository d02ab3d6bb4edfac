package driver

import (
	"pegasus/consensus"
	"pegasus/netcore/plantedbug"
)

// omissions are the planted bugs that leave one step out of one task. Every step has one, and the
// simulators must find it: that shows that the step is needed and that its loss would be noticed.
var omissions = []struct {
	bug  consensus.Bug
	task Task
	step Step
}{
	{consensus.LoadSkipsOpenStore, Load, OpenStore},
	{consensus.MakeSkipsOpenStore, Make, OpenStore},
	{consensus.MakeAtOnce, Make, Sync},
	{consensus.RecoverSkipsOpenStore, Recover, OpenStore},
	{consensus.RegainSkipsOpenStore, Regain, OpenStore},
	{consensus.RegainTwice, Regain, Forget},
	{consensus.TakeBackSkipsAppend, TakeBack, Append},
	{consensus.TakeBackSkipsSync, TakeBack, Sync},
	{consensus.TakeBackSkipsDropKept, TakeBack, DropKept},
	{consensus.SetAsideSkipsPutAway, SetAside, PutAway},
	{consensus.SetAsideSkipsForget, SetAside, Forget},
	{consensus.SalvageSkipsSaveLog, Salvage, SaveLog},
	{consensus.SalvageSkipsForget, Salvage, Forget},
	{consensus.QuarantineSkipsSaveLog, Quarantine, SaveLog},
	{consensus.QuarantineSkipsPutAway, Quarantine, PutAway},
	{consensus.QuarantineSkipsForget, Quarantine, Forget},
	{consensus.MoveSkipsPlaceCopy, Move, PlaceCopy},
	{consensus.InstallSkipsSync, Install, Sync},
	{consensus.InstallSkipsSwapStore, Install, SwapStore},
	{consensus.ForgetNothing, Install, Forget},
	{consensus.CloseSkipsSync, Close, Sync},
	{consensus.CloseSkipsShutStore, Close, ShutStore},
	{consensus.CloseSkipsForget, Close, Forget},
}

// omitted takes the place of a step that a planted bug leaves out. The simulators complete it
// without doing anything.
const omitted Step = 255

// planted returns a step of a task, or omitted if the planted bug leaves it out.
func planted(t Task, s Step) Step {
	for _, o := range omissions {
		if plantedbug.Is(o.bug) && o.task == t && o.step == s {
			return omitted
		}
	}
	return s
}
