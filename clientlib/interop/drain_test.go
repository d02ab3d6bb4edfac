package interop

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	pegasus "pegasus-interop/official"
)

// shell runs a shell command and returns its output.
func shell(t *testing.T, args ...string) []byte {
	t.Helper()
	cmd := exec.Command("../../bin/pegasus-shell", append([]string{"-c", os.Getenv("PEGASUS_METAS")}, args...)...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return out
}

// leader returns the primary of the first partition of table temp.
func leader(t *testing.T) string {
	t.Helper()
	var table struct{ Replicas []struct{ Primary string } }
	if err := json.Unmarshal(shell(t, "app", "temp", "-d", "-j"), &table); err != nil || len(table.Replicas) == 0 || table.Replicas[0].Primary == "" {
		t.Fatalf("%+v, %v", table, err)
	}
	return table.Replicas[0].Primary
}

// countPrefix scans the table and counts the records whose hash key has the prefix.
func countPrefix(ctx context.Context, tb pegasus.TableConnector, options *pegasus.ScannerOptions, prefix string) (int, error) {
	scanners, err := tb.GetUnorderedScanners(ctx, 1, options)
	if err != nil {
		return 0, err
	}
	for n := 0; ; {
		done, hash, _, _, err := scanners[0].Next(ctx)
		if done || err != nil {
			return n, err
		}
		if bytes.HasPrefix(hash, []byte(prefix)) {
			n++
		}
	}
}

// TestDrain drains a server while the official client reads, writes and scans. The client looks for
// the new primary, but repeats pending requests at the old one until their deadline, and gives up a
// scan that is refused: nothing may fail.
func TestDrain(t *testing.T) {
	ctx, tb := table(t)
	const hashKeys, scans = 64, 4
	key := func(i int) []byte { return fmt.Appendf(nil, "drain%d", i) }
	for i := range hashKeys {
		must(t, tb.MultiSet(ctx, key(i), bytesOf("a", "b", "c"), bytesOf("1", "2", "3")))
	}
	const deadline = 10 * time.Second
	quit := make(chan struct{})
	var wg sync.WaitGroup
	for i := range hashKeys {
		wg.Go(func() {
			pace := time.NewTicker(10 * time.Millisecond)
			defer pace.Stop()
			for n := 0; ; n++ {
				select {
				case <-quit:
					return
				case <-pace.C:
				}
				ctx, cancel := context.WithTimeout(context.Background(), deadline)
				began := time.Now()
				var err error
				if n%2 == 0 {
					_, err = tb.Get(ctx, key(i), []byte("a"))
				} else {
					err = tb.Set(ctx, key(i), []byte("a"), []byte("1"))
				}
				cancel()
				if err != nil {
					t.Errorf("operation %d on %s, after %v: %v", n, key(i), time.Since(began), err)
					return
				}
			}
		})
	}
	options := pegasus.NewScanOptions()
	options.BatchSize = 5
	scanners, err := tb.GetUnorderedScanners(ctx, scans, options)
	must(t, err)
	counts := make([]int, len(scanners))
	next := func(i int) bool {
		done, hash, _, _, err := scanners[i].Next(ctx)
		if err != nil {
			t.Errorf("scan %d: %v", i, err)
		}
		if len(hash) > 5 && string(hash[:5]) == "drain" {
			counts[i]++
		}
		return !done && err == nil
	}
	wg.Go(func() { // so that scan requests arrive in every phase of the drain
		for {
			select {
			case <-quit:
				return
			default:
			}
			if n, err := countPrefix(ctx, tb, options, "drain"); err != nil || n != 3*hashKeys {
				t.Errorf("a scan during the drain saw %d of %d records: %v", n, 3*hashKeys, err)
				return
			}
		}
	})
	for i := range scanners {
		next(i) // opens the scan context on a server
	}
	node := leader(t)
	shell(t, "drain", node, "--wait", "--yes")
	defer shell(t, "return_node", node)
	total := 0
	for i := range scanners {
		for next(i) {
		}
		total += counts[i]
	}
	same(t, "records that the scans saw", total, 3*hashKeys)
	close(quit)
	wg.Wait()
}
