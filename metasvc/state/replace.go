package state

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"pegasus/metasvc/state/conflict"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// ReplaceApp is a step in the replacement of a table by a copy; see proto.ReplaceStep. The order of
// the journal decides between an exchange and the end of its lease, so no clock has to be right.
type ReplaceApp struct {
	Step  string `thrift:"1"`
	Table int32  `thrift:"2"`
	Copy  int32  `thrift:"3"`
	Lease int64  `thrift:"4"`
	// Drop has the times for the table that the step drops. Its request is ignored.
	Drop DropApp `thrift:"5"`
	// CopiedUntil is proto.EnvCopiedUntil.
	CopiedUntil int64 `thrift:"6"`
	// Decided is when the leader accepted the step, in Unix microseconds.
	Decided int64 `thrift:"7,opt" json:",omitempty"`
}

// IsCopy reports whether a table is being filled to replace another. a may be nil.
func (a *App) IsCopy() bool { return a != nil && a.Available() && a.Info.Envs[proto.EnvCopyOf] != "" }

// Block returns the block on the table's clients.
func (a *App) Block() proto.ClientBlock { return proto.ClientBlockOf(a.Info.Envs) }

// Irreplaceable returns why a table cannot be replaced at present, or the zero result. a may be
// nil. begun says that the copy exists, so operations that may start during a merge only delay it.
func (s *State) Irreplaceable(a *App, begun bool) Result {
	refuse := func(format string, args ...any) Result {
		return Result{Err: proto.ErrInvalidState, Hint: fmt.Sprintf(format, args...)}
	}
	if a == nil || !a.Available() {
		return Result{Err: proto.ErrAppNotExist, Hint: hintDroppedMeanwhile}
	}
	busy, refused := s.obstacle(a, conflict.Merge, func(running conflict.Operation) bool {
		admitted := begun && s.enforcesConflicts() && conflict.Between(conflict.Merge, running) == conflict.Together
		return !running.Replaces() && !admitted && conflict.Between(running, conflict.Merge) == conflict.Refused
	})
	switch name := a.Info.AppName; {
	case a.IsCopy():
		return refuse("table %s is an unfinished copy of another table", name)
	case refused:
		return busy
	case len(proto.CopyName(name)) > MaxNameLen:
		return refuse("the name of the table is too long: rename it first")
	case s.names[proto.ReplacedName(name)] != nil:
		return refuse("table %s is left from an earlier merge or layout change: drop or rename it first", proto.ReplacedName(name))
	}
	return Result{}
}

// exchangeDelay returns ErrTryAgain while the exchange of a replaceable table has to wait, and
// otherwise the zero result.
func (s *State) exchangeDelay(a *App) Result {
	res, waits := s.obstacle(a, conflict.Merge, func(running conflict.Operation) bool {
		return s.enforcesConflicts() && !running.Replaces() && conflict.Between(running, conflict.Merge) != conflict.Together
	})
	if waits {
		res.Err = proto.ErrTryAgain
	}
	return res
}

func (c *ReplaceApp) check(s *State) (Result, bool) {
	step, table, replacement := proto.ReplaceStep(c.Step), s.App(c.Table), s.App(c.Copy)
	switch step {
	case proto.ReplaceRelease:
		return Result{}, len(s.blockedBy(c.Lease)) == 0
	case proto.ReplaceAbandon:
		if replacement.IsCopy() && replacement.Splitting {
			return Result{Err: proto.ErrSplitting, Hint: "the copy is being split"}, true
		}
		return Result{}, !replacement.IsCopy()
	}
	if res := s.Irreplaceable(table, true); res.Err != proto.ErrOK {
		return res, true
	}
	block, delay := table.Block(), s.exchangeDelay(table)
	switch {
	case !replacement.IsCopy() || replacement.Info.Envs[proto.EnvCopyOf] != strconv.Itoa(int(c.Table)):
		return Result{Err: proto.ErrAppNotExist, Hint: "the copy was dropped meanwhile"}, true
	case s.enforcesConflicts() && replacement.Info.AppName != proto.CopyName(table.Info.AppName):
		return Result{Err: proto.ErrInvalidState, Hint: fmt.Sprintf("the table was renamed to %s meanwhile", table.Info.AppName)}, true
	case table.Shared && table.Info.RedisLayout() != replacement.Info.RedisLayout():
		return Result{Err: proto.ErrInvalidState, Hint: "the table has received another cluster's duplication, so its layout must stay: use copy_data"}, true
	case delay.Err != proto.ErrOK:
		return delay, true
	case step == proto.ReplaceBlock:
	case step != proto.ReplaceSeal && step != proto.ReplaceExchange:
		return Result{Err: proto.ErrInvalidParameters, Hint: "unknown step"}, true
	case c.Lease == 0 || block.Lease != c.Lease || step == proto.ReplaceExchange && !block.Reads:
		return Result{Err: proto.ErrTryAgain, Hint: "the block on clients has ended"}, true
	case step == proto.ReplaceExchange && table.Splitting: // before the gate
		return Result{Err: proto.ErrTryAgain, Hint: "the table is being split"}, true
	}
	return Result{}, false
}

func (c *ReplaceApp) apply(s *State, d *Delta) (res Result) {
	table, replacement := s.App(c.Table), s.App(c.Copy)
	switch proto.ReplaceStep(c.Step) {
	case proto.ReplaceBlock:
		// A repeated request gets a new lease, because clients may have written since the first.
		s.release(table.Block().Lease, d)
		block := proto.ClientBlock{Lease: s.revision + 1}
		s.setBlock(table, block, d)
		res.Hint = block.String()
	case proto.ReplaceSeal:
		// The copy's servers thus admit no client before they have its final settings.
		s.setBlock(table, proto.ClientBlock{Lease: c.Lease, Reads: true}, d)
		s.setBlock(replacement, table.Block(), d)
	case proto.ReplaceExchange:
		c.exchange(s, table, replacement, d)
	case proto.ReplaceRelease:
		s.release(c.Lease, d)
	case proto.ReplaceAbandon:
		if table != nil { // the caller may not know its lease
			s.release(table.Block().Lease, d)
		}
		c.drop(s, replacement, d)
	}
	slices.Sort(d.Apps)
	d.Apps = slices.Compact(d.Apps)
	return res
}

// exchange leaves the block on the dropped table, whose replicas may close later than the copy's
// open to clients. A recall removes it.
func (c *ReplaceApp) exchange(s *State, table, replacement *App, d *Delta) {
	rename := func(a *App, name string) {
		(&RenameApp{proto.RenameAppRequest{OldAppName: a.Info.AppName, NewAppName: name}}).apply(s, d)
	}
	envs := InheritedEnvs(table.Info.Envs)
	for _, own := range []string{proto.EnvRedisLayout, EnvValidateHash, proto.EnvOriginal} {
		if value, ok := replacement.Info.Envs[own]; ok {
			envs[own] = value
		}
	}
	envs[proto.EnvCopiedUntil] = strconv.FormatInt(c.CopiedUntil, 10)
	replacement.Info.Envs = envs
	s.recordSuccession(table, replacement, c.Decided)
	replacement.Info.AtomicIdempotent, replacement.Info.MaxReplicaCount = table.Info.AtomicIdempotent, table.Info.MaxReplicaCount

	name := table.Info.AppName
	rename(table, proto.ReplacedName(name))
	rename(replacement, name)
	c.drop(s, table, d)
}

// keepOriginal marks a copy or a replaced table that is about to be recalled under its derived
// name, because the recall removes the settings by which it is recognized.
func (s *State) keepOriginal(a *App, name string) {
	original := s.AccessToID(a.Info.AppID).Original
	if original != "" && name == a.Info.AppName && s.ClusterVersion() >= clusterversion.RecalledOriginals {
		a.Info.Envs = maps.Clone(a.Info.Envs)
		a.Info.Envs[proto.EnvOriginal] = original
	}
}

// inheritOriginal passes that mark on to a new copy of the table.
func (s *State) inheritOriginal(a *App) {
	original := s.AccessTo(strings.TrimSuffix(a.Info.AppName, proto.CopyName(""))).Original
	if original != "" && a.IsCopy() && s.ClusterVersion() >= clusterversion.RecalledOriginals {
		a.Info.Envs[proto.EnvOriginal] = original
	}
}

// InheritedEnvs returns the settings that a replacement takes over from its original: all but those
// that describe the origin or the placement of the records.
func InheritedEnvs(original map[string]string) map[string]string {
	envs := map[string]string{}
	for key, value := range original {
		if key != proto.EnvRedisLayout && !slices.ContainsFunc([]string{proto.EnvReplacement, EnvRestore, EnvDuplication}, func(prefix string) bool {
			return strings.HasPrefix(key, prefix)
		}) {
			envs[key] = value
		}
	}
	return envs
}

func (c *ReplaceApp) drop(s *State, a *App, d *Delta) {
	drop := c.Drop
	drop.Request = proto.DropAppRequest{AppName: a.Info.AppName}
	drop.apply(s, d)
}

// Dropped returns the ID of the table that the step drops, or 0.
func (c *ReplaceApp) Dropped() int32 {
	switch proto.ReplaceStep(c.Step) {
	case proto.ReplaceExchange:
		return c.Table
	case proto.ReplaceAbandon:
		return c.Copy
	}
	return 0
}

// blockedBy returns the available tables that a lease blocks.
func (s *State) blockedBy(lease int64) (tables []*App) {
	for _, a := range s.apps {
		if lease != 0 && a.Available() && a.Block().Lease == lease {
			tables = append(tables, a)
		}
	}
	return tables
}

func (s *State) release(lease int64, d *Delta) {
	for _, a := range s.blockedBy(lease) {
		s.setBlock(a, proto.ClientBlock{}, d)
	}
}

func (s *State) setBlock(a *App, b proto.ClientBlock, d *Delta) {
	a.putBlock(b)
	s.touch(a, d)
}

// putBlock replaces the map of settings, because messages in flight may refer to the old one.
func (a *App) putBlock(b proto.ClientBlock) {
	if b == a.Block() {
		return
	}
	a.Info.Envs = maps.Clone(a.Info.Envs)
	a.Info.Envs[proto.EnvBlock] = b.String()
	if b.Lease == 0 {
		delete(a.Info.Envs, proto.EnvBlock)
	}
}

func (c *ReplaceApp) tell(s *State, d *Delta) (kind, text string) {
	switch proto.ReplaceStep(c.Step) {
	case proto.ReplaceBlock:
		text = fmt.Sprintf("table %s blocks its clients until its copy has caught up", s.appName(c.Table))
	case proto.ReplaceExchange:
		text = fmt.Sprintf("table %s was replaced by its copy; the original is dropped and has the ID %d", s.appName(c.Copy), c.Table)
	case proto.ReplaceRelease:
		text = fmt.Sprintf("table %s was not replaced, and admits its clients again", s.appName(d.Apps[0]))
	case proto.ReplaceAbandon:
		text = fmt.Sprintf("unfinished copy %s dropped", s.appName(c.Copy))
	}
	return "table", text
}
