// Package recovery restores replicas to their acknowledged state from their directories and the
// shard logs, at server start and when a replica is reopened. It also closes replicas so that this
// works, and checks the data of a stopped server.
//
// A store opens at the decree that its last flush made durable, and the log has the rest. Replay is
// by partition, from all logs found, so the number of shards may have changed. A store that does
// not open, or a corrupt range of the log, fails only its own replica.
//
// Everything here blocks and must not run on an event loop.
package recovery

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/apply"
	"pegasus/shard/internal/request/receiptstore"
	"pegasus/shard/internal/storage/datadir"
)

// Concurrency is how many stores open or flush at once: RocksDB mostly waits for the disk
// meanwhile.
const Concurrency = 8

// Replica is a replica that is being recovered.
type Replica struct {
	Dir     datadir.Replica
	Record  datadir.Record
	Store   engine.Store // nil when it did not open
	Flushed proto.Decree // up to here the store has everything without a log
	// Err is why the replica cannot serve. Store may be open even so.
	Err error
	// Salvaged is set if a file with log records was found next to the store; see Salvage. After
	// Start they are back in the shard log and the file is gone, unless Err is set.
	Salvaged bool
	// Damage is set if Err concerns only the log. Store is nil then.
	Damage *Damage
	// Receipts has the sources from which the receipt table is rebuilt.
	Receipts receiptstore.Sources

	gpid   proto.GPID
	tail   []consensus.Mutation // from the logs, after Flushed
	logged proto.Decree         // the last decree of tail that is in a log
	saved  []consensus.Mutation // from the salvage file, after Flushed
	newest int64                // timestamp of the newest record, microseconds
	// ballot is the highest ballot of any record. Mutations acknowledged under it are durable, so
	// it must be durable too.
	ballot proto.Ballot
	// created is set if the directory is new.
	created bool
	// marked is set if the salvage file records a loss.
	marked bool
}

// State returns the initial state for consensus.
func (r *Replica) State() consensus.Restored {
	return consensus.Restored{
		Ballot: max(r.Record.Ballot, r.ballot), Durable: r.Flushed, Committed: r.Store.AppliedDecree(), Timestamp: max(r.newest, r.Record.Timestamp), Log: r.tail,
		Lineage: r.Record.Lineage, Checksum: r.Store.AppliedChecksum(), Recovered: !r.created,
	}
}

// take adds a record of a log.
func (r *Replica) take(rec *mutlog.Record) {
	r.newest, r.ballot = max(r.newest, rec.Timestamp), max(r.ballot, rec.Ballot)
	r.tail = append(r.tail, mutation(rec))
}

func mutation(rec *mutlog.Record) consensus.Mutation {
	return consensus.Mutation{
		Ballot: rec.Ballot, Decree: rec.Decree, Committed: rec.Committed, Timestamp: rec.Timestamp, Batch: slices.Clone(rec.Payload),
		Checksum: rec.Checksum,
	}
}

// LogRecord converts a mutation to a log record.
func LogRecord(g proto.GPID, m *consensus.Mutation) mutlog.Record {
	return mutlog.Record{GPID: g, Ballot: m.Ballot, Decree: m.Decree, Committed: m.Committed, Timestamp: m.Timestamp, Checksum: m.Checksum, Payload: m.Batch}
}

func logRecords(g proto.GPID, mutations []consensus.Mutation) []mutlog.Record {
	records := make([]mutlog.Record, len(mutations))
	for i := range mutations {
		records[i] = LogRecord(g, &mutations[i])
	}
	return records
}

// applyKnownCommitted applies the part of the tail that later records say was committed. The rest
// is for consensus to decide.
func (r *Replica) applyKnownCommitted() {
	if r.Err != nil {
		return
	}
	if err := driver.CheckHistory(r.Store.AppliedChecksum(), r.tail); err != nil {
		r.Err = damagedLog{err}
		return
	}
	n := driver.Decided(r.tail)
	r.Receipts = receiptstore.Gather(r.Dir.Files(), r.Dir.Store(), r.gpid, r.Store)
	r.Receipts.Log, r.Receipts.Applied = r.tail, n
	if r.Err = Apply(r.Store, r.gpid, r.tail[:n]); r.Err == nil {
		r.tail = r.tail[n:]
	}
}

// keepBallot writes the ballot of the newest log records to the replica's record, if a crash
// prevented that. The log drops them after a flush, and the ballot must survive.
func (r *Replica) keepBallot() {
	if r.Err != nil || r.ballot <= r.Record.Ballot {
		return
	}
	record := r.Record
	record.Ballot, record.Lineage.Followed = r.ballot, 0 // it has followed that ballot
	if r.Err = r.Dir.WriteRecord(record); r.Err == nil {
		r.Record = record
	}
}

// ApplyChunk is how many replayed mutations go into one write of the store.
const ApplyChunk = 64

// Apply writes mutations out of a log into a store.
func Apply(store engine.Store, g proto.GPID, mutations []consensus.Mutation) error {
	for chunk := range slices.Chunk(mutations, ApplyChunk) {
		last := chunk[len(chunk)-1].Decree
		if err := apply.Replay(store, chunk); err != nil {
			return fmt.Errorf("replay of %v up to decree %d: %w", g, last, err)
		}
	}
	return nil
}

// Options configure Start.
type Options struct {
	Dirs *datadir.Set
	// LogDirs are the directories of the shard logs of this run, by shard. Logs beside them are of
	// shards that a former run had.
	LogDirs []string
	Log     mutlog.Options
	// Store returns the options of a replica's store by what its record says of the table.
	Store func(g proto.GPID, r *datadir.Record) rocks.Options
	// FormerLogs are directories that held the logs earlier.
	FormerLogs []string
	// KeepLog selects the replicas whose flushed log records are kept until Log.TakeKept.
	KeepLog func(r *datadir.Record) bool
	// MayMark is mutlog.EndMarks.Allowed.
	MayMark func() bool
	Logger  *zap.Logger
}

// Node is everything that a server has found on its disks. Its owner closes the stores and the
// logs.
type Node struct {
	Replicas map[proto.GPID]*Replica
	Logs     []*mutlog.Log // by shard
	Files    Files
	// Lost are replicas that the logs know and that are in no directory, each with the place of its
	// stand-in.
	Lost map[proto.GPID]datadir.Replica
	// Scattered are the lost replicas with records in a log that is read only at startup.
	Scattered map[proto.GPID]bool

	Options
	foreign []*mutlog.Foreign
}

// Start restores all replicas. When it fails nothing stays open.
func Start(o Options) (n *Node, err error) {
	found, err := o.Dirs.Scan()
	if err != nil {
		return nil, err
	}
	all := maps.Clone(found)
	n = &Node{
		Options: o, Replicas: make(map[proto.GPID]*Replica, len(found)),
		Lost: map[proto.GPID]datadir.Replica{}, Scattered: map[proto.GPID]bool{},
	}
	if n.Files, err = checkFiles(found, o.Logger); err != nil {
		return nil, err
	}
	for g, dir := range found {
		n.Replicas[g] = &Replica{gpid: g, Dir: dir}
	}
	defer func(begun *Node) {
		if err != nil {
			begun.abandon() // n is nil by then
		}
	}(n)
	if err := n.replaceStandIns(all); err != nil {
		return nil, err
	}
	n.each((*Replica).open, o.Store)
	for _, r := range n.Replicas {
		if errors.Is(r.Err, engine.ErrKey) || errors.Is(r.Err, disk.ErrKey) {
			return nil, fmt.Errorf("%w. Nothing is wrong with the data, and nothing was changed", r.Err)
		}
		if datadir.NoFiles(r.Err) { // more files are open than estimated
			return nil, tooFewFiles("%v", r.Err)
		}
	}
	logs, err := n.replay()
	if err != nil {
		return nil, err
	}
	n.each(func(r *Replica, _ storeOptions) {
		r.applyKnownCommitted()
		r.keepBallot()
	}, nil)
	if err := n.assessDamage(logs); err != nil {
		return nil, err
	}
	for _, r := range n.Replicas {
		if r.Err == nil { // a crash has interrupted the end of the last resort, or the log was repaired
			_, r.Err = releaseCopy(r.Dir)
		}
		if err := n.rehome(r); err != nil {
			return nil, err
		}
		n.readmit(r)
	}
	n.retireForeign()
	n.resumeLogs()
	return n, nil
}

type storeOptions = func(proto.GPID, *datadir.Record) rocks.Options

// each calls fn for all replicas, a few at a time.
func (n *Node) each(fn func(*Replica, storeOptions), options storeOptions) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, Concurrency)
	for _, r := range n.Replicas {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			fn(r, options)
		})
	}
	wg.Wait()
}

// open opens the store at its last flush.
func (r *Replica) open(options storeOptions) {
	if r.Record, r.Err = r.Dir.ReadRecord(); r.Err != nil {
		return
	}
	if r.Err = r.Dir.Tidy(); r.Err != nil {
		return
	}
	if !r.Record.Of(r.gpid) {
		r.Err = fmt.Errorf("%s says that it is replica %d.%d", r.Dir.Path, r.Record.AppID, r.Record.Partition)
		return
	}
	if lost := checkSalvaged(r.Dir); lost != nil { // opening the store ends the note
		if r.Err = mutlog.SaveSpoiled(r.Dir.Files(), r.Dir.Salvage(), r.gpid, nil, lost.Error()); r.Err != nil {
			return
		}
	}
	o := options(r.gpid, &r.Record)
	o.MustExist = true
	if r.Store, r.Err = rocks.OpenStore(r.Dir.Store(), o); r.Err == nil {
		r.Flushed = r.Store.FlushedDecree()
		r.Err = r.loadSalvage()
	}
	if r.Err == nil {
		r.Err = r.lostLog()
	}
}

// lostLog returns the error of a replica that is known to lack writes which its log once had.
func (r *Replica) lostLog() error {
	if r.Record.LogLost == "" {
		return checkFlushed(r.Dir, r.Flushed)
	}
	return damagedLog{fmt.Errorf("its log was in %s, which was given up or lost records: it may lack acknowledged writes", r.Record.LogLost)}
}

// abandon closes everything after a start that failed. Nothing was written that the logs lack.
func (n *Node) abandon() {
	for _, r := range n.Replicas {
		if r.Store != nil {
			_ = r.Store.Close()
		}
	}
	for _, l := range n.Logs {
		_ = l.Close()
	}
}
