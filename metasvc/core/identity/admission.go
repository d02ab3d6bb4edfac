package identity

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/core/versiongate"
	"pegasus/metasvc/state"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Admission: the leader believes nothing that a server reports until it has checked that the server
// belongs to this cluster, is the only process with its node ID, and has no replica of another
// table under a known table number.

const (
	// maxRefused bounds the refused servers that are remembered for operators.
	maxRefused = 256
	// minRefusalMemory is the least time for which a refusal is reported. A refused server that is
	// still running calls again well within it.
	minRefusalMemory = 5 * time.Second
)

// process identifies one run of a server.
type process struct {
	node        proto.NodeID
	incarnation int64
}

// refusedServer is a process that keeps calling and is not admitted.
type refusedServer struct {
	first, last int64                 // monotonic times of its calls
	problem     proto.IdentityProblem // without a Kind while it may be an ordinary restart
}

type refusedServers map[process]*refusedServer

// Admit checks the identity of a server that says Hello on a link. It returns nil, or the refusal.
func (c *Controller) Admit(now control.Now, link uint64, msg *proto.NodeHello, out *control.Effects) *proto.HelloRefusal {
	key := process{msg.Node, msg.Incarnation}
	entry := c.refusedServers[key]
	if entry == nil {
		entry = &refusedServer{first: now.Mono}
	}
	kind, reason := proto.ProblemForeignServer, c.foreign(msg)
	if reason == "" {
		kind, reason = proto.ProblemIncompatibleServer, versiongate.Incompatible(c.State(), msg)
	}
	if reason == "" {
		kind, reason = c.duplicate(link, msg, entry)
	}
	if reason == "" {
		delete(c.refusedServers, key)
		return nil
	}
	known := entry.problem.Kind == kind
	entry.last = now.Mono
	entry.problem = proto.IdentityProblem{Server: msg.Address.String(), Kind: kind, Detail: reason}
	if c.refusedServers[key] == nil && len(c.refusedServers) < maxRefused {
		c.refusedServers[key] = entry
	}
	if !known && c.refusedServers[key] != nil {
		text := fmt.Sprintf("refused %s, a %s: %s", msg.Address, kind, reason)
		c.Observe(state.Note{At: now.UnixMilli(), Kind: "node", Text: text}, out)
	}
	return &proto.HelloRefusal{Reason: reason, Duplicate: kind == proto.ProblemClonedServer}
}

// foreign returns why a server does not belong to this cluster, or "".
func (c *Controller) foreign(msg *proto.NodeHello) string {
	const remedy = ". Correct its metas, or empty its directories to reuse the machine. " +
		"If the meta servers have lost their state, restore a meta backup or run recover"
	ours, registered := c.State().ClusterUUID(), c.State().Node(msg.Node) != nil
	switch {
	case msg.ClusterName != "" && msg.ClusterName != c.opt.ClusterName && !plantedbug.Is(control.AdmitOtherName):
		return fmt.Sprintf("its cluster_name is %q, that of the meta servers %q", msg.ClusterName, c.opt.ClusterName)
	case plantedbug.Is(control.AdmitOtherCluster):
		return ""
	case msg.Cluster.Conflicts(ours):
		return fmt.Sprintf("its data belongs to cluster %v, not to %v%s", msg.Cluster, ours, remedy)
	case registered, !msg.Cluster.IsZero() && msg.Cluster == ours:
		return ""
	case !msg.Cluster.IsZero():
		return fmt.Sprintf("its data belongs to cluster %v, which the meta servers do not know%s", msg.Cluster, remedy)
	case !c.recognizes(msg.Apps):
		return "it is not registered and has tables that are not those of this cluster" + remedy
	}
	return ""
}

// recognizes checks an unregistered server without a cluster UUID, which has data of an earlier
// release, by its tables: one must be ours, and none may contradict ours.
func (c *Controller) recognizes(apps []proto.AppInfo) bool {
	matches := 0
	for i := range apps {
		theirs, a := &apps[i], c.State().App(apps[i].AppID)
		if a == nil {
			continue
		}
		created := proto.TableIdentity{Created: theirs.CreateSecond}
		if a.Info.AppName != theirs.AppName || created.Conflicts(c.State().TableIdentity(theirs.AppID)) {
			return false
		}
		matches++
	}
	return matches > 0 || len(apps) == 0
}

// duplicate returns why a process cannot have its node ID, or "". It waits while its predecessor
// may be alive, and is a clone once the other has outlived that wait. A clone stays refused, or its
// stale data would replace the original at the next restart of the original.
func (c *Controller) duplicate(link uint64, msg *proto.NodeHello, entry *refusedServer) (kind, reason string) {
	old, m := c.State().Node(msg.Node), c.Member(msg.Node)
	if old == nil || plantedbug.Is(control.AdmitClone) {
		return "", ""
	}
	clone := msg.Duplicate || entry.problem.Kind == proto.ProblemClonedServer
	if !clone {
		connected := m.Link() != 0 && m.Link() != link
		moved := old.Address.IsValid() && old.Address != msg.Address
		// A server without a cluster UUID is being upgraded: at the same address it has restarted.
		contested := moved || connected && !msg.Cluster.IsZero()
		if old.Incarnation == msg.Incarnation || !m.Alive() || !contested {
			return "", ""
		}
		if !connected || m.Heard()-entry.first <= int64(c.opt.Grace) {
			return "", fmt.Sprintf("its node ID may still be in use by the process at %s; waiting", old.Address)
		}
	}
	return proto.ProblemClonedServer, fmt.Sprintf("it has node ID %v, like the server at %s: one runs on a "+
		"copy of the other's directories. Stop the copy and empty its directories", old.ID, c.ServerName(old.ID))
}

// ConflictingTables lists the tables whose numbers a server uses for other tables.
func (c *Controller) ConflictingTables(msg *proto.NodeHello) (list []proto.TableIdentity) {
	for _, held := range msg.Tables {
		if ours := c.State().TableIdentity(held.AppID); ours.Conflicts(held) {
			list = append(list, ours)
		}
	}
	return list
}

// ForgetRefused drops the refused servers that have stopped calling.
func (c *Controller) ForgetRefused(now control.Now) {
	memory := int64(max(minRefusalMemory, 2*c.opt.Grace))
	maps.DeleteFunc(c.refusedServers, func(_ process, r *refusedServer) bool { return now.Mono-r.last > memory })
}

func (r refusedServers) problems() []proto.IdentityProblem {
	var list []proto.IdentityProblem
	for _, entry := range r {
		if entry.problem.Kind != "" && !slices.Contains(list, entry.problem) {
			list = append(list, entry.problem)
		}
	}
	return list
}
