package shard

import (
	"errors"
	"slices"
	"time"

	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/rrdb"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/request/readlane"
	"pegasus/shard/internal/request/secondaryread"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/request/transactions"
)

// A range read starts on the loop with a small budget and looks in memory only. What is short and warm is answered there and
// then; the rest goes to the read lane, and what is long goes on as longReads.
var loopBudget = engine.SliceLimit{MaxRows: 256, MaxTime: 300 * time.Microsecond}

// rangeJob is a read over several records, or one batch of a scan, on its way through the read lane.
type rangeJob struct {
	oneStore
	call      session.Call
	mode      readMode
	ballot    proto.Ballot // at its start
	read      rrdb.Read
	began     int64         // first look, in memory; this and the following on the node's clock
	submitted int64         // to the lane; 0 = was not needed
	ran       int64         // first slice in the lane
	viewed    int64         // the end of that slice
	ended     int64         // last one
	judged    uint32        // rrdb.Env.NowEpoch of the read
	limit     time.Duration // of the whole read; 0 = none
	timeout   time.Duration // of the client; 0 = unknown
	state     rrdb.State
	err       error
	room      int  // bytes that were taken for the results
	hadTurn   bool // it has waited for them
	argBytes  int
	shed      bool // a script was cancelled
	shedFor   fairshare.Reason
	changes   uint64 // see clientCaches.answered
	result    []byte // a large one, which the lane has encoded

	opening *proto.Request // of a scan's first batch, or of a watched read; see discard
	watch   *transactions.BatchWatch
	timing  transactions.ExpiryWatch
	watched bool // it is a BATCH_GET that has left the loop
}

// rangeRead takes a read of several records, or one of a scan, that was admitted. It judges
// expiry by a time in Unix milliseconds; 0: by that of the turn.
func (p *partition) rangeRead(d session.Dest, req *proto.Request, at int64) {
	var store engine.Store // a scan that goes on reads what was there when it began
	if req.Code != proto.CodeScan {
		if shedsAtOnce(p, d, req) {
			return
		}
		if store = p.settledFor(d, req); store == nil {
			return
		}
	} else {
		p.settle() // but it looks up the renewals of expired records
	}
	began := p.shard.clock()
	c := session.Call{Dest: d, To: req.ReplyTo()}
	var read rrdb.Read
	var err error
	follows := &p.committed.Time
	if p.txns != nil && transactions.Walks(req) {
		at, follows = p.walkTime(&d, req, at), nil
	}
	env := p.FreshEnv()
	if at != 0 {
		env = p.envAt(at)
	}
	env.Follow(follows)
	if req.Local {
		p.local.completeEnv(env)
	}
	if req.Code == proto.CodeRedisRead {
		read, err = redis.NewRead(store, p.Cached(store), env, req.Args)
	} else {
		read, err = p.scanners.Read(nativeView(store, env, req), env, req.Code, req.Args)
	}
	switch {
	case errors.Is(err, rrdb.ErrNoScanner):
		answerNoScanner(p, &c)
	case err != nil:
		p.shard.replies.Fail(&c, proto.ErrInvalidData)
	default:
		p.run(&c, req, read, env.NowEpoch)
	}
	p.account.Reads.Charge(time.Duration(p.shard.recent()-began) + getTime)
}

// run gives a read its first slice on the loop and sends it to the lane when that was not enough.
func (p *partition) run(c *session.Call, req *proto.Request, read rrdb.Read, judged uint32) {
	job := rangeJob{
		oneStore: oneStore{p}, call: *c, mode: readModeOf(req), read: read, limit: p.env.Limits.IterationTime,
		timeout: time.Duration(req.TimeoutMS) * time.Millisecond, argBytes: len(req.Args), changes: p.caches.changes(),
		judged: judged, ballot: p.replica.Ballot(),
	}
	read.Allow(membudget.Free)
	job.began = p.shard.recent()
	if job.mode != localRead { // which may yet be left to the primary
		job.sampleKey()
	}
	scanner, _ := read.(*rrdb.Scanner)
	long := scanner != nil && scanner.Long()
	// While the store is written off the loop, only a snapshot is consistent.
	if job.state = rrdb.WouldBlock; (!long || p.shard.reads.Alone()) && !p.committed.Ingests() {
		job.slice(engine.TierCache, firstSlice(p))
	}
	done := job.state == rrdb.Done || job.state == rrdb.Failed
	if p.account.Reads.Began(!done); done {
		if bytes := job.answer(); long {
			p.shard.reads.AnsweredLong(bytes)
		}
		return
	}
	cold := job
	if r, ok := read.(redis.Cancellable); ok {
		r.CancelIf(cold.cancelled)
	}
	cold.timing = p.txns.WatchExpiry(req, job.began)
	if cold.watched = req.Code == proto.CodeBatchGet && !req.Backup; cold.watched {
		cold.watch = p.txns.WatchBatch(req.Args, c.Until)
	}
	if req.Code == proto.CodeGetScanner || cold.watch != nil {
		cold.opening = keep(req)
	}
	if job.state == rrdb.Crowded {
		cold.wait()
		return
	}
	p.shard.stats.ColdReads++
	cold.submitted = p.shard.clock()
	if long {
		p.shard.reads.SubmitLong(&cold)
	} else {
		p.shard.reads.Submit(&cold)
	}
}

// sampleKey counts the read for the detection of hot keys.
func (j *rangeJob) sampleKey() {
	if hot := &j.partition.hotReads; hot.Sample(0, 1) == 0 {
		if k, ok := j.read.(interface{ Work() ([]byte, int) }); ok {
			key, _ := k.Work()
			hot.Count(key)
		}
	}
}

// Heavy implements readlane.Heavy.
func (j *rangeJob) Heavy() bool {
	h, ok := j.read.(readlane.Heavy)
	return ok && h.Heavy()
}

// Run gives the read one slice in a lane.
func (j *rangeJob) Run(limit time.Duration) (finished bool) {
	leases := j.partition.shard.node.leases
	now := leases.now()
	if j.ran == 0 {
		j.ran = now
	}
	if j.limit > 0 && now-j.submitted > int64(j.limit) {
		j.read.TimeUp()
	}
	j.growInLane()
	j.slice(engine.TierAll, engine.SliceLimit{MaxTime: limit})
	// The result of a scanner contains the handle that it gets on the loop.
	if _, scans := j.read.(*rrdb.Scanner); !scans && j.state == rrdb.Done && j.read.Size() > largebuf.Above {
		j.result = j.read.AppendReply(largebuf.Make(j.read.Size() + session.ResultFraming))
	}
	j.ended = leases.now()
	if j.viewed < j.ran {
		j.viewed = j.ended
	}
	return j.state == rrdb.Done || j.state == rrdb.Failed || j.state == rrdb.Crowded
}

// Finish goes on with a read that has been in the lane.
func (j *rangeJob) Finish() (bytes int) {
	if j.shed {
		j.CountShed(j.shedFor)
		j.Refuse(proto.ErrBusy)
		return readlane.Unanswered
	}
	if j.state == rrdb.Crowded {
		j.wait()
		return readlane.Unanswered
	}
	return j.answer()
}

// answer answers on the loop. The replica may have stopped serving while the lane read.
func (j *rangeJob) answer() (bytes int) {
	p, sh := j.partition, j.partition.shard
	defer j.returnRoom()
	now := sh.clock()
	if !j.mayAnswer(now) {
		j.discard()
		return 0
	}
	scanner, _ := j.read.(*rrdb.Scanner)
	if scanner == nil && j.room == 0 && j.state == rrdb.Done && !sh.replies.Room(&j.call, j.read.Size()) {
		j.read.Close()
		return 0
	}
	// With a traced scan nobody goes on.
	keep := scanner != nil && j.state == rrdb.Done && scanner.Unfinished() && j.call.Trace == 0
	if keep {
		scanner.SetHandle(p.scanners.Put(scanner, sh.loop.Now()+int64(sh.opts.Limits.ScannerExpiry), sh.opts.Limits.MaxScanners))
	}
	if p.caches != nil {
		p.caches.answered(j.read, j.changes)
	}
	bytes = j.reply()
	p.account.Reads.Charge(fairshare.TransferTime(bytes))
	sh.stats.Ranges++
	if j.mode == localRead {
		p.local.count(secondaryread.Answered, bytes)
		j.sampleKey()
	}
	if r, ok := j.read.(redis.Inspected); ok {
		sh.mutations.Keyspace.Add(r.Lookups())
	}
	counted := p.newRun(&j.call, now)
	counted.Add(bytes)
	counted.End()
	if p.needsExplanation(&j.call, now) {
		j.explain(now, bytes)
	}
	if !keep {
		j.read.Close()
	}
	if j.state == rrdb.Failed && !errors.Is(j.err, rrdb.ErrTooLong) {
		p.StoreFailed(j.err)
	}
	return bytes
}

// mayAnswer reports whether the result may be returned at now, a fresh reading of the clock.
func (j *rangeJob) mayAnswer(now int64) bool {
	p := j.partition
	if j.mode == localRead {
		return p.local.allowsRange(j, now)
	}
	return p.mayReadAt(j.mode == backupRead, now) && !(j.watched && p.txns.Spoils(j.watch)) &&
		!p.txns.Outdates(&j.timing) && !j.outdated(now)
}

// outdated reports whether the read's view of the store does not belong to its time.
func (j *rangeJob) outdated(now int64) bool {
	if j.state == rrdb.Failed {
		return errors.Is(j.err, rrdb.ErrUnsettled)
	}
	switch code := j.call.To.Code; {
	case j.viewed == 0 && j.partition.writes.LiveUntil() == 0:
		return false // it has run on the loop, with every renewal in the store
	case code == proto.CodeScan:
		return false // compactions do not affect an open iterator
	case j.viewed != 0 && (code == proto.CodeGetScanner || code == proto.CodeSortkeyCount):
		now = j.viewed
	}
	return j.partition.compactedSince(j.judged, now)
}

// reply sends the result, and returns its size.
func (j *rangeJob) reply() (bytes int) {
	replies := &j.partition.shard.replies
	if j.result != nil {
		replies.Pass(&j.call, j.result)
		return len(j.result)
	}
	size := j.read.Size()
	buf, mark := replies.BeginFor(&j.call, size)
	if size > membudget.Free && cap(buf)-len(buf) < size { // a buffer that BeginFor has not sized
		buf = slices.Grow(buf, size+membudget.Free)
	}
	header := len(buf)
	buf = j.read.AppendReply(buf)
	bytes = len(buf) - header
	replies.End(&j.call, buf, mark)
	return bytes
}

// Drop lets go of the read.
func (j *rangeJob) Drop() {
	j.read.Close()
	j.returnRoom()
}

// Refuse answers a read that no lane took.
func (j *rangeJob) Refuse(code proto.ErrCode) {
	j.read.Close()
	j.returnRoom()
	j.partition.shard.replies.Fail(&j.call, code)
}
