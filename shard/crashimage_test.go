package shard

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"pegasus/netcore/testenv"
)

// copyDir takes what a crash would leave: the files of a running node, as they are.
func copyDir(t testing.TB, from string) string {
	t.Helper()
	var to string
	// The stores still create and delete files; a copy across such a change is no crash image.
	testenv.Succeeds(t, "a copy of "+from, func() error {
		to = t.TempDir()
		before := fileNames(from)
		if err := os.CopyFS(to, os.DirFS(from)); err != nil {
			return err
		}
		if !slices.Equal(before, fileNames(from)) {
			return errors.New("files were created or deleted during the copy")
		}
		return nil
	})
	return to
}

func fileNames(dir string) (names []string) {
	_ = filepath.WalkDir(dir, func(path string, _ os.DirEntry, _ error) error {
		names = append(names, path)
		return nil
	})
	return names
}

// crash runs on with the files that a kill right now would have left; with the log in the page cache that is all of it.
func (c *cluster) crash(shards int, damage func(dir string)) {
	c.t.Helper()
	c.quiet()
	dir := copyDir(c.t, c.dir)
	c.stop()
	damage(dir)
	c.dir = dir
	fresh := testOptions(c.t, dir, shards, c.opts.Metas...)
	c.opts.DataDirs, c.opts.Listen, c.opts.ShardPort, c.opts.Shards = fresh.DataDirs, fresh.Listen, fresh.ShardPort, shards
	c.start()
}
