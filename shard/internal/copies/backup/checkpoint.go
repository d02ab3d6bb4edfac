package backup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
)

// Host is the shard of a Checkpoints.
type Host interface {
	Now() int64
	After(d time.Duration, fn func())
	Replica(g proto.GPID) Replica // nil if there is none
	TellBarrier(proto.BarrierState)
	Log() Log
	PinBytes() int64 // the limit of a pin
}

// Log is the log of that shard.
type Log interface {
	Pin(name string, g proto.GPID, from proto.Decree, maxBytes int64) (*mutlog.Pin, error)
	First(g proto.GPID) proto.Decree
	Read(g proto.GPID, from, to proto.Decree) (*mutlog.Reader, error)
}

// Replica is a replica of a Host. Its values are comparable.
type Replica interface {
	Open() bool
	Writable() bool // it is the primary
	Leased() bool   // and may serve reads
	Reign() int     // changes whenever it stops being the primary
	Committed() proto.Decree

	// BeginBackup returns the store with all committed mutations, and the folder for checkpoints.
	BeginBackup() (store engine.Store, folder string, err error)
	StoreOptions() rocks.Options
	// Flushed reports that the store is durable up to a decree.
	Flushed(proto.Decree)
	// RunCheckpointJob runs job in a lane, and then the returned function on the loop. The replica
	// stays open meanwhile.
	RunCheckpointJob(job func() (done func()))
	// VerifyCheckpoint reads a checkpoint in a lane, and calls done from there. Corruption starts a
	// repair.
	VerifyCheckpoint(ctx context.Context, dir string, done func(error))

	// PauseWrites makes new writes wait, or ends that. The replica may end a pause by itself.
	PauseWrites(bool)
	WritesPaused() bool
	WritesWaiting() bool
}

// Checkpoints makes the checkpoints for the backups of a shard's primaries. It belongs to the loop.
type Checkpoints struct {
	Host  Host
	Clock *clustertime.Clock

	bases    map[sendKey]*base
	gates    map[proto.GPID]*gate
	watching bool // the timer of watchBases is set
}

// local is a checkpoint on a disk of this server. Its holder must remove it.
type local struct {
	dir    string
	decree proto.Decree
	time   int64 // no mutation in it is later; unix milliseconds
	// lost is closed when the checkpoint can no longer be rolled forward to a cut.
	lost <-chan struct{}
	// transactions is set if the partition has had any.
	transactions bool
}

// base is a checkpoint that waits for its cut, with the log that follows it.
type base struct {
	local
	replica Replica
	reign   int
	pin     *mutlog.Pin // nil if the log has no place for it
	lose    chan struct{}

	// The last release of a barrier: its ID, the committed decree and the time.
	cut     int64
	cutAt   proto.Decree
	cutTime int64
}

// errCutLost means that the table needs a new cut.
var errCutLost = errors.New("the checkpoint of the backup's moment is lost")

// create makes a checkpoint of a primary. If forCut is set, the log after it is retained until
// forget is called.
func (c *Checkpoints) create(key sendKey, forCut bool, done func(local, error)) {
	r := c.Host.Replica(key.gpid)
	if r == nil || !r.Writable() {
		done(local{}, ErrNotPrimary)
		return
	}
	store, folder, err := r.BeginBackup()
	if err != nil {
		done(local{}, err)
		return
	}
	b := &base{replica: r, reign: r.Reign(), lose: make(chan struct{})}
	b.dir, b.lost = filepath.Join(folder, "backup-"+strconv.FormatUint(rand.Uint64(), 10)), b.lose
	if forCut {
		b.pin, _ = c.Host.Log().Pin("backup", key.gpid, store.AppliedDecree()+1, c.Host.PinBytes()) // see usable
	}
	r.RunCheckpointJob(func() func() {
		err := os.MkdirAll(folder, 0o755)
		if err == nil {
			b.decree, err = store.Checkpoint(b.dir, true)
		}
		if err == nil {
			b.transactions, err = hadTransactions(store)
		}
		b.time = c.Clock.Now().UnixMilli()
		return func() {
			if err == nil {
				r.Flushed(b.decree)
			}
			if forCut {
				c.keep(key, b)
			}
			done(b.local, err)
		}
	})
}

func (c *Checkpoints) keep(key sendKey, b *base) {
	if c.bases == nil {
		c.bases = map[sendKey]*base{}
	}
	c.forget(key)
	c.bases[key] = b
	if !c.watching {
		c.watchBases()
	}
}

// watchBases drops the bases that cannot be used, and keeps the pins of idle partitions from
// retaining the writes of others.
func (c *Checkpoints) watchBases() {
	for key := range c.bases {
		if b := c.usable(key); b != nil && b.pin != nil {
			b.pin.Advance(b.pin.Next())
		}
	}
	if c.watching = len(c.bases) > 0; c.watching {
		c.Host.After(time.Second, c.watchBases)
	}
}

// usable returns a base if the log leads from it to the committed decree, and otherwise drops it.
func (c *Checkpoints) usable(key sendKey) *base {
	b := c.bases[key]
	if b == nil {
		return nil
	}
	if r := b.replica; c.Host.Replica(key.gpid) == r && r.Writable() && r.Reign() == b.reign {
		if first := c.Host.Log().First(key.gpid); r.Committed() == b.decree || first > 0 && first <= b.decree+1 {
			return b
		}
	}
	c.forget(key)
	return nil
}

// forget releases the log of a base.
func (c *Checkpoints) forget(key sendKey) {
	if b := c.bases[key]; b != nil {
		delete(c.bases, key)
		close(b.lose)
		if b.pin != nil {
			b.pin.Release()
		}
	}
}

// rollForward brings a base to a cut. A result in another directory does not replace the base's.
func (c *Checkpoints) rollForward(key sendKey, cut int64, done func(local, error)) {
	defer c.forget(key)
	b := c.usable(key)
	if b == nil || b.cut != cut {
		done(local{}, errCutLost)
		return
	}
	result := local{dir: b.dir, decree: b.cutAt, time: b.cutTime, transactions: b.transactions}
	if b.cutAt == b.decree {
		done(result, nil)
		return
	}
	log, err := c.Host.Log().Read(key.gpid, b.decree+1, b.cutAt)
	if err != nil {
		done(local{}, err)
		return
	}
	result.dir += "-cut"
	o := b.replica.StoreOptions()
	b.replica.RunCheckpointJob(func() func() {
		err := replayInto(b.dir, o, log, &result)
		return func() { done(result, errors.Join(err, log.Close())) }
	})
}

// replayInto applies mutations to the checkpoint in dir, and makes result a checkpoint of that. The
// first may have records beyond its decree, but none beyond the cut, which was made after it.
func replayInto(dir string, o rocks.Options, log *mutlog.Reader, result *local) (err error) {
	o.MustExist = true
	store, err := rocks.Open(dir, o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	for log.Next() {
		m := log.Record()
		if engine.Ingestion(m.Payload) != 0 {
			return errors.New("a bulk load has added files since the checkpoint")
		}
		store.StageChecksum(m.Decree, m.Checksum)
		if err := apply(store, m.Decree, m.Payload); err != nil {
			return err
		}
	}
	if err := log.Err(); err != nil {
		return err
	}
	if result.transactions, err = hadTransactions(store); err != nil {
		return err
	}
	decree, err := store.Checkpoint(result.dir, true)
	if err == nil && decree != result.decree {
		err = fmt.Errorf("the log leads to decree %d instead of %d", decree, result.decree)
	}
	return err
}

// verify checks the files of a checkpoint.
func (c *Checkpoints) verify(ctx context.Context, g proto.GPID, dir string, done func(error)) {
	if r := c.Host.Replica(g); r != nil && r.Open() {
		r.VerifyCheckpoint(ctx, dir, done)
	} else {
		done(ErrNotPrimary)
	}
}
