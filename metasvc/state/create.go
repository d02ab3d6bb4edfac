package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"pegasus/metasvc/state/conflict"
	"pegasus/netcore/proto"
)

// CreateApp makes a table with all its partitions, unassigned. Now is unix seconds at the leader
// that proposed it.
type CreateApp struct {
	Request proto.CreateAppRequest `thrift:"1"`
	Now     int64                  `thrift:"2"`
}

// check handles a name that is already in use.
func (c *CreateApp) check(s *State) (res Result, done bool) {
	a := s.names[c.Request.AppName]
	if a == nil {
		return Result{}, false
	}
	if err := a.Busy(); err != proto.ErrOK {
		return Result{Err: err}, true
	}
	o := &c.Request.Options
	if o.Envs[EnvMaster] != "" {
		return a.follow(o.Envs)
	}
	switch {
	case !o.SuccessIfExist:
		return Result{Err: proto.ErrAppExist}, true
	case o.PartitionCount != a.Info.PartitionCount || o.AppType != a.Info.AppType || !maps.Equal(o.Envs, a.Info.Envs) ||
		o.IsStateful != a.Info.IsStateful || o.ReplicaCount != a.Info.MaxReplicaCount:
		return Result{Err: proto.ErrInvalidParameters}, true
	}
	return Result{AppID: a.Info.AppID}, true
}

func (c *CreateApp) apply(s *State, d *Delta) Result {
	o := &c.Request.Options
	if a := s.names[c.Request.AppName]; a != nil {
		a.Info.Envs[envFollowing] = o.Envs[envFollowing]
		s.touch(a, d)
		return Result{AppID: a.Info.AppID}
	}
	no, idempotent := false, o.AtomicIdempotent != nil && *o.AtomicIdempotent
	a := &App{
		Info: proto.AppInfo{
			Status:             proto.AppAvailable,
			AppType:            o.AppType,
			AppName:            c.Request.AppName,
			AppID:              s.nextApp,
			PartitionCount:     o.PartitionCount,
			Envs:               maps.Clone(o.Envs),
			IsStateful:         o.IsStateful,
			MaxReplicaCount:    o.ReplicaCount,
			CreateSecond:       c.Now,
			Duplicating:        &no,
			InitPartitionCount: o.PartitionCount,
			IsBulkLoading:      &no,
			AtomicIdempotent:   &idempotent,
		},
		Partitions: make([]Partition, o.PartitionCount),
	}
	if a.Info.Envs == nil {
		a.Info.Envs = make(map[string]string)
	}
	s.inheritOriginal(a)
	s.revision++
	s.nextApp++
	a.Revision = s.revision
	d.Parts = slices.Grow(d.Parts, len(a.Partitions))
	for i := range a.Partitions {
		a.Partitions[i].Revision = s.revision
		d.Parts = append(d.Parts, PartitionChange{GPID: proto.GPID{App: a.Info.AppID, Part: int32(i)}})
	}
	s.apps = append(s.apps, a)
	s.names[a.Info.AppName] = a
	s.partitions += len(a.Partitions)
	s.tablesChanged()
	d.Apps = append(d.Apps, a.Info.AppID)
	return Result{AppID: a.Info.AppID}
}

func (c *CreateApp) tell(*State, *Delta) (kind, text string) {
	o := &c.Request.Options
	return "table", fmt.Sprintf("table %s created: %d partitions, %d replicas each", c.Request.AppName, o.PartitionCount, o.ReplicaCount)
}

// DropApp drops a table; it is remembered until ExpireAt (unix seconds).
type DropApp struct {
	Request  proto.DropAppRequest `thrift:"1"`
	Now      int64                `thrift:"2"`
	ExpireAt int64                `thrift:"3"`
	// Doubtful says that the times may be too early. It only guides leaders, so earlier releases
	// may skip it.
	Doubtful bool `thrift:"4,opt"`
}

func (c *DropApp) check(s *State) (res Result, done bool) {
	a := s.names[c.Request.AppName]
	if a == nil {
		if c.Request.Options.SuccessIfNotExist {
			return Result{}, true
		}
		return Result{Err: proto.ErrAppNotExist}, true
	}
	if err := a.Busy(); err != proto.ErrOK {
		return Result{Err: err}, true
	}
	return s.Refusal(a, conflict.Drop)
}

// apply closes every register with a new ballot, so that proposals under the old one are stale.
func (c *DropApp) apply(s *State, d *Delta) Result {
	a := s.names[c.Request.AppName]
	s.revision++
	a.Revision = s.revision
	s.releaseName(a)
	a.Info.Status = proto.AppDropped
	a.Info.DropSecond = c.Now
	a.Info.ExpireSecond = c.ExpireAt
	a.DropDoubtful = c.Doubtful
	s.dropping(a)
	s.tablesChanged()
	d.Parts = slices.Grow(d.Parts, len(a.Partitions))
	var room []proto.NodeID // shared by all partitions; separate small allocations would dominate the time
	for i := range a.Partitions {
		p := &a.Partitions[i]
		d.Parts = append(d.Parts, PartitionChange{proto.GPID{App: a.Info.AppID, Part: int32(i)}, p.Primary, p.Secondaries})
		if need := len(p.LastDrops) + p.Members(); cap(p.LastDrops) < need {
			if len(room) < need {
				room = make([]proto.NodeID, max(need, 1024))
			}
			p.LastDrops = append(room[:0:need], p.LastDrops...)
			room = room[need:]
		}
		for _, n := range p.Secondaries {
			p.DropMember(n)
		}
		if !p.Primary.IsZero() {
			p.DropMember(p.Primary)
		}
		p.Primary, p.Secondaries = proto.NodeID{}, nil
		p.Flags |= FlagDropped
		p.Ballot++
		p.Revision = s.revision
	}
	d.Apps = append(d.Apps, a.Info.AppID)
	return Result{AppID: a.Info.AppID}
}

func (c *DropApp) tell(*State, *Delta) (kind, text string) {
	return unlessEvacuated("table", c.Request.AppName), fmt.Sprintf("table %s dropped", c.Request.AppName)
}

// ExpireApps removes the dropped tables that had expired at Now (Unix seconds). Notes are events
// that the leader observed, see Observed; a command that carries notes has Now 0.
type ExpireApps struct {
	Now   int64  `thrift:"1"`
	Notes []Note `thrift:"2,opt"`
}

func (c *ExpireApps) apply(s *State, d *Delta) Result {
	gone := func(a *App) bool { return a.Info.Status == proto.AppDropped && a.Info.ExpireSecond <= c.Now }
	for _, a := range s.apps {
		if gone(a) {
			d.Apps = append(d.Apps, a.Info.AppID)
			d.expired = append(d.expired, a.Info.AppName)
			s.partitions -= len(a.Partitions)
			s.forget(a.Info.AppID)
		}
	}
	if len(d.Apps) > 0 {
		s.revision++
		s.apps = slices.DeleteFunc(s.apps, gone)
	}
	return Result{}
}

func (c *ExpireApps) tell(_ *State, d *Delta) (kind, text string) {
	return "table", "these dropped tables have expired and can no longer be recalled: " + strings.Join(d.expired, ", ")
}

// forget records the ID of an expired table.
func (s *State) forget(id int32) {
	if len(s.forgotten) >= maxForgotten {
		oldest := slices.Min(slices.Collect(maps.Keys(s.forgotten)))
		delete(s.forgotten, oldest)
		s.dropTableUUID(oldest)
	}
	s.forgotten[id] = struct{}{}
}

// Before Apache Pegasus sends the log of a duplication, it creates the table in the other cluster:
// each of its nodes has its meta servers repeat the create request, first with the status
// "creating", then with "created". The first primaries copy the table's records before they take
// office, and until then the table's routing information names no primary.

const (
	EnvDuplication = "duplication."
	EnvMaster      = EnvDuplication + "master_cluster"
	envFollowing   = EnvDuplication + "follower_app_status"

	followCreating = "creating"
	followCreated  = "created"
)

// follow answers a create request for a duplication target that already exists. done is false for
// the first request with the status "created".
func (a *App) follow(envs map[string]string) (res Result, done bool) {
	have, want := a.Info.Envs[envFollowing], envs[envFollowing]
	switch {
	case a.Info.Envs[EnvMaster] != envs[EnvMaster], want == "":
		return Result{Err: proto.ErrAppExist}, true
	case have == "":
		return Result{Err: proto.ErrInvalidState}, true
	case have == want && (want == followCreating || want == followCreated):
		return Result{AppID: a.Info.AppID}, true
	case have == followCreating && want == followCreated:
		return Result{}, false
	case have == followCreated && want == followCreating:
		return Result{Err: proto.ErrAppExist}, true
	}
	return Result{Err: proto.ErrInvalidParameters}, true
}
