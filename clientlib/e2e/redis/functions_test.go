package redis

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/engine/redis/redistest"
)

func library(name, function string, result int) string {
	return fmt.Sprintf("#!lua name=%s\nredis.register_function('%s', function() return %d end)", name, function, result)
}

func TestLibrariesFollowTheirTable(t *testing.T) {
	t.Parallel()
	w := newKeyWorld(t, "")
	folder := t.TempDir()
	has := func(table, result string) {
		t.Helper()
		w.answers(table, "FCALL f 1 a", result, "FCALL f 1 b", result, "FUNCTION LIST", "library_name l engine LUA functions name f description null flags")
	}
	w.create("first", "single")
	w.port.Must("FUNCTION", "LOAD", library("l", "f", 1))
	w.answers("first", "SCRIPT FLUSH", "OK", "SET a 1", "OK")

	w.create("copy", "slots")
	w.port.Must("FUNCTION", "LOAD", library("l", "f", 2))
	w.expect("first", "copy_data --no_overwrite -a copy", 0)
	has("copy", "2")
	w.create("second", "")
	w.expect("first", "copy_data -a second", 0)
	has("second", "1")

	file := filepath.Join(folder, "table.jsonl")
	w.expect("second", "export "+file, 0)
	w.create("imported", "single")
	w.expect("imported", "import "+file, 0)
	has("imported", "1")

	w.expect("first", "set_layout first none --partitions 2 --yes", 0)
	w.expect("first", "split first --wait", 0)
	has("first", "1")

	// To Redis, where two of the tables conflict, and back.
	url := "unix://" + redistest.Start(t)
	original := fixture.DialRedis(t, strings.TrimPrefix(url, "unix://"))
	w.port.Must("SELECT", "second")
	w.port.Must("FUNCTION", "LOAD", "REPLACE", library("l", "g", 3))
	w.port.Must("FUNCTION", "LOAD", library("clash", "f", 4))
	w.port.Must("FUNCTION", "LOAD", library("more", "h", 5))
	const tables = "--db 1=imported --db 2=second "
	dump := filepath.Join(folder, "dump.rdb")
	for _, target := range []string{url, dump} {
		w.expect("first", "redis_export "+tables+target, 5, "name=l", "name=clash", "2 left out")
	}
	loaded := fixture.DialRedis(t, redistest.StartWith(t, "--dir", folder))
	for _, s := range []fixture.Redis{original, loaded} {
		if got := s.Ask("FCALL", "f", 0) + s.Ask("FCALL", "h", 0) + s.Ask("FCALL", "g", 0); got != ":1\r\n:5\r\n-ERR Function not found\r\n" {
			t.Errorf("Redis replies %q", got)
		}
	}
	w.create("back", "")
	w.create("back1", "single")
	w.expect("back", "redis_import --db 1=back1 --skip_db 2 "+dump, 0)
	for _, table := range []string{"back", "back1"} {
		w.answers(table, "FCALL f 1 a", "1", "FCALL h 1 a", "5")
	}
}
