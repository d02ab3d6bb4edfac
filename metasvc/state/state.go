package state

import (
	"cmp"
	"slices"

	"pegasus/netcore/access"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// State is the replicated state of the cluster: what the journal's commands built. It is the same on every meta that
// applied the same commands, so nothing in it may depend on a clock, a random number or the order of a map.
//
// Not safe for concurrent use. Values that it returns by pointer belong to it and are read only.
type State struct {
	// revision counts the commands that changed something. Every table and partition remembers the revision of its last
	// change; nodes are brought up to date by comparing.
	revision int64
	// nextApp is the id of the next table. Ids are never used twice, also not after a table is forgotten.
	nextApp int32
	// Invariant: apps is sorted by id and holds every table, the dropped ones until they expire.
	apps []*App
	// Invariant: names holds exactly the tables that are not dropped; a dropped table's name is free.
	names map[string]*App
	nodes map[proto.NodeID]*Node
	// Invariant: jobs is sorted by id and holds at most maxActiveJobs + maxEndedJobs.
	jobs    []*Job
	lastJob int64
	// Invariant: backups is sorted by id and holds at most maxBackups, unless more are running.
	backups  []*Backup
	policies map[string]*Policy
	options  map[string]string
	ids      identities
	version  clusterversion.Stamp
	// forgotten are the tables that expired: what nodes still have of them may go. At most maxForgotten, the newest.
	forgotten map[int32]struct{}
	// restored: the state came from a backup, so nodes may know more than it does.
	restored bool
	// notes is a ring: note Seq is at (Seq-1) % notesKept. Invariant: it holds the newest min(lastNote, notesKept).
	notes    []Note
	lastNote int64
	book     *access.Snapshot // of users and grants, see access.go; nil: never changed
	// partitions is the number of partitions of all tables in apps.
	partitions int
	receipts   receipts
	databases  Databases
}

// App is a table.
type App struct {
	Info       proto.AppInfo `thrift:"1"`
	Partitions []Partition   `thrift:"2"`
	Revision   int64         `thrift:"3"` // of the last change of Info

	Duplications []Duplication `thrift:"4,opt"`
	// Shared says that another cluster hands its writes on to the table.
	Shared bool `thrift:"5,opt"`
	// Splitting: the second half of Partitions are children, see split.go.
	Splitting bool `thrift:"6,opt"`
	// SplitEnded is when the last child was registered, in unix seconds; 0: never.
	SplitEnded int64 `thrift:"7,opt"`
	// Load is the bulk load that is under way, or was the last one; it is replaced whole.
	Load *Load `thrift:"8,opt"`
	// DropDoubtful is DropApp.Doubtful of the last drop.
	DropDoubtful bool `thrift:"9,opt"`
	// EndedDuplications were removed recently, and can be added again without losing deletes.
	EndedDuplications []proto.EndedDuplication `thrift:"20,opt"`
}

// Partition is the configuration register of one partition and its history.
type Partition struct {
	Ballot      proto.Ballot   `thrift:"1"`
	Primary     proto.NodeID   `thrift:"2"`
	Secondaries []proto.NodeID `thrift:"3"`
	LastDrops   []proto.NodeID `thrift:"4"` // nodes that were members, the newest last; at most maxLastDrops
	Flags       int32          `thrift:"5"`
	Revision    int64          `thrift:"6"` // of the last change
	// Rupture is the ballot under which a node was appointed that may lack what others had, 0: never. A replica of an older
	// ballot that committed more than Kept, which is what the appointed one surely shares with all others, does not fit.
	Rupture proto.Ballot `thrift:"7,opt"`
	Kept    proto.Decree `thrift:"8,opt"`

	Split   proto.SplitStatus `thrift:"9,opt"`  // of a parent whose child is not registered
	SplitAt proto.Decree      `thrift:"10,opt"` // what it has in common with its other half, 0: it was never split

	// CutLog says that the Rupture was an operator's last resort: the appointed node gives up its
	// damaged log after Kept.
	CutLog bool `thrift:"11,opt" json:",omitempty"`
}

// Node is a replica server that has ever registered.
type Node struct {
	ID          proto.NodeID     `thrift:"1"`
	Address     proto.HostPort   `thrift:"2"` // zero when another node has taken the address over
	IP          proto.RPCAddress `thrift:"3"`
	Incarnation int64            `thrift:"4"`
	Shards      int32            `thrift:"5"`
	ShardPort   int32            `thrift:"6"`
	Transfer    string           `thrift:"7,opt"` // host:port of the checkpoint listener; a string, which old readers can skip
	Zone        string           `thrift:"8,opt"`
	Mode        NodeMode         `thrift:"9,opt"` // what operators decided; not the node's word
	Version     string           `thrift:"10,opt"`
}

// Limits of a cluster, and of names in it.
const (
	MaxNameLen       = 1024
	MaxAppPartitions = 1 << 16
	MaxPartitions    = 1 << 20
)

const (
	// FlagDropped is bit 0 of partition_flags (spec wire 7).
	FlagDropped = 1
	// maxLastDrops bounds the memory of a partition for former members.
	maxLastDrops = 6
	// maxForgotten bounds the memory for tables that expired.
	maxForgotten = 1 << 16
)

// New returns the state of a cluster that was never used.
func New() *State {
	return &State{
		nextApp: 1, names: make(map[string]*App), nodes: make(map[proto.NodeID]*Node), options: make(map[string]string),
		forgotten: make(map[int32]struct{}), policies: make(map[string]*Policy),
	}
}

// Revision returns the number of the last change.
func (s *State) Revision() int64 { return s.revision }

// PartitionCount is the number of partitions of all tables.
func (s *State) PartitionCount() int { return s.partitions }

// Restored tells whether the state came from a backup, so that nodes may know more than it does.
func (s *State) Restored() bool { return s.restored }

// Forgotten tells whether a table expired.
func (s *State) Forgotten(app int32) bool {
	_, ok := s.forgotten[app]
	return ok
}

// Tables returns all tables ordered by id, the dropped ones too.
func (s *State) Tables() []*App { return s.apps }

// TablesFrom returns the tables from an id on, ordered by id.
func (s *State) TablesFrom(id int32) []*App {
	i, _ := s.find(id)
	return s.apps[i:]
}

// App returns a table by id, also a dropped one, or nil.
func (s *State) App(id int32) *App {
	if i, ok := s.find(id); ok {
		return s.apps[i]
	}
	return nil
}

func (s *State) find(id int32) (int, bool) {
	// Ids rise without gaps as long as no table is forgotten.
	if len(s.apps) > 0 {
		if i := int(id) - int(s.apps[0].Info.AppID); i >= 0 && i < len(s.apps) && s.apps[i].Info.AppID == id {
			return i, true
		}
	}
	return slices.BinarySearchFunc(s.apps, id, func(a *App, id int32) int { return cmp.Compare(a.Info.AppID, id) })
}

// AppByName returns the table that has the name now, or nil.
func (s *State) AppByName(name string) *App { return s.names[name] }

// Node returns a registered node, or nil.
func (s *State) Node(id proto.NodeID) *Node { return s.nodes[id] }

// Partition returns the register of a partition, or nil.
func (s *State) Partition(g proto.GPID) *Partition {
	a := s.App(g.App)
	if a == nil || g.Part < 0 || int(g.Part) >= len(a.Partitions) {
		return nil
	}
	return &a.Partitions[g.Part]
}

// Nodes returns all registered nodes ordered by id.
func (s *State) Nodes() []*Node {
	out := make([]*Node, 0, len(s.nodes))
	for _, n := range s.nodes {
		out = append(out, n)
	}
	slices.SortFunc(out, func(a, b *Node) int { return slices.Compare(a.ID[:], b.ID[:]) })
	return out
}

// Config returns the configuration of partition i in the words of the node protocol.
func (a *App) Config(i int32) proto.PartitionConfig {
	p := &a.Partitions[i]
	c := proto.PartitionConfig{
		GPID:        proto.GPID{App: a.Info.AppID, Part: i},
		Ballot:      p.Ballot,
		Primary:     p.Primary,
		Secondaries: slices.Clone(p.Secondaries),
		Partitions:  a.Info.PartitionCount,
		SplitAt:     p.SplitAt,
	}
	if p.Split != proto.SplitNotSplit {
		c.Partitions /= 2
	}
	return c
}

// Busy is the error for a table on its way to another status, ErrOK for one that is available (spec
// wire 7).
func (a *App) Busy() proto.ErrCode {
	switch a.Info.Status {
	case proto.AppAvailable:
		return proto.ErrOK
	case proto.AppCreating, proto.AppRecalling:
		return proto.ErrBusyCreating
	case proto.AppDropping:
		return proto.ErrBusyDropping
	}
	return proto.ErrUnknown
}

// Available tells whether the table serves: it is not dropped.
func (a *App) Available() bool { return a.Info.Status == proto.AppAvailable }

// Fresh tells whether no node ever had the partition.
func (p *Partition) Fresh() bool {
	return p.Primary.IsZero() && len(p.LastDrops) == 0 && p.Flags&FlagDropped == 0
}

// Orphan tells whether the register names nobody although somebody had the partition once.
func (p *Partition) Orphan() bool { return p.Primary.IsZero() && !p.Fresh() }

// Unborn tells whether it is a child that is not registered: its parent has its keys.
func (p *Partition) Unborn() bool { return p.Ballot < 0 }

// IsMember tells whether a node is the primary or a secondary.
func (p *Partition) IsMember(n proto.NodeID) bool {
	return p.Primary == n || slices.Contains(p.Secondaries, n)
}

// Members counts the primary and the secondaries.
func (p *Partition) Members() int {
	if p.Primary.IsZero() {
		return 0
	}
	return 1 + len(p.Secondaries)
}

// Concerns tells whether the node is or recently was a member.
func (p *Partition) Concerns(n proto.NodeID) bool {
	return p.IsMember(n) || slices.Contains(p.LastDrops, n)
}

// DropMember remembers that n is a member no more.
func (p *Partition) DropMember(n proto.NodeID) {
	if i := slices.Index(p.LastDrops, n); i >= 0 {
		p.LastDrops = slices.Delete(p.LastDrops, i, i+1)
	}
	p.LastDrops = append(p.LastDrops, n)
	if len(p.LastDrops) > maxLastDrops {
		p.LastDrops = slices.Delete(p.LastDrops, 0, len(p.LastDrops)-maxLastDrops)
	}
}
