package scenario

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/tabular"
	"pegasus/netcore/proto"
	"pegasus/perf"
)

// The scenarios learn and load measure half gets and half puts before, during and after an event.

// phase measures the target's load. With an event, it lasts as long as that function runs, and
// phase returns that time.
func phase(s *session, t *target, name string, event func()) (took time.Duration) {
	s.measure(t, load{name: name, measure: func(_ *target, c perf.Config) *sample {
		ended := make(chan struct{})
		if event != nil {
			c.Ops, c.Duration, c.Warmup, c.Until = 0, 0, 0, ended
			go func(began time.Time) {
				defer close(ended)
				event()
				took = time.Since(began)
			}(time.Now())
			defer func() { <-ended }()
		}
		r, err := perf.Run(s.ctx, c) // every operation may fail while a server is lost
		if !s.check(err) {
			return &sample{}
		}
		return &sample{Report: *r, extra: values{peakMemory: highestMemory(s, c.Processes)}}
	}})
	return took
}

const peakMemory = "most memory of a server, MB"

func highestMemory(s *session, processes []perf.Process) (most float64) {
	for _, p := range processes {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID))
		_, rest, _ := strings.Cut(string(text), "VmHWM:")
		var kib float64
		_, errScan := fmt.Sscan(rest, &kib)
		s.check(errors.Join(err, errScan))
		most = max(most, kib*1024/1e6)
	}
	return most
}

// learn fills a table, wipes one server's disks and waits until it has copied everything again.
func learn(s *session, t *target) {
	const victim = "replica3"
	w := &t.config.Work
	w.Records, w.ReadShare = max(1, uint64(s.sizeMiB)<<20/uint64(max(1, w.ValueSize))), 0.5
	t.config.Processes = nil // one of them will end
	s.preload(t.config)
	phase(s, t, "before", nil)
	s.check(errors.Join(t.cluster.Kill(victim), t.cluster.WipeData(victim)))
	phase(s, t, "without the node", nil)
	s.check(t.cluster.Start(victim))
	took := phase(s, t, "while it learns", func() { s.awaitHealthy(t, benchTable, 3) }).Seconds()
	phase(s, t, "after", nil)
	mb := float64(w.Records) * float64(w.KeySize+w.ValueSize) / 1e6 // the server is a member of every partition
	s.printf("learned %.0f MB of records in %.1f s: %.1f MB/s", mb, took, mb/took)
}

// bulkLoad loads --records records while clients use --others records of the same table.
func bulkLoad(s *session, t *target) {
	watchReplicasOnly(t)
	records, value := s.config.Work.Records, bytes.Repeat([]byte("v"), s.config.Work.ValueSize)
	hashKey := func(i uint64) []byte { return fmt.Appendf(nil, "load%08x", i) } // ascending, and unlike those of perf.Run
	_, _ = fmt.Fprintf(s.stderr, "making files of %d records\n", records)
	csv := filepath.Join(s.tempDir(), "records.csv")
	s.check(writeCSV(csv, func(f func(*tabular.Record) error) (err error) {
		for i := uint64(0); i < records && err == nil; i++ {
			err = f(&tabular.Record{HashKey: hashKey(i), Value: value})
		}
		return err
	}))
	bulkFiles(s, t, csv, "--memory", "256MiB")
	s.check(os.Remove(csv))

	t.config.Work.Records, t.config.Work.ReadShare = s.others, 0.5
	s.preload(t.config)
	phase(s, t, "before", nil)
	var fetching, writing time.Duration
	s.withClient(t, func(ctx context.Context, client *clientlib.Client) error {
		a := admin.New(client)
		await := func(states ...proto.BulkLoadStatus) {
			for s.sleep(50 * time.Millisecond) {
				resp, err := a.BulkLoadStatus(ctx, benchTable)
				if !s.check(err) || slices.Contains(states, resp.AppStatus) {
					return
				}
				if resp.AppStatus == proto.BulkLoadFailed || resp.AppStatus == proto.BulkLoadCanceled {
					s.check(fmt.Errorf("the load is %v", resp.AppStatus))
				}
			}
		}
		began := time.Now()
		s.check(a.StartBulkLoad(ctx, &proto.StartBulkLoadRequest{AppName: benchTable, FileProviderType: "local", RemoteRootPath: bulkRoot}))
		phase(s, t, "files are fetched", func() { await(proto.BulkLoadIngesting, proto.BulkLoadSucceed); fetching = time.Since(began) })
		phase(s, t, "records are written", func() { await(proto.BulkLoadSucceed); writing = time.Since(began) - fetching })
		return nil
	})
	phase(s, t, "after", nil)
	s.withTable(t, func(table *clientlib.Table) error {
		for i := uint64(0); i < records; i += max(1, records/1000) {
			if got, err := table.Get(s.ctx, hashKey(i), nil); err != nil || !bytes.Equal(got, value) {
				return errors.Join(fmt.Errorf("record %d has %d bytes", i, len(got)), err)
			}
		}
		return nil
	})
	all := (fetching + writing).Seconds()
	s.printf("loaded %d records in %.1f s: %.0f records/s (%.1f s until every member had checked its files, %.1f s to write them)",
		records, all, float64(records)/all, fetching.Seconds(), writing.Seconds())
}
