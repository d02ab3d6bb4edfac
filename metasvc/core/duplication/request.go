package duplication

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Duplication requests, which answer like Apache Pegasus.

// AddDuplication validates RPC_CM_ADD_DUPLICATION, checking in the same order as Apache Pegasus.
func (c *Controller) AddDuplication(now control.Now, r *proto.DuplicationAddRequest) (state.Body, state.Result) {
	remote, known := c.RemoteClusters()[r.RemoteClusterName]
	a := c.State().AppByName(r.AppName)
	switch {
	case r.RemoteClusterName == c.clusterName:
		return control.Refuse(proto.ErrInvalidParameters, "illegal operation: adding duplication to itself")
	case !known:
		why := "ERR_OBJECT_NOT_FOUND: failed to get cluster id for  << " + r.RemoteClusterName
		if r.RemoteClusterName == "" {
			why = "ERR_INVALID_PARAMETERS: cluster_name is empty"
		} else if len(c.RemoteClusters()) == 0 {
			why = "ERR_OBJECT_NOT_FOUND: `duplication-group` is not configured"
		}
		return control.Refuse(proto.ErrInvalidParameters, "get_duplication_cluster_id(%s) failed, error: %s", r.RemoteClusterName, why)
	case len(remote.Metas) == 0:
		return control.Refuse(proto.ErrInvalidParameters, "failed to find cluster[%s] address in config [pegasus.clusters]", r.RemoteClusterName)
	case c.ClusterID() == 0:
		return control.Refuse(proto.ErrInvalidParameters, "this cluster has no ID of its own yet: `add_cluster` sets one, or duplication.cluster_id in the configuration")
	case c.ClusterID() == remote.ID:
		return control.Refuse(proto.ErrInvalidParameters, "this cluster and %s have the same ID, %d: give one of them another with `add_cluster`", r.RemoteClusterName, remote.ID)
	case r.RemoteReplicaCount != nil && *r.RemoteReplicaCount < 0:
		return control.Refuse(proto.ErrInvalidParameters, "invalid remote_replica_count(%d) which should never be negative", *r.RemoteReplicaCount)
	case a == nil:
		return control.Refuse(proto.ErrAppNotExist, "app %s was not found", r.AppName)
	case !a.Available():
		return control.Refuse(proto.ErrAppNotExist, "app status was not AS_AVAILABLE: name=%s, status=%v", r.AppName, a.Info.Status)
	}
	d := state.Duplication{
		ID: int32(now.Unix), Status: proto.DupLog, Remote: r.RemoteClusterName, Created: now.UnixMilli(),
		Table: r.AppName, Replicas: a.Info.MaxReplicaCount, Copy: r.IsDuplicatingCheckpoint == nil || *r.IsDuplicatingCheckpoint,
	}
	d.Partitions = int32(len(a.Partitions))
	if a.Splitting {
		d.Partitions = a.Parents()
	}
	if d.Copy {
		d.Status = proto.DupPrepare
	}
	if r.RemoteAppName != nil && *r.RemoteAppName != "" {
		d.Table = *r.RemoteAppName
	}
	// The table may exist there under a name that a new table could not have.
	if d.Table != r.AppName && (proto.Printable(d.Table) != d.Table || len(d.Table) > state.MaxNameLen) {
		return control.Refuse(proto.ErrInvalidParameters, "remote table name %.300q: want at most %d bytes and no control characters", d.Table, state.MaxNameLen)
	}
	if r.RemoteReplicaCount != nil && *r.RemoteReplicaCount > 0 {
		d.Replicas = *r.RemoteReplicaCount
	}
	for a.Duplication(d.ID) != nil {
		d.ID++
	}
	return &state.SetDuplication{AppID: a.Info.AppID, Duplication: d}, state.Result{}
}

// ModifyDuplication answers RPC_CM_MODIFY_DUPLICATION.
func (c *Controller) ModifyDuplication(now control.Now, r *proto.DuplicationModifyRequest) (state.Body, state.Result) {
	a := c.State().AppByName(r.AppName)
	if a == nil || !a.Available() {
		return control.Refuse(proto.ErrAppNotExist, "")
	}
	old := a.Duplication(r.DupID)
	if old == nil {
		return control.Refuse(proto.ErrObjectNotFound, "")
	}
	next := *old
	next.Confirmed, next.There, next.Newest, next.Receipts = nil, nil, nil, nil
	if r.FailMode != nil {
		next.FailMode = *r.FailMode
	}
	if r.Status != nil && *r.Status != old.Status {
		next.Status = *r.Status
		switch s := *r.Status; {
		case s == proto.DupRemoved, s == proto.DupPause && old.Status == proto.DupLog, s == proto.DupLog && old.Status == proto.DupPause:
		default:
			return control.Refuse(proto.ErrInvalidParameters, "")
		}
	}
	if next.Status == old.Status && next.FailMode == old.FailMode {
		return nil, state.Result{} // Apache Pegasus omits the table ID here
	}
	return &state.SetDuplication{AppID: a.Info.AppID, Duplication: next, Now: now.Unix}, state.Result{}
}

// duplicationEntries describes the duplications of a table, without their partitions.
func duplicationEntries(a *state.App) []proto.DuplicationEntry {
	list := []proto.DuplicationEntry{}
	for _, d := range a.Duplications {
		list = append(list, proto.DuplicationEntry{
			DupID: d.ID, Status: d.Status, Remote: d.Remote, CreateTS: d.Created, FailMode: &d.FailMode,
			RemoteAppName: &d.Table, RemoteReplicaCount: &d.Replicas, PartitionStates: map[int32]proto.DuplicationPartitionState{},
		})
	}
	return list
}

// overDuplications returns a sweep that adds the partition states to the entries, or nil if there
// are no entries.
func (c *Controller) overDuplications(entries map[*state.App][]proto.DuplicationEntry, details *bool) *control.Sweep {
	tables := c.TablesThat(func(a *state.App) bool { return len(entries[a]) > 0 })
	if len(tables) == 0 {
		return nil
	}
	s := c.OverTables(tables, func(_ control.Now, a *state.App, part int32, _ *control.Effects) {
		for _, e := range entries[a] {
			s := c.PartitionState(a, a.Duplication(e.DupID), part)
			if details == nil || !*details {
				s.More = nil
			}
			e.PartitionStates[part] = s
		}
	})
	for _, a := range tables {
		s.While(control.Intact(a)).While(func() bool {
			return !slices.ContainsFunc(entries[a], func(e proto.DuplicationEntry) bool { return a.Duplication(e.DupID) == nil })
		})
	}
	return s
}

// PartitionState returns a duplication's progress in a partition, with the primary's last
// report.
func (c *Controller) PartitionState(a *state.App, d *state.Duplication, part int32) proto.DuplicationPartitionState {
	s := proto.DuplicationPartitionState{ConfirmedDecree: d.Confirmed[part], LastCommittedDecree: -1}
	if r := c.duplicated[proto.GPID{App: a.Info.AppID, Part: part}]; r != nil {
		s.LastCommittedDecree = r.Committed
		if i := slices.IndexFunc(r.States, func(x proto.DuplicationState) bool { return x.ID == d.ID }); i >= 0 {
			s.More = &r.States[i]
		}
	}
	return s
}

// QueryDuplication answers RPC_CM_QUERY_DUPLICATION.
func (c *Controller) QueryDuplication(r *proto.DuplicationQueryRequest) (*proto.DuplicationQueryResponse, *control.Sweep) {
	a := c.State().AppByName(r.AppName)
	if a == nil || !a.Available() {
		return &proto.DuplicationQueryResponse{Err: proto.ErrAppNotExist}, nil
	}
	resp := &proto.DuplicationQueryResponse{AppID: a.Info.AppID, EntryList: duplicationEntries(a)}
	if r.Details != nil && *r.Details {
		resp.History = c.duplicationHistory(a)
	}
	return resp, c.overDuplications(map[*state.App][]proto.DuplicationEntry{a: resp.EntryList}, r.Details)
}

// duplicationHistory describes how a table, and the one that it was restored from, are duplicated.
func (c *Controller) duplicationHistory(a *state.App) *proto.DuplicationHistory {
	envs := a.Info.Envs
	h := &proto.DuplicationHistory{Receives: a.Shared, Ended: slices.Clone(a.EndedDuplications), RestoredFrom: envs[state.EnvRestoreAppName]}
	id, err := strconv.ParseInt(envs[state.EnvRestore+"app_id"], 10, 32)
	if source := c.State().App(int32(id)); err == nil && source != nil && source != a {
		h.SourceReceives, h.SourceSends = source.Shared, len(source.Duplications) > 0
	}
	return h
}

// ListDuplications answers RPC_CM_LIST_DUPLICATION.
func (c *Controller) ListDuplications(r *proto.DuplicationListRequest) (*proto.DuplicationListResponse, *control.Sweep) {
	entries := map[*state.App][]proto.DuplicationEntry{}
	resp := &proto.DuplicationListResponse{AppStates: map[string]proto.DuplicationAppState{}}
	c.Visit(len(c.State().Tables()))
	for _, a := range c.State().Tables() {
		matched, hint := control.MatchName(a.Info.AppName, r.AppNamePattern, r.MatchType)
		if hint != "" {
			return &proto.DuplicationListResponse{Err: proto.ErrNotImplemented, HintMessage: hint}, nil
		}
		if !matched || !a.Available() {
			continue
		}
		s := proto.DuplicationAppState{
			AppID: a.Info.AppID, AppName: a.Info.AppName, PartitionCount: a.Info.PartitionCount, Duplications: map[int32]proto.DuplicationEntry{},
		}
		entries[a] = duplicationEntries(a)
		for _, e := range entries[a] {
			s.Duplications[e.DupID] = e
		}
		resp.AppStates[a.Info.AppName] = s
	}
	return resp, c.overDuplications(entries, r.Details)
}

// noteDuplicationsEvery is how often the progress of duplications is stored.
const noteDuplicationsEvery = 5 * time.Second

// Record records a primary's progress with the duplications of its partition.
func (c *Controller) Record(m control.Server, msg *proto.DuplicationReport) {
	g := msg.GPID
	p := c.State().Partition(g)
	if p == nil || p.Primary != m.ID {
		return
	}
	c.duplicated[g], c.reporting[g.App] = msg, true
}

// StoreProgress stores new progress of duplications, at most pieceSize partitions per command.
func (c *Controller) StoreProgress(now control.Now, out *control.Effects) {
	if now.Mono < c.duplicatedAt || len(c.reporting) == 0 || !c.duplicationPace.Due(now) {
		return
	}
	maps.DeleteFunc(c.reporting, func(id int32, _ bool) bool { return c.State().App(id) == nil })
	cmd := &state.NoteDuplications{}
	store := func(now control.Now, out *control.Effects) {
		if len(cmd.Parts)+len(cmd.Shared) > 0 {
			c.duplicatedAt = now.Mono + int64(noteDuplicationsEvery)
			c.Propose(cmd, out)
			cmd = &state.NoteDuplications{}
		}
	}
	tables := c.TablesThat(func(a *state.App) bool { return c.reporting[a.Info.AppID] })
	c.Repeat(now, &c.duplicationPace, c.OverTables(tables, func(now control.Now, a *state.App, part int32, out *control.Effects) {
		g := proto.GPID{App: a.Info.AppID, Part: part}
		r := c.duplicated[g]
		if r == nil {
			return
		}
		if r.Receives && !a.Shared && !slices.Contains(cmd.Shared, g.App) {
			cmd.Shared = append(cmd.Shared, g.App)
		}
		for _, s := range r.States {
			if d := a.Duplication(s.ID); d != nil && (s.Confirmed > d.Confirmed[part] || s.There != 0 && s.There != d.There[part] ||
				s.Receipt.Mark != 0 && s.Receipt != d.Receipts[part]) {
				cmd.Parts = append(cmd.Parts, state.DuplicatedPart{GPID: g, ID: s.ID, Confirmed: s.Confirmed, There: s.There, Receipt: s.Receipt})
				cmd.Newest = append(cmd.Newest, s.Newest)
			}
		}
		if len(cmd.Parts) >= control.PieceSize {
			store(now, out)
		}
	}), store, out)
}

// entriesPerVisit is how many progress values can be encoded in the time of one visit.
const entriesPerVisit = 32

// numbersPerReceipt is the cost of encoding a receipt, in progress values.
const numbersPerReceipt = 7

// DescriptionCost returns the cost, in visits, of describing a table to a node. The description
// includes the duplication progress of every partition.
func DescriptionCost(a *state.App) (n int) {
	for i := range a.Duplications {
		d := &a.Duplications[i]
		n += len(d.Confirmed) + len(d.There) + len(d.Newest) + numbersPerReceipt*len(d.Receipts)
	}
	return n / entriesPerVisit
}

// DuplicationsOf returns a table's duplications in the form that nodes receive.
func (c *Controller) DuplicationsOf(a *state.App) (list []proto.TableDuplication) {
	if len(a.Duplications) == 0 {
		return nil
	}
	clusters := c.RemoteClusters()
	for i := range a.Duplications {
		d := &a.Duplications[i]
		remote := clusters[d.Remote]
		list = append(list, proto.TableDuplication{
			ID: d.ID, Cluster: d.Remote, ClusterID: remote.ID, Metas: remote.Metas, Table: d.Table, Replicas: d.Replicas, Copy: d.Copy,
			Paused: d.Status == proto.DupPause, Confirmed: d.Confirmed,
			HoldBack: int32(remote.HoldBack.Milliseconds()), Rate: remote.Rate, FailMode: d.FailMode, There: d.There, Newest: d.Newest,
			Receipts: d.Receipts, Partitions: d.Partitions, Halved: d.Halved,
		})
	}
	return list
}
