package catalog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/metasvc/state/conflict"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

const (
	// LeaseTerm is how long a block on clients outlasts its last renewal. It is shorter than the
	// five seconds for which the Redis port retries a command.
	LeaseTerm = 3 * time.Second
	// copyClockMargin allows for replica servers whose time is ahead of the leader's.
	copyClockMargin = time.Second
)

// Replacements decides on the steps that replace a table by a copy, and ends the leases that are
// not renewed. A new leader gives every lease and copy a full term.
type Replacements struct {
	tables *Controller
	leases map[int64]int64 // by lease: the monotonic time of its last renewal
	copies map[int32]int64 // the same by the ID of a copy
}

// Step judges a step. The hint in the result of proto.ReplaceBlock is the lease.
func (p *Replacements) Step(now control.Now, r *proto.ReplaceRequest) (state.Body, state.Result) {
	s := p.tables.State()
	if err := clusterversion.Require(s.ClusterVersion(), clusterversion.TableReplacement, "the atomic exchange of tables"); err != nil {
		return control.Refuse(proto.ErrNotImplemented, "%v", err)
	}
	cmd := &state.ReplaceApp{
		Step: string(r.Step), Table: r.Table, Copy: r.Copy, Lease: r.Lease,
		Drop: p.tables.drop(now, 0), CopiedUntil: now.UnixMilli()*1000 + copyClockMargin.Microseconds(),
	}
	if s.ClusterVersion() >= clusterversion.ContinuousArchives {
		cmd.Decided = now.UnixMilli() * 1000
	}
	switch r.Step {
	case proto.ReplacePrepare:
		return p.prepare(now, cmd)
	case proto.ReplaceRenew:
		cmd.Step = string(proto.ReplaceBlock) // so the caller learns early that it would be refused
		if res, refused := s.Check(cmd); refused && res.Err != proto.ErrTryAgain {
			return nil, res
		}
		p.copies[r.Copy] = now.Mono
		if r.Lease != 0 && s.App(r.Table).Block().Lease == r.Lease {
			p.leases[r.Lease] = now.Mono
		}
		return nil, state.Result{}
	}
	// The caller's permissions cover only the tables that it names.
	if a := s.App(r.Table); a == nil || a.Block().Lease != r.Lease {
		cmd.Lease = 0
	}
	return cmd, state.Result{}
}

// prepare returns the command that drops an abandoned copy, if there is one.
func (p *Replacements) prepare(now control.Now, cmd *state.ReplaceApp) (state.Body, state.Result) {
	s := p.tables.State()
	table := s.App(cmd.Table)
	if res := s.Irreplaceable(table, false); res.Err != proto.ErrOK {
		return nil, res
	}
	name := proto.CopyName(table.Info.AppName)
	left := cmp.Or(s.CopyOf(table), s.AppByName(name))
	switch {
	case left == nil:
		return nil, state.Result{}
	case !left.IsCopy():
		return control.Refuse(proto.ErrAppExist, "table %s exists, and is not marked as an unfinished copy: drop or rename it first", name)
	case !lapsed(p.copies, left.Info.AppID, now):
		if res, refused := s.Refusal(table, conflict.Merge); refused {
			return nil, res
		}
		return control.Refuse(proto.ErrTryAgain, "table %s is the copy of a running merge or layout change", name)
	}
	cmd.Step, cmd.Copy = string(proto.ReplaceAbandon), left.Info.AppID
	return cmd, state.Result{}
}

// replacementHint says why a new table cannot have its replacement settings, if it has any. Only
// the copy of an existing table may have one, its mark, which suspends limits and expiry.
func replacementHint(s *state.State, name string, envs map[string]string) string {
	for _, key := range slices.Sorted(maps.Keys(envs)) {
		if !strings.HasPrefix(key, proto.EnvReplacement) {
			continue
		}
		original := s.AppByName(strings.TrimSuffix(name, proto.CopyName("")))
		if key != proto.EnvCopyOf || s.ClusterVersion() < clusterversion.TableReplacement || original == nil ||
			name != proto.CopyName(original.Info.AppName) || envs[key] != strconv.Itoa(int(original.Info.AppID)) {
			return fmt.Sprintf("app_env '%s' is reserved for merge and set_layout", key)
		}
	}
	return ""
}

// lapsed reports whether a term has passed since a renewal. The first call counts as one.
func lapsed[K comparable](renewed map[K]int64, key K, now control.Now) bool {
	if _, known := renewed[key]; !known {
		renewed[key] = now.Mono
	}
	return now.Mono-renewed[key] >= int64(LeaseTerm)
}

// Committed starts the term of a new lease.
func (p *Replacements) Committed(now control.Now, cmd state.Body) {
	if c, ok := cmd.(*state.ReplaceApp); ok {
		if a := p.tables.State().App(c.Table); a != nil && a.Block().Lease != 0 {
			lapsed(p.leases, a.Block().Lease, now)
		}
	}
}

// EndLapsedLeases admits the clients of the tables whose lease was not renewed.
func (p *Replacements) EndLapsedLeases(now control.Now, out *control.Effects) {
	s := p.tables.State()
	leases, copies := map[int64]int64{}, map[int32]int64{}
	p.tables.Visit(len(s.Tables()))
	for _, a := range s.Tables() {
		if a.IsCopy() {
			lapsed(p.copies, a.Info.AppID, now)
			copies[a.Info.AppID] = p.copies[a.Info.AppID]
		}
		lease := a.Block().Lease
		if _, seen := leases[lease]; seen || lease == 0 || !a.Available() {
			continue
		}
		if lapsed(p.leases, lease, now) {
			p.tables.Propose(&state.ReplaceApp{Step: string(proto.ReplaceRelease), Lease: lease}, out)
		}
		leases[lease] = p.leases[lease]
	}
	p.leases, p.copies = leases, copies
}
