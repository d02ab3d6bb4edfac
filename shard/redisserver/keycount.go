package redisserver

import (
	"bytes"
	"slices"
	"strconv"
	"sync"
	"time"

	"pegasus/clientlib/route"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/network/routes"
)

// dbsize adds up the exact counts of the partitions.
func dbsize(c *Conn, _ *command) verdict {
	var total int
	c.calls.startExclusive(c.prepareWalk(c.replies.reserve(), false, walker{
		begin: func(m *route.Map) []int32 {
			total = 0
			return c.db.coveredPartitions(m)
		},
		request: func(from []byte) [][]byte {
			if c.server.hasVersion(clusterversion.KeyCounts) {
				return [][]byte{[]byte(keystore.KeyCount), from}
			}
			return namesRequest(from, maxScanCount)
		},
		handleReply: func(text []byte) (next, reply []byte) {
			next, n, ok := cutCount(text)
			total += n
			if !ok {
				return nil, text
			}
			return next, nil
		},
		finalReply: func() []byte {
			var w resp.Writer
			w.Int(int64(total))
			return w.B
		},
	}))
	return proceed
}

// namesRequest returns the command that counts keys before clusterversion.KeyCounts.
func namesRequest(from []byte, count int) [][]byte {
	return [][]byte{[]byte(keystore.KeyScan), from, strconv.AppendInt(nil, int64(count), 10), nil, nil}
}

// cutCount reads a reply that has a cursor, and then a number of keys or their names.
func cutCount(text []byte) (next []byte, keys int, ok bool) {
	next, rest, keys, ok := cutPage(text)
	if ok && keys == 1 && rest[0] == ':' {
		number, _, _ := resp.Cut(rest)
		keys = int(number.Int())
	}
	return next, keys, ok
}

// Clients send INFO whenever they connect, so it takes the estimates that the primaries cache, of
// some partitions of each database in rotation. Before clusterversion.KeyCounts it advances a scan
// by a bounded amount instead. The requests run with the caller's permissions.

const (
	// maxCountedKeys and maxCountRequests bound the work of one INFO per table.
	maxCountedKeys   = 10_000
	maxCountRequests = 64
	// After scanning more than countPauseThreshold keys of a table, a server scans only one key per
	// INFO for countPause.
	countPauseThreshold = 1000
	countPause          = time.Second
	// countTimeout is how long INFO waits for the counts, so that it answers during a failover.
	countTimeout = time.Second
)

// keyCount is the progress of counting a table's keys.
type keyCount struct {
	app     int32
	serving []int32
	// by partition: the latest complete count, or the current one if that is higher
	counts     []int
	partition  int32 // the partition being scanned
	position   []byte
	partial    int   // keys of partition before position
	pauseUntil int64 // end of the countPause, in nanoseconds since processStart
}

const notCounted = -1

// keyCounts holds a server's keyCount of each table. The zero value is ready.
type keyCounts struct {
	mu     sync.Mutex
	tables map[string]keyCount
}

// load returns a private copy of a table's progress.
func (l *keyCounts) load(table string, m *route.Map) keyCount {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := l.tables[table]
	if k.app != m.App || !slices.Equal(k.serving, m.Serving()) || len(k.counts) != len(m.Entries) {
		return keyCount{app: m.App, serving: m.Serving(), counts: slices.Repeat([]int{notCounted}, len(m.Entries))}
	}
	k.counts = slices.Clone(k.counts)
	return k
}

func (l *keyCounts) store(table string, k keyCount) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.tables == nil {
		l.tables = map[string]keyCount{}
	}
	l.tables[table] = k
}

// advance records a step of the scan, and reports whether it completed a partition.
func (k *keyCount) advance(m *route.Map, keys int, next []byte) (completed bool) {
	k.partial += keys
	k.position = bytes.Clone(next)
	if len(next) > 0 {
		k.counts[k.partition] = max(k.counts[k.partition], k.partial)
		return false
	}
	k.counts[k.partition], k.partial = k.partial, 0
	for k.partition = (k.partition + 1) % int32(len(k.counts)); m.Entries[k.partition].Ballot < 0; {
		k.partition = (k.partition + 1) % int32(len(k.counts))
	}
	return true
}

// countKeys counts the keys of the numbered databases. A table that cannot be read has the count 0.
// Unless the command is postponed, it calls begin for the function that takes the counts.
func countKeys(c *Conn, begin func() (done func(keys []int))) verdict {
	if !c.replies.isEmpty() {
		return postpone
	}
	listing, ready := c.recentListing()
	if !ready {
		return postpone
	}
	tables, unknown := make([]*routes.Table, len(listing.Tables)), false
	for db, name := range listing.Tables {
		if name == "" {
			continue
		}
		tables[db] = c.server.Routes.Table(name)
		view := tables[db].View()
		unknown = unknown || view.Map == nil && view.Gone == proto.ErrOK
	}
	if unknown && c.awaitMetadata(routingTimeout) {
		return postpone
	}
	done, keys, left := begin(), make([]int, len(tables)), len(tables)
	for db, table := range tables {
		countTable(c, table, func(n int) {
			keys[db] = n
			if left--; left == 0 {
				done(keys)
			}
		})
	}
	return proceed
}

// countTable advances the count of a table, which may be nil, and passes it to done.
func countTable(c *Conn, table *routes.Table, done func(keys int)) {
	view := &routes.View{}
	if table != nil {
		view = table.View()
	}
	if view.Map == nil || view.Gone != proto.ErrOK {
		done(0)
		return
	}
	r := &countRun{conn: c, table: table, routeMap: view.Map, done: done, keyBudget: maxCountedKeys}
	r.keyCount = c.server.keyCounts.load(table.Name, view.Map)
	if r.usesEstimates = c.server.hasVersion(clusterversion.KeyCounts); r.usesEstimates {
		r.position, r.partial = nil, 0
	}
	if int64(time.Since(processStart)) < r.pauseUntil {
		r.keyBudget = 1
	}
	r.partitionsLeft = len(r.serving)
	if len(r.position) > 0 {
		r.partitionsLeft++ // the beginning of this partition was counted earlier
	}
	if layout := keystore.LayoutNamed(view.Map.RedisLayout); layout.Single {
		r.isSingleLayout, r.partition, r.partitionsLeft = true, view.Map.Partition(proto.KeyHash(layout.HashKey(nil))), 1
	}
	c.host.After(countTimeout, r.expire)
	r.sendRequest()
}

// countRun is the work that one INFO contributes to counting the keys of a table.
type countRun struct {
	keyCount
	conn     *Conn
	table    *routes.Table
	routeMap *route.Map
	done     func(keys int) // nil once called
	call     *Call          // the request in flight, or nil

	usesEstimates, isSingleLayout bool
	keyBudget, countedKeys        int // scanned keys
	partitionsLeft, requests      int
	answeredPartitions            []int32
	isReadable                    bool // a request has succeeded, so the caller may see the count
}

func (r *countRun) sendRequest() {
	c := r.conn
	call := c.preparePartitionCall(0, r.partition, false, r.command()...)
	call.table = r.table
	outdated := false
	call.beforeAttempt = func(m *route.Map) (reply []byte) {
		if outdated = m != r.routeMap && (m.App != r.app || !slices.Equal(m.Serving(), r.serving)); outdated {
			return []byte(tableReplacedReply)
		}
		c.routeToShare(call, m, m.Share(r.partition))
		return nil
	}
	call.onResult = func(result, _ []byte) {
		var m proto.ReadResponse
		r.call = nil
		if outdated {
			done := r.done
			r.done = nil
			c.host.After(0, func() { countTable(c, r.table, done) })
			return
		}
		if result == nil || m.DecodeResult(result) != nil || !r.handleReply(m.Value) {
			r.end()
			return
		}
		c.host.After(0, func() { // a request cannot be sent while a reply is delivered
			if r.done != nil && !c.closed {
				r.sendRequest()
			}
		})
	}
	r.call = call
	r.requests++
	c.calls.start(call)
}

func (r *countRun) command() [][]byte {
	if !r.usesEstimates {
		return namesRequest(r.position, r.keyBudget-r.countedKeys)
	}
	partitions := len(r.serving)
	if r.isSingleLayout {
		partitions = 1
	}
	return [][]byte{[]byte(keystore.KeyEstimate), strconv.AppendInt(nil, int64(partitions), 10)}
}

// handleReply records the reply to a request, and reports whether another request follows.
func (r *countRun) handleReply(text []byte) (more bool) {
	next, keys, ok := cutCount(text)
	if !ok {
		return false
	}
	r.isReadable = true
	if r.usesEstimates {
		r.noteEstimate(keys)
	} else {
		r.countedKeys += keys
	}
	if r.usesEstimates && len(next) > 0 {
		r.counts[r.partition] = keys // preliminary
	} else if r.advance(r.routeMap, keys, next) {
		r.partitionsLeft--
	}
	return r.partitionsLeft > 0 && r.countedKeys < r.keyBudget && r.requests < maxCountRequests
}

// noteEstimate forgets the answers to earlier calls if a partition has changed much since then.
// This call may not reach all partitions, and the others have probably changed alike.
func (r *countRun) noteEstimate(keys int) {
	const fewKeys = 100
	old := r.counts[r.partition]
	r.answeredPartitions = append(r.answeredPartitions, r.partition)
	if old == notCounted {
		old = r.mean()
	}
	if max(keys-old, old-keys) <= max(old/5, fewKeys) {
		return
	}
	for part := range r.counts {
		if !slices.Contains(r.answeredPartitions, int32(part)) {
			r.counts[part] = notCounted
		}
	}
}

func (r *countRun) expire() {
	switch {
	case r.done == nil || r.conn.closed:
	case r.call != nil:
		r.conn.calls.abandon(r.call)
	default:
		r.end()
	}
}

func (r *countRun) end() {
	done, total := r.done, 0
	r.done = nil
	if !r.isReadable {
		done(0)
		return
	}
	if r.countedKeys > countPauseThreshold {
		r.pauseUntil = int64(time.Since(processStart) + countPause)
	}
	r.conn.server.keyCounts.store(r.table.Name, r.keyCount)
	mean := r.mean()
	for _, partition := range r.serving {
		switch {
		case !r.conn.server.coversPartition(r.table, r.routeMap, partition):
		case r.counts[partition] != notCounted:
			total += r.counts[partition]
		case r.usesEstimates && !r.isSingleLayout:
			total += mean
		}
	}
	done(total)
}

// mean returns the mean count, which is the estimate for the partitions that have none yet.
func (k *keyCount) mean() int {
	sum, partitions := 0, 0
	for _, n := range k.counts {
		if n != notCounted {
			sum, partitions = sum+n, partitions+1
		}
	}
	return sum / max(partitions, 1)
}
