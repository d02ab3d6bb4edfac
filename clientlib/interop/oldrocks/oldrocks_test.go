package oldrocks

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	official "pegasus-interop/official"

	"pegasus/netcore/testenv"
)

const (
	table      = "oldrocks"
	partitions = 4
	hashKeys   = 100
	sortKeys   = 50
	patience   = 10 * time.Minute
)

func TestMain(m *testing.M) {
	if os.Getenv("PEGASUS_METAS") == "" {
		fmt.Fprintln(os.Stderr, "there is no cluster to test against: `make interop` starts one")
		os.Exit(1)
	}
	official.SetLogger(log.New(io.Discard, "", 0)) // the default logger writes a file
	os.Exit(m.Run())
}

// run runs a command and returns what it prints.
func run(dir string, command ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir = dir
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w", strings.Join(command, " "), errors.Join(err, ctx.Err()))
	}
	return string(out), err
}

// library returns the jar with the old RocksDB.
func library(t *testing.T) string {
	t.Helper()
	for _, command := range []string{"java", "mvn"} {
		if out, err := run("", command, "-version"); err != nil {
			testenv.Missing(t, command, fmt.Sprintf("%v\n%s", err, out))
		}
	}
	dir, err := filepath.Abs("../../../.cache/interop/rocksdbjni")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	jar := filepath.Join(dir, "rocksdbjni-6.6.4.jar")
	if _, err := os.Stat(jar); err == nil {
		return jar
	}
	const copyPlugin = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy"
	out, err := run(dir, "mvn", "-q", "-B", copyPlugin, "-Dartifact=org.rocksdb:rocksdbjni:6.6.4", "-DoutputDirectory="+dir)
	if err != nil {
		testenv.Missing(t, "RocksDB 6.6.4", fmt.Sprintf("Maven failed: %v\n%s", err, out))
	}
	return jar
}

func shell(t *testing.T, arguments ...string) string {
	t.Helper()
	out, err := run("", append([]string{"../../../bin/pegasus-shell", "-c", os.Getenv("PEGASUS_METAS")}, arguments...)...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return out
}

func value(round, i, j int) string {
	return fmt.Sprintf("value %d of %d and %d, ", round, i, j) + strings.Repeat("again ", j)
}

// write fills the table, or writes every third record of it again and deletes every fifth.
func write(t *testing.T, round int, want map[string]string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	client := official.NewClient(official.Config{MetaServers: strings.Split(os.Getenv("PEGASUS_METAS"), ",")})
	defer client.Close()
	tb, err := client.OpenTable(ctx, table)
	if err != nil {
		t.Fatal(err)
	}
	for i := range hashKeys {
		hash := fmt.Sprint("hash", i)
		var keys, values, dead [][]byte
		for j := range sortKeys {
			sort := fmt.Sprintf("sort%03d", j)
			switch {
			case round > 0 && j%5 == 0:
				dead = append(dead, []byte(sort))
				delete(want, hash+"/"+sort)
			case round == 0 || j%3 == 0:
				keys, values = append(keys, []byte(sort)), append(values, []byte(value(round, i, j)))
				want[hash+"/"+sort] = value(round, i, j)
			}
		}
		err := tb.MultiSet(ctx, []byte(hash), keys, values)
		if err == nil && len(dead) > 0 {
			err = tb.MultiDel(ctx, []byte(hash), dead)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// backup makes one and returns copies of the folders of its partitions, found as Apache Pegasus
// finds them.
func backup(t *testing.T) (folders []string) {
	t.Helper()
	shell(t, "backup", table, "local", "--wait")
	tables, err := filepath.Glob(filepath.Join(os.Getenv("PEGASUS_ONEBOX_DIR"), "backups", "*", "*", table+"_*"))
	if err != nil || len(tables) == 0 {
		t.Fatalf("no backup: %q, %v", tables, err)
	}
	slices.Sort(tables) // named by their start time in milliseconds
	newest := tables[len(tables)-1]
	for i := range partitions {
		dir := filepath.Join(newest, strconv.Itoa(i))
		current, err := os.ReadFile(filepath.Join(dir, "current_checkpoint"))
		if err != nil {
			t.Fatal(err)
		}
		dir = filepath.Join(dir, string(current))
		text, err := os.ReadFile(filepath.Join(dir, "backup_metadata"))
		if err != nil {
			t.Fatal(err)
		}
		var metadata struct{ Files []struct{ Name string } }
		if err := json.Unmarshal(text, &metadata); err != nil {
			t.Fatal(err)
		}
		folder := t.TempDir()
		for _, f := range metadata.Files {
			data, err := os.ReadFile(filepath.Join(dir, f.Name))
			if err == nil {
				err = os.WriteFile(filepath.Join(folder, f.Name), data, 0o644)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		folders = append(folders, folder)
	}
	return folders
}

// read opens the directories with the old RocksDB and returns their records.
func read(t *testing.T, jar string, folders []string) map[string]string {
	t.Helper()
	out, err := run("", append([]string{"java", "-XX:TieredStopAtLevel=1", "--enable-native-access=ALL-UNNAMED", "-cp", jar, "testdata/Read.java"}, folders...)...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	records, metas := map[string]string{}, map[string]int{}
	for line := range strings.Lines(out) {
		var family, key, value []byte
		if n, _ := fmt.Sscanf(line, "%s %x %x", &family, &key, &value); n < 2 {
			if !strings.HasPrefix(line, "folder ") {
				t.Fatalf("%q", line)
			}
			continue
		}
		if string(family) == "pegasus_meta_cf" {
			metas[string(key)]++
			continue
		}
		const header = 12 // expiry and time
		if len(key) < 2 || len(value) < header {
			t.Fatalf("%q", line)
		}
		n := 2 + int(binary.BigEndian.Uint16(key))
		records[string(key[2:n])+"/"+string(key[n:])] = string(value[header:])
	}
	// Apache Pegasus looks up the first three by name, and never lists the column family.
	want := map[string]int{
		"pegasus_data_version": len(folders), "pegasus_last_flushed_decree": len(folders),
		"pegasus_last_manual_compact_finish_time": len(folders), "pegasus_history_checksum": len(folders),
		"pegasus_redis_keys": len(folders),
	}
	if !maps.Equal(metas, want) {
		t.Errorf("the partitions have the meta keys %v, want %v", metas, want)
	}
	return records
}

// compact rewrites all files of the table, and compresses them on the way to a lower level.
func compact(t *testing.T) {
	shell(t, "start_manual_compact", table, "--bottommost", "--target_level", "3")
	testenv.Eventually(t, "the compaction ends", func() bool { return strings.Contains(shell(t, "query_manual_compact", table), "100") })
}

// keepRewriting writes records again with their present values, until the test ends.
func keepRewriting(t *testing.T) {
	client := official.NewClient(official.Config{MetaServers: strings.Split(os.Getenv("PEGASUS_METAS"), ",")})
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	tb, err := client.OpenTable(ctx, table)
	if err != nil {
		t.Fatal(err)
	}
	var writer sync.WaitGroup
	writer.Go(func() {
		for i := 0; ctx.Err() == nil; i = (i + 1) % hashKeys {
			_ = tb.Set(ctx, fmt.Append(nil, "hash", i), []byte("sort001"), []byte(value(0, i, 1))) // no outcome changes the table
		}
	})
	t.Cleanup(func() { cancel(); writer.Wait(); client.Close() })
}

// TestBackup reads backups of a table whose records were just flushed, of one that was compacted
// since, and of a busy one, whose checkpoints are rolled forward to its cut.
func TestBackup(t *testing.T) {
	jar := library(t)
	shell(t, "create", table, "-p", strconv.Itoa(partitions))
	defer shell(t, "drop", table, "--yes")
	want := map[string]string{}
	for round := range 3 {
		write(t, round, want)
		switch round {
		case 1:
			compact(t)
		case 2:
			keepRewriting(t)
		}
		got := read(t, jar, backup(t))
		wrong := 0
		for key, value := range want {
			if got[key] != value {
				wrong++
			}
		}
		if wrong > 0 || len(got) != len(want) {
			t.Errorf("round %d: %d records, %d wrong or missing, want %d", round, len(got), wrong, len(want))
		}
	}
}
