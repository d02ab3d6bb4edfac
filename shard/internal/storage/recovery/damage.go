package recovery

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/engine/rocks"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/receiptstore"
	"pegasus/shard/internal/storage/datadir"
)

// A replica whose log has lost records fails, and is normally rebuilt from another member. If there
// is none, an operator may choose the last resort: to continue from the last sound record.
//
//  1. The start that finds the damage copies the replica's part of the log into its directory,
//     before the log can free any of it.
//  2. Damage.Save puts the sound records into the salvage file, marked as damaged, and the log
//     forgets the replica. The mark keeps the replica failed after a crash.
//  3. Damage.Cut applies them, skips the lost decrees, and removes the salvage file. The copy then
//     moves out of the replica's directory, and stays until an operator deletes it.
//
// Every step can be repeated, and the offer stays the same until the salvage file is gone.

// damageFile holds the proto.LogDamage in a log copy.
const damageFile = "damage.json"

// damagedLog marks an error that concerns only a replica's log.
type damagedLog struct{ error }

func (e damagedLog) Unwrap() error { return e.error }

// Damage is a replica that the last resort can revive. Its store is closed. It is immutable.
type Damage struct {
	proto.LogDamage
	gpid  proto.GPID
	dir   datadir.Replica
	sound []consensus.Mutation // after the store's flushed decree
}

// assessDamage sets Replica.Damage where only the log is damaged. logs are all log directories.
func (n *Node) assessDamage(logs []string) error {
	excerpts := map[proto.GPID]*mutlog.Excerpt{}
	var damaged []*Replica
	for g, r := range n.Replicas {
		if !errors.As(r.Err, &damagedLog{}) {
			continue
		}
		damaged = append(damaged, r)
		if e := r.prepareCopy(); e != nil {
			excerpts[g] = e
		}
	}
	if len(excerpts) > 0 {
		first := n.Replicas[slices.MinFunc(slices.Collect(maps.Keys(excerpts)), proto.GPID.Compare)]
		if err := mutlog.Extract(n.Dirs.Files(), logs, excerpts, first.Dir.SharedLogCopy()); err != nil {
			return fmt.Errorf("copying a damaged log: %w", err)
		}
	}
	for _, r := range damaged {
		d, err := r.describeDamage(excerpts[r.gpid])
		if err == nil {
			err = n.isolate(r, d)
		}
		if err != nil {
			// Not wrapped: a full disk must not make the replica look as if it could open later.
			r.Err = fmt.Errorf("%w; the last resort needs a copy of the log, and a restart once this is resolved: %s", r.Err, err.Error())
			continue
		}
		if err := r.Store.Close(); err != nil {
			n.Logger.Warn("cannot close the store of a replica with a damaged log", zap.Stringer("gpid", r.gpid), zap.Error(err))
		}
		r.Damage, r.Store, r.tail, r.saved = d, nil, nil, nil
	}
	return nil
}

// prepareCopy returns the excerpt to write, or nil if an earlier start has made the copy.
func (r *Replica) prepareCopy() *mutlog.Excerpt {
	e := &mutlog.Excerpt{FS: r.Dir.Files(), Dir: r.Dir.LogCopy() + ".tmp", Stored: r.Flushed, Saved: r.Dir.Salvage()}
	earlier, err := readDamage(r.Dir)
	switch {
	case err == nil && (r.marked || r.Record.Ballot <= earlier.Ballot):
		return nil
	case !errors.Is(err, fs.ErrNotExist): // unreadable, or the replica has served since
		_, e.Err = releaseCopy(r.Dir)
	}
	e.Err = errors.Join(e.Err, os.RemoveAll(e.Dir), os.Mkdir(e.Dir, 0o755))
	return e
}

// describeDamage completes the copy in e, or reads the earlier one if e is nil.
func (r *Replica) describeDamage(e *mutlog.Excerpt) (d *Damage, err error) {
	d = &Damage{gpid: r.gpid, dir: r.Dir, sound: soundPrefix(r.Flushed, r.Store.AppliedChecksum(), r.saved, r.tail)}
	if e == nil {
		if d.LogDamage, err = readDamage(r.Dir); err != nil {
			return nil, err
		}
	} else {
		d.LogDamage = proto.LogDamage{
			Cause: r.Err.Error(), Ballot: max(r.Record.Ballot, r.ballot, e.Ballot),
			Kept: r.Flushed, KeptTime: e.StoredTime, Last: e.Last, LastTime: e.LastTime,
		}
	}
	earlier := d.LogDamage
	if n := len(d.sound); n > 0 {
		d.Kept, d.KeptTime = d.sound[n-1].Decree, d.sound[n-1].Timestamp
	} else if r.Flushed != d.Kept && r.Flushed != resumeDecree(&earlier) { // else Cut was interrupted
		d.Kept, d.KeptTime = r.Flushed, 0
	}
	d.Copy = r.Dir.KeptLogCopy(d.Ballot, d.Kept)
	switch {
	case e == nil && d.LogDamage == earlier:
		return d, nil
	case e == nil:
		return d, writeDamage(r.Dir.LogCopy(), &d.LogDamage)
	}
	if err = e.Err; err == nil {
		err = writeDamage(e.Dir, &d.LogDamage)
	}
	if err == nil {
		err = os.Rename(e.Dir, r.Dir.LogCopy())
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(e.Dir))
	}
	return d, disk.OS().SyncDir(r.Dir.Path)
}

// isolate does step 2 at once where it cannot wait: if the replica has records outside its own
// shard's log, the only one available at run time.
func (n *Node) isolate(r *Replica, d *Damage) error {
	if !n.heldElsewhere(r.gpid) {
		return nil
	}
	if err := d.Save(); err != nil {
		return err
	}
	return n.forgetDurably(r.gpid)
}

// Save replaces the salvage file by one with the sound records that is marked as damaged.
func (d *Damage) Save() error {
	return mutlog.SaveSpoiled(d.dir.Files(), d.dir.Salvage(), d.gpid, logRecords(d.gpid, d.sound), d.Cause)
}

// Cut opens the replica without the lost records, as the primary of a ballot. Call it after Save,
// once the log has durably forgotten the replica. After an error nothing is open.
func (d *Damage) Cut(ballot proto.Ballot, options rocks.Options) (*Replica, error) {
	r, err := openAt(d.gpid, d.dir, options)
	if err != nil {
		return r, err
	}
	if r.Err = d.advanceStore(r, ballot); r.Err == nil {
		r.Err = RemoveSalvage(d.dir)
	}
	if r.Err == nil {
		_, r.Err = releaseCopy(d.dir)
	}
	receiptstore.Remove(d.dir.Files(), d.dir.Store()) // it may have receipts of the lost writes
	r.Receipts.Stored = receiptstore.Position{Decree: r.Store.AppliedDecree(), Checksum: r.Store.AppliedChecksum()}
	return r, r.closeFailed()
}

// advanceStore makes the sound records and the skip durable. The resumption is recorded first, so
// that a replica which returns with the lost writes is quarantined.
func (d *Damage) advanceStore(r *Replica, ballot proto.Ballot) (err error) {
	rest := d.sound
	for len(rest) > 0 && rest[0].Decree <= r.Store.AppliedDecree() {
		rest = rest[1:]
	}
	if err := Apply(r.Store, d.gpid, rest); err != nil {
		return err
	}
	sum := r.Store.AppliedChecksum()
	r.Record.Ballot, r.Record.LogLost = max(r.Record.Ballot, ballot), ""
	r.Record.Timestamp = max(r.Record.Timestamp, d.KeptTime, d.LastTime)
	r.Record.Lineage = proto.Lineage{Resumed: r.Record.Lineage.Resumed.With(proto.Resumption{Ballot: ballot, Decree: d.Kept, Proposed: sum.Ballot})}
	if err := d.dir.WriteRecord(r.Record); err != nil {
		return err
	}
	if skip := (consensus.Mutation{Decree: resumeDecree(&d.LogDamage)}); skip.Decree > r.Store.AppliedDecree() {
		if !sum.IsZero() {
			skip.Checksum = sum.Next(ballot, skip.Decree, r.Record.Timestamp, nil)
		}
		if err := Apply(r.Store, d.gpid, []consensus.Mutation{skip}); err != nil {
			return err
		}
	}
	r.Flushed, err = flushAndNote(r.Store, r.Dir)
	return err
}

// KeepCopy is called before the replica is set aside, with the newest ballot of its partition. If
// the copy may have writes that no other server has, it moves to the returned path.
func (d *Damage) KeepCopy(register proto.Ballot) (path string, err error) {
	if !mayBeOnlyCopy(&d.LogDamage, register) {
		return "", nil
	}
	return releaseCopy(d.dir)
}

// releaseCopy moves the log copy, if there is one, out of a replica's directory.
func releaseCopy(dir datadir.Replica) (path string, err error) {
	if _, err := os.Stat(dir.LogCopy()); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	d, _ := readDamage(dir) // it only names the copy
	return dir.KeepLogCopy(d.Ballot, d.Kept)
}

func readDamage(dir datadir.Replica) (d proto.LogDamage, err error) {
	text, err := os.ReadFile(filepath.Join(dir.LogCopy(), damageFile))
	if err == nil {
		err = json.Unmarshal(text, &d)
	}
	return d, err
}

func writeDamage(dir string, d *proto.LogDamage) error {
	text, err := json.MarshalIndent(d, "", "  ")
	if err != nil {
		return err
	}
	return disk.WriteFile(disk.OS(), filepath.Join(dir, damageFile), append(text, '\n'))
}
