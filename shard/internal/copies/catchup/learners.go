// Package catchup copies a replica to another server. Consensus decides what a learner gets:
// mutations from its window, a range of the log, or a checkpoint. This package reads the log, and
// creates and fetches checkpoints. Blocking work runs in lanes, and its outcome returns to the
// loop.
package catchup

import (
	"encoding/binary"
	"fmt"
	"hash/crc64"
	"os"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/transfer"
	"pegasus/shard/internal/request/receiptstore"
	"pegasus/shard/internal/storage/datadir"
)

// Env holds the resources of a shard that its replicas need to serve learners.
type Env struct {
	Server *transfer.Server
	Pin    func(name string, g proto.GPID, from proto.Decree) (*mutlog.Pin, error)
	// Lane runs a job in the background, and then the returned function on the loop.
	Lane   func(job func() (done func()))
	Logger *zap.Logger
}

// Learners holds a primary's log pins and checkpoints for its learners. It belongs to the loop.
type Learners struct {
	Env  *Env
	held map[proto.NodeID]*learnerResources
}

// learnerResources is the log pin and the checkpoint for one learner.
type learnerResources struct {
	pin    *mutlog.Pin
	dir    string // of the checkpoint
	making bool   // a lane works on it
	offer  uint64 // 0 when it is not offered
}

// Checkpoint is the result of creating a checkpoint for a learner.
type Checkpoint struct {
	Decree proto.Decree
	Err    error
	// Released is set if the checkpoint is no longer wanted.
	Released bool
}

// Holds reports whether resources are held for a learner.
func (ls *Learners) Holds(learner proto.NodeID) bool { return ls.held[learner] != nil }

// Source is the replica that a checkpoint is made of.
type Source struct {
	GPID  proto.GPID
	Store engine.Store
	Dir   datadir.Replica
	// Receipts is called on the loop once the checkpoint exists, so that the snapshot is at least as
	// new. It calls then on the loop, possibly with nil.
	Receipts func(then func(*receiptstore.Snapshot))
}

// SendCheckpoint creates a checkpoint for a learner and offers its files; done is called on the
// loop. The log is pinned first, after the store's applied decree, so that the mutations after the
// checkpoint still exist when the learner has installed it. Without a pin they may be gone, and the
// learner gets another checkpoint.
func (ls *Learners) SendCheckpoint(learner proto.NodeID, src Source, done func(Checkpoint)) {
	ls.Release(learner)
	h := &learnerResources{making: true, dir: filepath.Join(src.Dir.Checkpoints(), fmt.Sprintf("%v-%d", learner, time.Now().UnixNano()))}
	if pin, err := ls.Env.Pin("learner "+learner.String(), src.GPID, src.Store.AppliedDecree()+1); err == nil {
		h.pin = pin
	}
	if ls.held == nil {
		ls.held = map[proto.NodeID]*learnerResources{}
	}
	ls.held[learner] = h
	finish := func(made Checkpoint, offer uint64) {
		h.making, h.offer = false, offer
		if made.Released = ls.held[learner] != h; made.Released {
			ls.drop(h)
		}
		done(made)
	}
	ls.Env.Lane(func() func() {
		made := makeCheckpoint(src.Store, h.dir)
		return func() {
			if made.Err != nil || ls.held[learner] != h {
				finish(made, 0)
				return
			}
			src.Receipts(func(receipts *receiptstore.Snapshot) {
				ls.Env.Lane(func() func() {
					receipts.Save(src.Dir.Files(), h.dir, src.GPID, ls.Env.Logger)
					id := offerID(src.GPID, made.Decree, learner)
					if made.Err = ls.Env.Server.Offer(id, src.GPID, made.Decree, h.dir); made.Err != nil {
						id = 0
					}
					return func() { finish(made, id) }
				})
			})
		}
	})
}

// makeCheckpoint writes a checkpoint of a store to dir. It blocks.
func makeCheckpoint(store engine.Store, dir string) (c Checkpoint) {
	if c.Err = os.MkdirAll(filepath.Dir(dir), 0o755); c.Err == nil {
		c.Decree, c.Err = store.Checkpoint(dir, true)
	}
	return c
}

// offerID derives the ID of an offer, on both sides, from partition, decree and learner.
func offerID(g proto.GPID, d proto.Decree, learner proto.NodeID) uint64 {
	var b [24]byte
	binary.BigEndian.PutUint64(b[:], uint64(g.Thrift()))
	binary.BigEndian.PutUint64(b[8:], uint64(d))
	h := crc64.Checksum(learner[:], crc64.MakeTable(crc64.ISO))
	binary.BigEndian.PutUint64(b[16:], h)
	return crc64.Checksum(b[:], crc64.MakeTable(crc64.ECMA))
}

// Release frees the resources held for a learner.
func (ls *Learners) Release(learner proto.NodeID) {
	if h := ls.held[learner]; h != nil {
		delete(ls.held, learner)
		ls.drop(h)
	}
}

// ReleaseAll frees the resources of all learners.
func (ls *Learners) ReleaseAll() {
	for learner := range ls.held {
		ls.Release(learner)
	}
}

// drop frees the resources of a learner. A checkpoint that is being created is removed when it is
// finished; the transfer server removes one that is offered.
func (ls *Learners) drop(h *learnerResources) {
	if h.pin != nil {
		h.pin.Release()
	}
	switch {
	case h.making:
	case h.offer != 0:
		ls.Env.Server.Release(h.offer)
	default:
		ls.Env.Lane(func() func() {
			if err := os.RemoveAll(h.dir); err != nil {
				ls.Env.Logger.Warn("cannot delete an old checkpoint", zap.Error(err))
			}
			return func() {}
		})
	}
}
