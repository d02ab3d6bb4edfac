package journal

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"pegasus/netcore/proto"
	"time"
)

// What a member does whose disk is empty. It cannot know whether it is new or has lost what it
// promised: votes, and entries that it stored for a leader. If it took part as if it had promised
// nothing, a majority could elect a leader that lacks committed entries. So it asks first:
//
//   - If no other member has ever promised anything either, there is nothing to lose, and it begins
//     the new group. A promise binds two: who asked for a vote or sent an entry was in that term
//     before. So an answer may be of any moment since this member started, and the answers need not
//     be of the same one.
//   - If a group exists, the leader takes the vote away from the member first. Once that is stored
//     by a majority of the others, the member is a new one to Raft, in all but its name. It begins
//     in the term of that leader, so that it hears no leader of an earlier one, and takes no part in
//     elections before its log has the entry that took the vote. When it has caught up, the leader
//     gives the vote back.
//
// All of this is decided here, from answers alone.

// view is a member's answer to a status query.
type view struct {
	Term uint64 // 0 with an empty disk
	Last uint64 // entry in its log
	*about
}

// about is the part of a view that earlier releases do not send.
type about struct {
	// Idle: no election and no leader has ever reached this member.
	Idle   bool   `json:"idle,omitempty"`
	Leader string `json:"leader,omitempty"`
	// Voters are the members with a vote; those of the configuration file while there is no group.
	Voters []Member `json:"voters,omitempty"`
	// Admitted maps each non-voter that may join to the log index from which it takes part in
	// elections. Only the leader sets it.
	Admitted map[string]uint64 `json:"admitted,omitempty"`
	// DiskDelay is stall.Verdict.Delay.
	DiskDelay time.Duration `json:"disk_delay,omitempty"`
	// MaxClusterVersion is the newest that the member supports.
	MaxClusterVersion proto.ClusterVersion `json:"max_cluster_version,omitempty"`
	// Problems are the member's own, see ShareProblems.
	Problems []proto.Problem `json:"problems,omitempty"`
	// Settings are the member's own, see ShareSettings.
	Settings map[string]string `json:"settings,omitempty"`
}

// idle reports whether a member has made no promises. Groups elect their first leader in term 2.
func (v view) idle() bool {
	if v.about != nil {
		return v.Idle
	}
	return v.Term < 2 && v.Last <= firstIndex
}

func (v view) empty() bool { return v.Term == 0 && v.Last == 0 }

// joinState is the state of a member with an empty disk while it tries to join a group.
type joinState struct {
	self  string
	file  []Member // the members in the configuration file
	join  bool     // never begin a group
	views map[string]view
	// idle are the members that were idle when they answered once.
	idle map[string]bool
	// caller is a leader that has contacted this member as part of its group; nil if there is none.
	caller *Member
}

func newJoinState(cfg *Config) *joinState {
	return &joinState{self: cfg.Self, file: cfg.Members, join: cfg.Join, views: map[string]view{}, idle: map[string]bool{}}
}

// heard records a member's answer.
func (a *joinState) heard(id string, v view) {
	a.views[id] = v
	if v.idle() {
		a.idle[id] = true
	}
}

// missed records that a member did not answer.
func (a *joinState) missed(id string) { delete(a.views, id) }

// ask lists the members to query: the configured members, the members that they name, and a leader
// that has contacted this member.
func (a *joinState) ask() []Member {
	list := slices.Clone(a.file)
	if a.caller != nil && !has(list, a.caller.ID) {
		list = append(list, *a.caller)
	}
	for _, id := range sortedIDs(a.views) {
		if v := a.views[id]; v.about != nil && !v.idle() {
			for _, m := range v.Voters {
				if !has(list, m.ID) {
					list = append(list, m)
				}
			}
		}
	}
	return slices.DeleteFunc(list, func(m Member) bool { return m.ID == a.self })
}

// step is the next action of a member that is joining.
type step int

const (
	stepWait  step = iota
	stepFound      // begin the new group
	stepJoin       // join an existing group
	// stepTrust joins a group whose leader runs an earlier release and cannot confirm the
	// admission. The operator asserts that this member is new.
	stepTrust
)

// decision is a step with its parameters.
type decision struct {
	step step
	term uint64 // with stepJoin: leaders of earlier terms are ignored
	from uint64 // with stepJoin: the entry that the log must have before this member takes part in elections
	why  string // with stepWait: the reason
}

func (a *joinState) decide() decision {
	if calm, differ := a.beginning(); calm && !a.join {
		if differ != "" {
			return decision{why: fmt.Sprintf("the configuration of %s lists other peers than the one here: a new group needs the same list in all files", differ)}
		}
		return decision{step: stepFound}
	}
	leader, newest, old := "", "", ""
	for _, id := range sortedIDs(a.views) {
		v := a.views[id]
		switch {
		case v.idle():
		case v.about == nil:
			old = id
		default:
			if newest == "" || v.Term > a.views[newest].Term {
				newest = id
			}
			if v.Leader == id && (leader == "" || v.Term > a.views[leader].Term) {
				leader = id
			}
		}
	}
	switch {
	case leader != "":
		return a.enter(a.views[leader])
	case old != "":
		return a.enterOld(old, newest)
	case newest != "":
		return decision{why: a.leaderless(a.views[newest].Voters)}
	case a.join:
		return decision{why: "this server is to join a group (node.join), and no member of one answers yet"}
	}
	return decision{why: fmt.Sprintf("the data directory is empty, and %s did not answer yet. A new group begins when all its members have answered: each could know a group that exists",
		strings.Join(a.silent(a.file), ", "))}
}

// beginning reports whether no other configured member has made a promise, and names a member whose
// configuration differs.
func (a *joinState) beginning() (calm bool, differ string) {
	for _, m := range a.file {
		if m.ID == a.self {
			continue
		}
		if !a.idle[m.ID] {
			return false, ""
		}
		if v, ok := a.views[m.ID]; ok && v.about != nil && v.Idle && !sameMembers(v.Voters, a.file) {
			differ = m.ID
		}
	}
	return true, differ
}

// enter decides how to join a group with a known leader.
func (a *joinState) enter(leader view) decision {
	from, admitted := leader.Admitted[a.self]
	if !admitted {
		if i := slices.IndexFunc(leader.Voters, func(m Member) bool { return m.ID == a.self }); i >= 0 {
			if m := leader.Voters[i]; !slices.Contains(a.file, m) {
				return decision{why: fmt.Sprintf("the data directory is empty, and %s looks for this server at the Raft address %s, which is not the one in the configuration here: correct it with meta_add", leader.Leader, m.Address)}
			}
			return decision{why: fmt.Sprintf("the data directory is empty, but %s counts this server among the members of its group. It joins again as soon as a majority of the others has agreed", leader.Leader)}
		}
		return decision{why: fmt.Sprintf("the data directory is empty, and this server is no member of the group that %s leads: add it with meta_add", leader.Leader)}
	}
	// The leader may have a successor already, to which this member once promised something.
	agree := 0
	for _, m := range leader.Voters {
		if v, ok := a.views[m.ID]; ok && v.Term <= leader.Term {
			agree++
		}
	}
	if 2*agree <= len(leader.Voters) {
		return decision{why: fmt.Sprintf("%s lets this server in, but a majority of the members must confirm that it leads", leader.Leader)}
	}
	return decision{step: stepJoin, term: leader.Term, from: from}
}

// enterOld decides how to join a group that has members of an earlier release and no leader of this
// release. newest is a member that reports more details, if there is one.
func (a *joinState) enterOld(old, newest string) decision {
	listed := newest != "" && has(a.views[newest].Voters, a.self)
	if a.join && !listed {
		return decision{step: stepTrust}
	}
	return decision{why: fmt.Sprintf("the data directory is empty, and the group has members of an earlier release, such as %s, which cannot let this server in while they lead. Upgrade them; or remove this server with meta_remove, start it with node.join = \"yes\", and add it with meta_add", old)}
}

// leaderless explains why a group with these members has no leader.
func (a *joinState) leaderless(voters []Member) string {
	var empty []string
	for _, m := range voters {
		if v, ok := a.views[m.ID]; m.ID == a.self || ok && v.empty() {
			empty = append(empty, m.ID)
		}
	}
	if 2*(len(voters)-len(empty)) <= len(voters) {
		return fmt.Sprintf("%d of the %d members of the group have an empty data directory (%s): too few are left to agree on anything. Bring back the data of one of them. If that is impossible, stop all members, save the state of one that has data with `pegasus-meta --config FILE --backup BACKUP`, empty the data directories of all, and restore it in each with --restore BACKUP",
			len(empty), len(voters), strings.Join(empty, ", "))
	}
	if silent := a.silent(voters); len(silent) > 0 {
		return fmt.Sprintf("the data directory is empty, and the group has no leader that could let this server in; %s did not answer", strings.Join(silent, ", "))
	}
	return "the data directory is empty, and the group that exists has no leader yet"
}

// silent lists the given members that do not answer.
func (a *joinState) silent(members []Member) (out []string) {
	for _, m := range members {
		if _, ok := a.views[m.ID]; !ok && m.ID != a.self {
			out = append(out, m.ID)
		}
	}
	return out
}

func has(members []Member, id string) bool {
	return slices.ContainsFunc(members, func(m Member) bool { return m.ID == id })
}

func sameMembers(a, b []Member) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(m Member) bool { return !slices.Contains(b, m) })
}

func sortedIDs(views map[string]view) []string { return slices.Sorted(maps.Keys(views)) }
