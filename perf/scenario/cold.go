package scenario

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/clientlib"
	"pegasus/conf"
	"pegasus/conf/onebox"
	"pegasus/perf"
)

// The cold scenario measures reads of data that is larger than the block cache. For each ratio
// there is a cluster with the same records and a different cache size; all data is compacted and in
// the page cache. With the last ratio it also measures reads from storage, reads of overwritten
// records, as in a table in use, and reads of a hash key that is mostly deleted.

const (
	coldSortKeys = 100  // records per hash key; writing them together is fast
	coldWrites   = 16   // such writes in flight
	coldBatch    = 10   // records of a multi_get
	coldDepth    = 64   // requests in flight of this project's client
	coldPuts     = 1000 // per second, beside the gets on data in use
	coldCounters = 4    // records per counter
	deletedBatch = 1000 // records per multi_del; the same number is kept

	hotRecords = 5000 // that the servers' caches hold
	hotRounds  = 5
	// hotBeside is the rate per second of gets from storage that run alongside gets of hot records.
	// The aim is to measure their interference, not CPU saturation.
	hotBeside = 2000
)

var (
	storageDepths = []int{1, 16, 64}
	deletedFor    = 10 // seconds for which the deleted range is read
)

// coldRun measures one ratio.
type coldRun struct {
	*session
	t      *target
	reader perf.StoreReader // a C++ program that reads the files of the first server
}

// recordBytes returns the size of a record's keys and value.
func recordBytes(w *perf.Workload) int { return w.KeySize + perf.SortKeyLen + w.ValueSize }

func coldStages(s *session) (stages []stage) {
	w := &s.config.Work
	w.SortKeys = coldSortKeys
	read := conf.Size(w.Records * uint64(recordBytes(w)) / uint64(s.servers)) // from the primaries of each server
	for i, times := range s.counts {
		cache := max(read/conf.Size(times)/conf.KiB, 1024) * conf.KiB
		cluster := s.cluster(strconv.Itoa(times), func(c *onebox.Options) {
			c.ReplicaExtra += store("16MiB", "128MiB") + "max_background_jobs = 2\n" + caches(cache)
		})
		stages = append(stages, stage{contenders: []contender{cluster}, script: func(t *target) {
			r := coldRun{s, t, perf.StoreReader{
				Dir: s.tempDir(), CXXFlags: strings.Fields(s.floorCXX), LDFlags: strings.Fields(s.floorLD), Server: filepath.Join(t.cluster.Dir, "replica1"),
				CacheMiB: int(cache >> 20), Duration: s.config.Duration, Ops: s.config.Ops,
			}}
			r.write(perf.Sequential, coldSortKeys)
			s.withTable(t, func(table *clientlib.Table) error { return perf.FillCounters(s.ctx, table, w, r.counters()) })
			s.compact(t)
			r.compacted()
			if i == len(s.counts)-1 {
				r.onStorage()
				r.inUse()
				s.withTable(t, r.deleted)
			}
		}})
	}
	return stages
}

// closed returns a closed load of one kind of operation, on batch records each.
func closed(t *target, kind perf.Kind, batch, inFlight int) perf.Config {
	c := t.config
	c.Work.Mix, c.Work.Batch, c.Conns, c.Depth = perf.Mix{kind: 1}, batch, 1, inFlight
	return c
}

// write writes as many records as the table has.
func (r coldRun) write(order perf.Distribution, batch int) *sample {
	c := closed(r.t, perf.MultiPut, batch, coldWrites)
	c.Work.Distribution, c.Warmup, c.Duration, c.Ops = order, 0, 0, int64(c.Work.Records)/int64(batch)
	return r.perform(c)
}

func (r coldRun) counters() uint64 { return max(r.config.Work.Records/coldCounters, coldSortKeys) }

// show prints the row of a measurement.
func (r coldRun) show(data, note string, m *sample) *sample {
	m.note = note
	return r.record(r.t, data, m.perRecord())
}

// gets measures gets of the first records with both clients. The official one runs if it is built.
func (r coldRun) gets(t *target, data string, records uint64) {
	c := closed(t, perf.Get, 1, coldDepth)
	c.Work.Records = records
	program, err := officialProgram()
	if c.Ops > 0 {
		r.footnote("the official Go client is measured only with --duration")
	} else if err != nil {
		r.footnote(err.Error())
	} else {
		official := c
		official.Warmup = time.Second
		for _, official.Depth = range []int{1, 16, 64} {
			r.show(data, "get, official client", r.performInChild(program, true, official, ""))
		}
	}
	r.show(data, "get", r.perform(c))
}

// installed reports whether a C++ program could be built, and has succeeded.
func (r coldRun) installed(err error) bool {
	if errors.Is(err, exec.ErrNotFound) {
		r.footnote("gcc or g++ is missing, so the C++ programs are not measured")
		return false
	}
	return r.check(err)
}

func readerSample(reads perf.StoreReads, threads int) *sample {
	return &sample{Report: perf.Report{Conns: 1, Depth: threads, PerSec: reads.PerSec, ServerUSPerOp: reads.USPerOp, All: perf.Latencies{P99: reads.P99}}}
}

// compacted measures reads of every kind. Gets of a few cached records calibrate the current speed
// of the machine.
func (r coldRun) compacted() {
	const data = "compacted"
	release, err := perf.HoldCached(r.t.cluster.Dir)
	defer release()
	if err != nil {
		r.printf("the system may drop files from its cache meanwhile (see storage %%): %v", err)
	}
	r.gets(r.t, "cached", hotRecords)
	r.gets(r.t, data, r.config.Work.Records)

	stores, running := r.reader, len(r.cleanups)
	stores.Server = r.t.cluster.Dir
	if floor, err := r.floor("", perf.FloorGroupOptions{Stores: &stores}); r.installed(err) {
		r.gets(floor, "by C++ servers", r.config.Work.Records)
	}
	r.cleanUp(running)

	r.show(data, fmt.Sprint("multi_get of ", coldBatch), r.perform(closed(r.t, perf.MultiGet, coldBatch, coldDepth)))
	incr := closed(r.t, perf.Incr, 1, coldDepth)
	incr.Work.Records = r.counters()
	r.show(data, "incr", r.perform(incr))
	r.show(data, "full scan, per record", r.perform(closed(r.t, perf.TableScan, coldSortKeys, 1)))
	if reads, err := r.reader.Scan(r.ctx); r.installed(err) {
		r.show(data, "the same by a thread in C++", readerSample(reads, 1))
	}
}

// evicting calls f while the table files are evicted from the page cache 20 times per second. That
// forces reads from storage, and needs no privilege.
func (r coldRun) evicting(f func()) {
	r.check(perf.DropCached(r.t.cluster.Dir))
	every := time.NewTicker(50 * time.Millisecond)
	defer every.Stop()
	over := make(chan struct{})
	defer func() { over <- struct{}{} }()
	go func() {
		for {
			select {
			case <-over:
				return
			case <-every.C:
				r.check(perf.DropCached(r.t.cluster.Dir))
			}
		}
	}()
	f()
}

// onStorage compares gets from storage with a C++ program that has as many threads. It then
// measures gets of cached records, alternately alone and beside gets from storage.
func (r coldRun) onStorage() {
	const data = "on storage"
	for _, depth := range storageDepths {
		gets := closed(r.t, perf.Get, 1, depth)
		gets.Seed += uint64(depth) << 32 // the keys of earlier loads are in the servers' caches
		var ours *sample
		r.evicting(func() { ours = r.show(data, "get", r.perform(gets)) })
		r.evicting(func() {
			if reads, err := r.reader.Read(r.ctx, depth, func() error { return perf.DropCached(r.t.cluster.Dir) }); r.installed(err) {
				m := readerSample(reads, depth)
				m.extra = values{"servers' share": ours.PerSec / m.PerSec}
				r.show(data, "the same by threads in C++", m)
			}
		})
	}
	hot := closed(r.t, perf.Get, 1, 1)
	hot.Work.Records = hotRecords
	disturbed := hot
	disturbed.During = r.background(closed(r.t, perf.Get, 1, coldDepth), hotBeside)
	var alone, beside result
	for range hotRounds {
		alone.rounds = append(alone.rounds, r.perform(hot))
		r.evicting(func() { beside.rounds = append(beside.rounds, r.perform(disturbed)) })
	}
	r.printf("gets of records that caches hold, one at a time: p99 %.0f us alone, %.0f us beside %d gets per second from storage: %.2f times that, medians of %d rounds",
		perf.MedianOf(alone.values(p99)), perf.MedianOf(beside.values(p99)), hotBeside, beside.ratio(&alone, p99), hotRounds)
}

// inUse overwrites as many records as there are, at random, and measures gets beside further puts.
func (r coldRun) inUse() {
	w, members := &r.config.Work, float64(r.servers)
	wrote := r.write(w.Distribution, coldBatch)
	gets := closed(r.t, perf.Get, 1, coldDepth)
	gets.During = r.background(closed(r.t, perf.Put, 1, coldDepth), coldPuts)
	r.show("in use", "get", r.perform(gets))
	var stored float64
	r.check(perf.TableFiles(r.t.cluster.Dir, func(_ string, size int64) error { stored += float64(size); return nil }))
	live := float64(w.Records)*float64(recordBytes(w)) + float64(r.counters())*float64(recordBytes(w)-w.ValueSize)
	r.printf("each record overwritten once, at random: a member wrote %.1f bytes to its disk for each byte of them (its log included), and holds %.2f for each of the data",
		wrote.WrittenPerByte/members, stored/members/live)
}

// deleted writes a hash key with half as many records as the table has, deletes all but the last
// ones, as a queue does, and times range reads, which must skip the tombstones.
func (r coldRun) deleted(t *clientlib.Table) error {
	hashKey, sortKeys := []byte("queue"), make([][]byte, max(r.config.Work.Records/2, 2*deletedBatch))
	bulk := t.NewBulkWriter(nil)
	for i := range sortKeys {
		sortKeys[i] = fmt.Appendf(nil, "%0*d", perf.SortKeyLen, i)
		if err := bulk.Set(r.ctx, hashKey, sortKeys[i], []byte("0123456789"), 0); err != nil {
			break // Close returns the error
		}
	}
	r.check(bulk.Close(r.ctx))
	for batch := range slices.Chunk(sortKeys[:len(sortKeys)-deletedBatch], deletedBatch) {
		r.check(t.MultiDel(r.ctx, hashKey, batch))
	}
	r.printf("of %d records of a hash key all but %d were deleted; seconds later a range read takes, in ms:", len(sortKeys), deletedBatch)
	columns := []column{loadName("seconds"), extra("multi_get", 2), extra("sortkey_count", 2), extra("scan", 2)}
	timeReads := func(*target, perf.Config) *sample {
		m, began := &sample{extra: values{}}, time.Now()
		ended := func(read string, found bool, err error) {
			m.extra[read], began = 1000*time.Since(began).Seconds(), time.Now()
			if r.check(err) && !found {
				r.check(fmt.Errorf("nothing is left of %d records", deletedBatch))
			}
		}
		kvs, _, err := t.MultiGet(r.ctx, hashKey, nil)
		ended("multi_get", len(kvs) > 0, err)
		n, err := t.SortKeyCount(r.ctx, hashKey)
		ended("sortkey_count", n > 0, err)
		if scanner, err := t.GetScanner(r.ctx, hashKey, nil, nil, clientlib.NewScanOptions()); r.check(err) {
			record, err := scanner.NextRecord(r.ctx)
			_ = scanner.Close()
			ended("scan", record != nil, err)
		}
		return m
	}
	for second, start := 0, time.Now(); second <= deletedFor; second++ {
		r.sleep(time.Until(start.Add(time.Duration(second) * time.Second)))
		r.measure(r.t, load{name: strconv.Itoa(second), measure: timeReads, columns: columns})
	}
	return nil
}
