package journal

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// Who belongs to the group. The members of the configuration file only begin a group; from the first change on the journal
// itself knows them, and the file is no longer asked.

const (
	// changeTimeout bounds the wait for a change of the members to be stored.
	changeTimeout = 15 * time.Second
	// catchUpWait is well below the default timeout of clients, who must learn that Add succeeded.
	catchUpWait = 3 * time.Second
)

func find(members []Member, id string) (Member, bool) {
	if i := slices.IndexFunc(members, func(m Member) bool { return m.ID == id }); i >= 0 {
		return members[i], true
	}
	return Member{}, false
}

// ErrNotLeader means that only the leader can do it.
var ErrNotLeader = errors.New("journal: not the leader")

// Members returns the group as this member knows it.
func (j *Journal) Members() []Member {
	f := j.raft.GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	return membersOf(f.Configuration())
}

func membersOf(c raft.Configuration) (out []Member) {
	for _, s := range c.Servers {
		out = append(out, Member{string(s.ID), string(s.Address)})
	}
	return out
}

// servers are the members with what Raft knows of them.
func servers(r *raft.Raft) []raft.Server {
	f := r.GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	return f.Configuration().Servers
}

func memberOf(s raft.Server) Member { return Member{string(s.ID), string(s.Address)} }

// voters are the members that elect leaders and agree on entries.
func voters(r *raft.Raft) (out []Member) {
	for _, s := range servers(r) {
		if s.Suffrage == raft.Voter {
			out = append(out, memberOf(s))
		}
	}
	return out
}

// Voters returns the IDs of the members that have a vote, as this member knows them.
func (j *Journal) Voters() (ids []string) {
	for _, m := range voters(j.raft) {
		ids = append(ids, m.ID)
	}
	return ids
}

// Add takes a member in, or changes the address of one. A new member gets a vote when it has
// everything that the others have; so it had better run already. Add waits for that, but not for
// long: the leader sees to it by itself.
func (j *Journal) Add(m Member) error {
	isNew, err := j.add(m)
	if !isNew || err != nil {
		return err
	}
	tick := time.NewTicker(askPeriod)
	defer tick.Stop()
	for end := time.Now().Add(catchUpWait); time.Now().Before(end); {
		if slices.Contains(voters(j.raft), m) {
			return nil
		}
		if !j.look().Leading {
			return ErrNotLeader
		}
		select {
		case <-tick.C:
		case <-j.stop:
			return ErrNotLeader
		}
	}
	j.log.Warn("a new member has not caught up yet; it gets its vote when it has", zap.String("member", m.ID))
	return nil
}

// add changes the group; a new member has no vote yet.
func (j *Journal) add(m Member) (isNew bool, err error) {
	j.carer.change.Lock()
	defer j.carer.change.Unlock()
	id, address := raft.ServerID(m.ID), raft.ServerAddress(m.Address)
	if has(voters(j.raft), m.ID) {
		return false, j.changed(j.raft.AddVoter(id, address, 0, changeTimeout))
	}
	j.gate.alone.Store(false) // others may lead from now on
	err = j.changed(j.raft.AddNonvoter(id, address, 0, changeTimeout))
	j.carer.trigger()
	return true, err
}

// Remove excludes a member. A leader that excludes itself stops when that is stored.
func (j *Journal) Remove(id string) error {
	if members := j.Members(); len(members) == 1 && members[0].ID == id {
		return errors.New("journal: the last member cannot be removed")
	}
	j.carer.change.Lock()
	defer j.carer.change.Unlock()
	return j.changed(j.raft.RemoveServer(raft.ServerID(id), 0, changeTimeout))
}

// changed waits for a change of the members to be stored.
func (j *Journal) changed(f raft.IndexFuture) error {
	err := j.await(f)
	if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost) {
		return ErrNotLeader
	}
	return err
}

// sameGroup compares the members on disk with those asked for. The former win in Raft, so as long as they are those that
// the group began with, a difference would be a silent surprise. Once they were changed they are right and the file is old.
func (j *Journal) sameGroup(cfg *Config, changed bool) error {
	f := j.raft.GetConfiguration()
	if err := f.Error(); err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	have := membersOf(f.Configuration())
	same := len(have) == len(cfg.Members)
	for _, m := range have {
		same = same && slices.Contains(cfg.Members, m)
	}
	// This member may have been down while another one was replaced.
	shared := slices.DeleteFunc(slices.Clone(have), func(m Member) bool { return !slices.Contains(cfg.Members, m) })
	_, unmoved := find(shared, cfg.Self)
	switch {
	case same, len(have) == 0: // not taken in yet
		return nil
	case changed, unmoved && len(shared) > 1:
		j.log.Warn("the group has other members than the configuration file lists; without its data this server would ask those in the file: bring it up to date", zap.Any("members", have))
		return nil
	}
	return fmt.Errorf("journal: the data directory belongs to the group %v, but the configuration says %v. "+
		"If the other members were replaced while this one was down, move its data directory away and start it again. "+
		"If the addresses of the meta servers have changed, stop all of them, save the state of the last leader with "+
		"`pegasus-meta --config FILE --backup BACKUP`, move the data directories of all away, and run "+
		"`pegasus-meta --config FILE --restore BACKUP` on each", have, cfg.Members)
}

// firstIndex is where a new group stores its members.
const firstIndex = 1

// regrouped tells whether the members were ever changed: whether they stand anywhere but at the beginning.
func regrouped(store raft.LogStore, snapshots raft.SnapshotStore) (bool, error) {
	if list, err := snapshots.List(); err != nil {
		return false, fmt.Errorf("journal: %w", err)
	} else if len(list) > 0 && list[0].ConfigurationIndex > firstIndex {
		return true, nil
	}
	first, err := store.FirstIndex()
	if err != nil {
		return false, fmt.Errorf("journal: %w", err)
	}
	last, err := store.LastIndex()
	if err != nil {
		return false, fmt.Errorf("journal: %w", err)
	}
	var l raft.Log
	for i := max(first, firstIndex+1); i <= last; i++ {
		if err := store.GetLog(i, &l); err != nil {
			return false, fmt.Errorf("journal: entry %d: %w", i, err)
		}
		if l.Type == raft.LogConfiguration {
			return true, nil
		}
	}
	return false, nil
}

// Where the log of a restored group begins: later than that of any member that only began, which
// could not be told from a restored one otherwise.
const (
	restoredIndex = firstIndex + 1
	restoredTerm  = 2
)

// Restore makes the directory of a member as if it had applied a snapshot. The directory must be empty. All members of the
// group must be made from the same snapshot and with the same members.
func Restore(cfg Config, snapshot []byte) error {
	store, snapshots, err := openStores(&cfg)
	if err != nil {
		return err
	}
	defer store.Close()
	known, err := raft.HasExistingState(store, store, snapshots)
	if err != nil {
		return fmt.Errorf("journal: %s: %w", cfg.Dir, err)
	}
	if known {
		return fmt.Errorf("journal: %s already has a journal: restore into an empty directory", cfg.Dir)
	}
	if err := store.SetUint64(keyTerm, restoredTerm); err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	// The version is that of Raft's snapshots, not of ours. Nobody is asked for an address, so there is no transport.
	_, transport := raft.NewInmemTransport("")
	sink, err := snapshots.Create(raft.SnapshotVersionMax, restoredIndex, restoredTerm, group(cfg.Members), firstIndex, transport)
	if err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	return encoded(snapshot).Persist(sink)
}
