package scenario

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"pegasus/clientlib"
	"pegasus/perf"
)

// gateCold has 100 MB of files on each server, of which clients read a third from that server.
var gateCold = gateCase{"get of data 8 times the cache, 64 in flight", "get", 64, 1024}

// gateCaches are the cache sizes of each side in that case.
const gateCaches = "block_cache = \"4MiB\"\nrow_cache = \"0B\"\n"

// makeCold gives a side the records of gateCold, all in files, and small caches.
func (s *served) makeCold(ctx context.Context, o *options) error {
	w, err := gateCold.workload(o)
	if err != nil {
		return err
	}
	fill := perf.Config{Metas: s.metas, Table: gateTable, Conns: 1, Depth: gateCold.depth, Work: w, Preload: true, Ops: 1}
	if _, err := perf.Run(ctx, fill); err != nil {
		return err
	}
	client, err := clientlib.Dial(clientlib.Options{Metas: s.metas})
	if err != nil {
		return err
	}
	defer client.Close()
	if err := compactTable(ctx, client, gateTable); err != nil {
		return err
	}
	return s.shrinkCaches(ctx)
}

// shrinkCaches restarts the replica servers of a side with small caches.
func (s *served) shrinkCaches(ctx context.Context) error {
	files, err := filepath.Glob(filepath.Join(s.dir, "*", "replica.toml"))
	if err != nil {
		return err
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		if err := os.WriteFile(file, []byte(withCaches(string(text))), 0o644); err != nil {
			return err
		}
		node := filepath.Base(filepath.Dir(file))
		out, err := exec.CommandContext(ctx, filepath.Join(s.bin, "pegasus-onebox"), "--bin", s.bin, "--dir", s.dir, "restart", node).CombinedOutput()
		if err != nil {
			return fmt.Errorf("restarting %s of the %s: %w\n%s", node, s.name, err, out)
		}
	}
	s.watch, err = perf.ProcessesOf(s.dir)
	return err
}

// withCaches replaces the caches in a configuration that has a table [store], as every onebox
// writes one.
func withCaches(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "block_cache") || strings.HasPrefix(line, "row_cache") {
			continue
		}
		if out.WriteString(line); strings.TrimSpace(line) == "[store]" {
			out.WriteString(gateCaches)
		}
	}
	return out.String()
}
