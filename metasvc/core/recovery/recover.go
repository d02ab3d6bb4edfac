package recovery

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Recovery from replica servers, for a meta group that lost everything: a group without any state that is configured to wait
// (Options.Recovering) takes nobody in, but remembers what nodes said in Hello. RPC_CM_START_RECOVERY builds tables and
// registers from that. Nodes go on serving meanwhile as they did; nothing of theirs changes before meta knows it all.
//
// Of every partition one replica becomes the only member, with a ballot above all known ones (see ChooseReplica); the others
// return as learners within moments, with what they have. Tables that had been dropped cannot be told from others and come
// back; where two would have one name, the younger keeps it.

// rescue is what nodes said to a meta group without a memory.
type rescue struct {
	hellos map[proto.NodeID]*rescued
}

type rescued struct {
	msg *proto.NodeHello
	at  int64 // monotonic
}

// maxRescued bounds the nodes that are remembered.
const maxRescued = 10_000

// Remember keeps the Hello of a server that is turned away until the recovery.
func (c *Controller) Remember(now control.Now, msg *proto.NodeHello) {
	if c.rescue.hellos == nil {
		c.rescue.hellos = make(map[proto.NodeID]*rescued)
	}
	if msg.Node.IsZero() || len(c.rescue.hellos) >= maxRescued && c.rescue.hellos[msg.Node] == nil {
		return
	}
	c.rescue.hellos[msg.Node] = &rescued{msg, now.Mono}
}

// StartRecovery judges what is known and returns the command for the state that follows from it,
// with a hint for the operator, or else the refusal.
func (c *Controller) StartRecovery(now control.Now, r *proto.RecoveryRequest) (state.Body, state.Result) {
	if !c.Recovering() {
		return nil, state.Result{Err: proto.ErrServiceAlreadyRunning}
	}
	// Nodes that are turned away come back twice a second or so; whoever did not is not there.
	fresh := max(5*int64(c.opt.Grace), 15e9)
	var nodes []*proto.NodeHello
	for _, id := range slices.SortedFunc(maps.Keys(c.rescue.hellos), func(a, b proto.NodeID) int { return slices.Compare(a[:], b[:]) }) {
		if h := c.rescue.hellos[id]; now.Mono-h.at <= fresh {
			nodes = append(nodes, h.msg)
		}
	}
	nodes, err := c.oneCluster(nodes, func(h *proto.NodeHello) bool {
		return h.IP.IsValid() && slices.Contains(r.RecoveryNodes, h.IP) || slices.Contains(r.HPRecoveryNodes, h.Address)
	})
	if err != nil {
		return nil, state.Result{Err: proto.ErrInvalidState, Hint: err.Error()}
	}
	var missing []string
	for i, ip := range r.RecoveryNodes {
		var host proto.HostPort
		if i < len(r.HPRecoveryNodes) {
			host = r.HPRecoveryNodes[i]
		}
		if !slices.ContainsFunc(nodes, func(h *proto.NodeHello) bool {
			return ip.IsValid() && h.IP == ip || host.IsValid() && h.Address == host
		}) {
			name := ip.String()
			if !ip.IsValid() {
				name = host.String()
			}
			missing = append(missing, name)
		}
	}
	switch {
	case len(nodes) == 0:
		return nil, state.Result{Err: proto.ErrTryAgain, Hint: "no replica server has contacted this meta server yet"}
	case len(missing) > 0 && !r.SkipBadNodes:
		return nil, state.Result{Err: proto.ErrTryAgain, Hint: "not heard from " + strings.Join(missing, ", ")}
	}
	cmd, hint, lost := rebuild(nodes)
	if lost > 0 && !r.SkipLostPartitions {
		return nil, state.Result{Err: proto.ErrTryAgain, Hint: hint}
	}
	if cmd.Closed = c.opt.Authentication; cmd.Closed {
		hint = strings.TrimSpace(hint + "\nusers and grants are not recovered, and there is no default grant: add them again")
	}
	return cmd, state.Result{Hint: hint}
}

// rebuild makes tables and registers from what nodes hold. The hint tells people what they should know; lost counts the
// partitions that nobody has.
func rebuild(nodes []*proto.NodeHello) (cmd *state.Recover, hint string, lost int) {
	cmd = &state.Recover{}
	tables := make(map[int32]*state.App)
	held, withoutBallot := make(map[proto.GPID][]Candidate), make(map[proto.GPID][]Candidate)
	failedOn := make(map[proto.GPID][]string)
	identities := newestTables(nodes)
	for _, h := range nodes {
		n, superseded := control.NodeOf(h), identities.superseded(h)
		cmd.Nodes = append(cmd.Nodes, n)
		for _, r := range h.Replicas {
			switch {
			case superseded[r.GPID.App]:
			case r.Failure != "":
				failedOn[r.GPID] = append(failedOn[r.GPID], h.Address.String())
			case r.Ballot > 0:
				held[r.GPID] = append(held[r.GPID], Candidate{Node: h.Node, Report: r})
			default:
				withoutBallot[r.GPID] = append(withoutBallot[r.GPID], Candidate{Node: h.Node, Report: r})
			}
		}
		for _, info := range h.Apps {
			if a := tables[info.AppID]; info.AppID > 0 && info.PartitionCount > 0 && info.PartitionCount <= state.MaxAppPartitions &&
				!superseded[info.AppID] && (a == nil || a.Info.PartitionCount < info.PartitionCount) {
				tables[info.AppID] = &state.App{Info: info}
			}
		}
	}
	raiseToSplit(tables, held)
	var hints []string
	for g := range held {
		if tables[g.App] == nil {
			hints = append(hints, fmt.Sprintf("table %d is not recovered: no replica server has its description; its replicas are left as they are", g.App))
		}
	}
	names := make(map[string]bool)
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(tables))) {
		a := tables[id]
		tidyInfo(&a.Info)
		if names[a.Info.AppName] {
			name := fmt.Sprintf("%s__%d", a.Info.AppName, id)
			hints = append(hints, fmt.Sprintf("table %d was renamed to %s: a newer table has its name", id, name))
			a.Info.AppName = name
		}
		names[a.Info.AppName] = true
		a.Partitions = make([]state.Partition, a.Info.PartitionCount)
		for i := range a.Partitions {
			g := proto.GPID{App: id, Part: int32(i)}
			list := held[g]
			if len(list) == 0 {
				if recoverParent(a, i, held) {
					continue
				}
				switch children := childrenWithoutBallot(g, withoutBallot[g], held); {
				case len(children) == 0:
				case len(failedOn[g]) > 0:
					lost++
					hints = append(hints, fmt.Sprintf("partition %v of table %s may have writes after its split in a failed replica on %s: "+
						"repair the replica, or stop its server to continue from the split", g, a.Info.AppName, strings.Join(failedOn[g], ", ")))
					continue
				default:
					list = children
					hints = append(hints, fmt.Sprintf("partition %v of table %s continues from its split: no server reports a later state", g, a.Info.AppName))
				}
			}
			best, highest := ChooseReplica(list)
			if best.IsZero() {
				lost++
				hints = append(hints, fmt.Sprintf("partition %d.%d of table %s is lost", id, i, a.Info.AppName))
				continue
			}
			p := &a.Partitions[i]
			p.Ballot, p.Primary, p.Rupture = highest+1, best, highest+1
			for _, o := range list {
				if o.Node != best {
					p.DropMember(o.Node)
				} else {
					p.Kept = o.Report.Committed
				}
			}
		}
		cmd.Apps = append(cmd.Apps, *a)
	}
	slices.SortFunc(cmd.Apps, func(a, b state.App) int { return cmp.Compare(a.Info.AppID, b.Info.AppID) })
	if hint := identities.identify(cmd, nodes); hint != "" {
		hints = append(hints, hint)
	}
	slices.Sort(hints)
	hints = slices.Compact(hints)
	const shown = 50
	if len(hints) > shown {
		hints = append(hints[:shown], fmt.Sprintf("and %d more", len(hints)-shown))
	}
	return cmd, strings.Join(hints, "\n"), lost
}

// recoverParent finds out, in a recovery, that partition i is missing because its parent was not
// split yet.
func recoverParent(a *state.App, i int, held map[proto.GPID][]Candidate) bool {
	n := int(a.Parents())
	if i < n || 2*n != len(a.Partitions) {
		return false
	}
	list := held[proto.GPID{App: a.Info.AppID, Part: int32(i - n)}]
	best, _ := ChooseReplica(list)
	at := slices.IndexFunc(list, func(c Candidate) bool { return c.Node == best })
	if at < 0 || list[at].Report.Partitions != int32(n) {
		return false
	}
	a.Partitions[i].Ballot, a.Partitions[i-n].Split, a.Splitting = proto.InvalidBallot, proto.SplitSplitting, true
	return true
}

// tidyInfo fills in what a node does not remember.
func tidyInfo(info *proto.AppInfo) {
	info.Status = proto.AppAvailable
	info.DropSecond, info.ExpireSecond = 0, 0
	for _, f := range []**bool{&info.Duplicating, &info.IsBulkLoading, &info.AtomicIdempotent} {
		if *f == nil {
			*f = new(bool)
		}
	}
	if info.Envs == nil {
		info.Envs = make(map[string]string)
	}
	if info.InitPartitionCount <= 0 {
		info.InitPartitionCount = info.PartitionCount
	}
	info.MaxReplicaCount = max(1, info.MaxReplicaCount)
}
