package state

import (
	"bytes"
	"strings"
	"testing"

	"pegasus/metasvc/state/conflict"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// overlap starts operations on the table with ID 1 of a state.
type overlap struct {
	*State
	started int64
}

func newOverlap(t *testing.T, version proto.ClusterVersion, restoring bool) *overlap {
	var table Body = createTable("t")
	if restoring {
		table = &RestoreApp{Create: *createTable("t")}
	}
	return &overlap{State: clusterOf(t, &RaiseVersion{To: clusterversion.StampOf(version)}, table)}
}

func (o *overlap) run(b Body) Result { return o.Apply(&Command{Body: b}, new(Delta)) }

func (o *overlap) step(step proto.ReplaceStep) Result {
	return o.run(&ReplaceApp{Step: string(step), Table: 1, Copy: o.AppByName(proto.CopyName("t")).Info.AppID, Lease: o.App(1).Block().Lease})
}

// start applies the command that starts an operation, after the leader's checks.
func (o *overlap) start(op conflict.Operation) Result {
	o.started++
	a := o.App(1)
	name := a.Info.AppName
	switch op {
	case conflict.Backup:
		if !a.Available() {
			return Result{Err: proto.ErrAppNotExist}
		}
		if res, refused := o.Refusal(a, op); refused {
			return res
		}
		return o.run(&StartBackup{Backup: Backup{ID: o.started, Tables: []BackedUpTable{{1, name}}}, Partitions: []int32{a.Info.PartitionCount}})
	case conflict.Archive:
		return o.run(&UpdateAppEnv{proto.UpdateAppEnvRequest{AppName: name, Op: proto.AppEnvOpSet, Keys: []string{"backup.archive"}, Values: []string{"local"}}})
	case conflict.Restore:
		return o.run(&RestoreApp{Create: *createTable("restored")})
	case conflict.Split:
		return o.run(&StartSplit{AppID: 1, Count: 2 * a.Info.PartitionCount})
	case conflict.Merge, conflict.LayoutChange:
		if res := o.Irreplaceable(a, false); res.Err != proto.ErrOK {
			return res
		}
		if res, refused := o.Refusal(a, op); refused {
			return res
		}
		replacement := createTable(proto.CopyName("t"))
		replacement.Request.Options.Envs = map[string]string{proto.EnvCopyOf: "1"}
		return o.run(replacement)
	case conflict.Duplication:
		return o.run(&SetDuplication{AppID: 1, Duplication: Duplication{ID: int32(o.started), Status: proto.DupLog, Remote: string(rune('a' + o.started))}})
	case conflict.BulkLoad:
		return o.run(&StartLoad{AppID: 1, Others: true})
	case conflict.Rename:
		return o.run(renameTable(name, name+"2"))
	}
	return o.run(dropTable(name))
}

// verdict starts next during running, and returns the verdict with its explanation.
func (o *overlap) verdict(running, next conflict.Operation) (conflict.Verdict, string) {
	if res := o.start(next); res.Err != proto.ErrOK {
		return conflict.Refused, res.Hint
	}
	if next.Replaces() {
		if res := o.step(proto.ReplaceBlock); res.Err == proto.ErrTryAgain {
			return conflict.Waits, res.Hint
		}
	} else if why := o.WaitReason(o.App(1), next); why != "" {
		return conflict.Waits, why
	}
	if running.Replaces() {
		if err := o.step(proto.ReplaceBlock).Err; err != proto.ErrOK && err != proto.ErrTryAgain {
			return conflict.Ends, ""
		}
	} else if next == conflict.Drop && running != conflict.Rename {
		return conflict.Ends, ""
	}
	return conflict.Together, ""
}

func TestEveryPairOfOperationsGetsItsVerdict(t *testing.T) {
	for running := range conflict.Count {
		for next := range conflict.Count {
			o := newOverlap(t, clusterversion.OperationConflicts, running == conflict.Restore)
			if running != conflict.Restore {
				if res := o.start(running); res.Err != proto.ErrOK {
					t.Fatalf("%v: %+v", running, res)
				}
			}
			got, hint := o.verdict(running, next)
			if want := conflict.Between(running, next); got != want {
				t.Errorf("%v during %v: got %v (%s), want %v", next, running, got, hint, want)
			}
			if held := got == conflict.Refused || got == conflict.Waits; held && running != conflict.Drop && !strings.Contains(hint, "`") {
				t.Errorf("%v during %v: %q names no command", next, running, hint)
			}
		}
	}
}

// The steps of a replacement do not say which of the two it is.
func TestMergeAndLayoutChangeHaveTheSameVerdicts(t *testing.T) {
	for op := range conflict.Count {
		if conflict.Between(op, conflict.Merge) != conflict.Between(op, conflict.LayoutChange) ||
			conflict.Between(conflict.Merge, op) != conflict.Between(conflict.LayoutChange, op) {
			t.Errorf("they differ for %v", op)
		}
	}
}

func TestOperationThatStartsUnderTheBlockPreventsTheExchange(t *testing.T) {
	for _, c := range []struct {
		op            conflict.Operation
		before, gated proto.ErrCode
	}{
		{conflict.Backup, proto.ErrOK, proto.ErrTryAgain},
		{conflict.Split, proto.ErrTryAgain, proto.ErrTryAgain},
		{conflict.BulkLoad, proto.ErrInvalidState, proto.ErrTryAgain},
		{conflict.Duplication, proto.ErrInvalidState, proto.ErrInvalidState},
	} {
		for version, want := range map[proto.ClusterVersion]proto.ErrCode{clusterversion.TableReplacement: c.before, clusterversion.OperationConflicts: c.gated} {
			o := newOverlap(t, version, false)
			o.start(conflict.Merge)
			o.step(proto.ReplaceBlock)
			o.step(proto.ReplaceSeal)
			o.start(c.op)
			if got := o.step(proto.ReplaceExchange).Err; got != want {
				t.Errorf("%v at version %d: got %v, want %v", c.op, version, got, want)
			}
			if c.op == conflict.BulkLoad && (o.App(1).Block().Lease == 0) != o.enforcesConflicts() {
				t.Errorf("after a bulk load at version %d the block is %v", version, o.App(1).Block())
			}
		}
	}
}

// The leader reads or writes files at the provider before it proposes these commands.
func TestCommandInFlightIsRefusedAfterTheTableWasReshaped(t *testing.T) {
	backup := &StartBackup{Backup: Backup{ID: 9, Tables: []BackedUpTable{{1, "t"}}}, Partitions: []int32{1}}
	split := func(o *overlap) {
		o.start(conflict.Split)
		o.App(1).Splitting = false
	}
	merge := func(o *overlap) {
		o.start(conflict.Merge)
		for _, step := range []proto.ReplaceStep{proto.ReplaceBlock, proto.ReplaceSeal, proto.ReplaceExchange} {
			o.step(step)
		}
	}
	for name, c := range map[string]struct {
		reshape func(*overlap)
		late    Body
	}{
		"backup after a split":    {split, backup},
		"backup after a merge":    {merge, backup},
		"bulk load after a split": {split, &StartLoad{AppID: 1, Load: Load{Digests: []int64{7}}}},
	} {
		for _, version := range []proto.ClusterVersion{clusterversion.TableReplacement, clusterversion.OperationConflicts} {
			o := newOverlap(t, version, false)
			c.reshape(o)
			if res := o.run(c.late); (res.Err != proto.ErrOK) != o.enforcesConflicts() {
				t.Errorf("%s at version %d: %+v", name, version, res)
			}
		}
	}
}

func TestDuplicationRecordsThePartitionsThatAreAlreadySplit(t *testing.T) {
	for version, want := range map[proto.ClusterVersion][]byte{clusterversion.TableReplacement: nil, clusterversion.OperationConflicts: {0b10}} {
		table := createTable("t")
		table.Request.Options.PartitionCount = 2
		o := &overlap{State: clusterOf(t, &RaiseVersion{To: clusterversion.StampOf(version)}, table, &StartSplit{AppID: 1, Count: 4},
			&RegisterChild{Update: proto.UpdateConfig{Config: proto.PartitionConfig{GPID: proto.GPID{App: 1, Part: 3}, Ballot: 1}}})}
		o.run(&SetDuplication{AppID: 1, Duplication: Duplication{Status: proto.DupLog, Partitions: 2}})
		if d := o.App(1).Duplications[0]; d.Partitions != 2 || !bytes.Equal(d.Halved, want) {
			t.Errorf("version %d: %+v", version, d)
		}
	}
}
