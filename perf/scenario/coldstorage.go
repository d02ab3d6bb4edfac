package scenario

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"pegasus/perf"
)

// To force reads from storage, the table files are continually evicted from the page cache. That
// needs no privilege and works on every machine; a control group with little memory has the same
// effect.

const (
	forgetEvery = 50 * time.Millisecond
	hotRecords  = 5000 // that the servers' caches hold
	hotRounds   = 5
	// hotBeside is the rate per second of gets from storage that run alongside gets of hot records.
	// The aim is to measure their interference, not CPU saturation.
	hotBeside = 2000
)

var storageDepths = []int{1, 16, 64}

// withPageCacheEviction calls f while the files of all servers are continually evicted from the
// page cache.
func (r *coldRun) withPageCacheEviction(f func() error) error {
	over, ended := make(chan struct{}), make(chan error, 1)
	if err := perf.DropCached(r.cluster.Dir); err != nil {
		return err
	}
	go func() {
		every := time.NewTicker(forgetEvery)
		defer every.Stop()
		for {
			select {
			case <-over:
				ended <- nil
				return
			case <-every.C:
			}
			if err := perf.DropCached(r.cluster.Dir); err != nil {
				ended <- err
				return
			}
		}
	}()
	err := f()
	close(over)
	return errors.Join(err, <-ended)
}

// storage compares gets from storage with a C++ program that has as many threads, then measures hot
// gets alongside them.
func (r *coldRun) storage(ctx context.Context) error {
	const data = "on storage"
	dir, err := os.MkdirTemp("", "pegasus-floor-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	floor := r.reader(dir)
	for _, depth := range storageDepths {
		var got *perf.Report
		gets := r.load(perf.Get, depth)
		gets.Seed += uint64(depth) << 32 // the keys of earlier loads are in the servers' caches
		if err := r.withPageCacheEviction(func() (err error) {
			got, err = r.measure(ctx, data, gets)
			return err
		}); err != nil {
			return err
		}
		var alone perf.StoreReads
		err := r.withPageCacheEviction(func() (err error) {
			alone, err = floor.Read(ctx, depth, func() error { return perf.DropCached(r.cluster.Dir) })
			return err
		})
		if errors.Is(err, exec.ErrNotFound) {
			return r.note("g++ is missing, so the C++ reader is not measured")
		}
		if err != nil {
			return err
		}
		if err := r.t.row(data, r.times, "the same by threads in C++", depth, fmt.Sprintf("%.0f", alone.PerSec), fmt.Sprintf("%.2f", alone.USPerOp), "",
			us(alone.P99), fmt.Sprintf("(%.2f)", got.PerSec/alone.PerSec)); err != nil {
			return err
		}
	}
	return r.hotBeside(ctx)
}

// hotBeside measures gets of cached records, alternately alone and alongside gets from storage.
func (r *coldRun) hotBeside(ctx context.Context) error {
	hot := r.load(perf.Get, 1)
	hot.Work.Records = hotRecords
	cold := r.load(perf.Get, coldDepth)
	cold.Warmup, cold.Duration, cold.Ops, cold.Rate, cold.Processes = 0, 0, 0, hotBeside, nil
	var alone, beside, ratios []float64
	for range hotRounds {
		a, err := perf.Run(ctx, hot)
		if err != nil {
			return err
		}
		c := hot
		c.During = func(during context.Context) error {
			other := cold
			other.Until = during.Done()
			_, err := perf.Run(ctx, other)
			return err
		}
		var b *perf.Report
		if err := r.withPageCacheEviction(func() (err error) {
			b, err = perf.Run(ctx, c)
			return err
		}); err != nil {
			return err
		}
		alone, beside = append(alone, float64(a.All.P99)), append(beside, float64(b.All.P99))
		ratios = append(ratios, float64(b.All.P99)/float64(a.All.P99))
	}
	return r.note("gets of records that caches hold, one at a time: p99 %.0f us alone, %.0f us beside %d gets per second from storage: %.2f times that, medians of %d rounds",
		perf.MedianOf(alone)/1e3, perf.MedianOf(beside)/1e3, hotBeside, perf.MedianOf(ratios), hotRounds)
}
