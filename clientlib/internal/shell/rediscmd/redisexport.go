package rediscmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib/internal/fromredis"
	"pegasus/clientlib/internal/redisconn"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/filecmd"
	"pegasus/clientlib/internal/toredis"
	"pegasus/clientlib/tabular/files"
	"pegasus/engine/redis/rdb"
	"pegasus/netcore/disk/atomicfile"
)

// exportFlags are the options of redis_export.
type exportFlags struct {
	sharedFlags
	release         string
	keep, overwrite bool
}

const longRedisExport = `Write the Redis keys of the current table to an RDB file or a live Redis: all types, with the expiries of keys and fields.

A server is named redis://[USER@]HOST[:PORT], rediss://... for TLS, or unix://[USER@]/PATH. Its keys of the same names are
replaced, each at once. A file appears when it is complete, in the oldest format that holds the data.

Each key is exported as it was at one moment, while writes go on. Keys that the target cannot hold, and records that
belong to no key, are named, and the exit code is 5.`

// RedisExportCommand returns the command redis_export.
func RedisExportCommand(s *cli.Shell) *cobra.Command {
	var k exportFlags
	cmd := s.Command(cli.GroupWhole, "redis_export <file|server>", "write the Redis keys of tables to an RDB file or a live Redis",
		func(c *cli.Call, args []string) error { return redisExport(c, &k, args[0]) })
	cmd.Long = longRedisExport
	k.add(cmd)
	f := cmd.Flags()
	f.IntVar(&k.rate, "rate", 0, "keys and elements per second, 0 for no limit")
	f.BoolVar(&k.keep, "keep", false, "leave the keys that the server already has")
	f.BoolVar(&k.overwrite, "overwrite", false, "replace the file if it exists")
	f.StringVar(&k.release, "redis_version", "", "release of Redis that must load the file, such as 7.0; by default nothing is given up for older releases")
	return cmd
}

// redisExporter is a run of redis_export.
type redisExporter struct {
	*cli.Call
	*exportFlags
	toredis.Export
	server *redisconn.Server // nil for a file
	// version is the newest version that the file may have, and afterwards the one that it has.
	version rdb.Version
}

func redisExport(c *cli.Call, k *exportFlags, target string) (err error) {
	x := &redisExporter{Call: c, exportFlags: k, version: rdb.Newest}
	if err := x.parseTarget(target); err != nil {
		return err
	}
	names, err := k.databases(c.Table)
	if err != nil {
		return err
	}
	var done func()
	if x.Tables, done, err = openTables(c, names); err != nil {
		return err
	}
	defer done()
	list, err := openRejects(c, k.rejects)
	if err != nil {
		return err
	}
	defer list.close(&err)
	x.Rate, x.Omit = k.rate, func(db int, key []byte, why string) error {
		return list.add(fromredis.Omission{DB: db, Key: append([]byte{}, key...), Why: why})
	}
	partitions := 0
	for _, t := range x.Tables {
		partitions += t.Partitions()
	}
	bar := watchShare(c, "exporting", &x.Written, func() float64 { return float64(x.Partitions.Load()) / float64(partitions) })
	if x.server != nil {
		err = serverError("exporting to", x.server, x.ToServer(c.Ctx, x.server, k.keep))
	} else {
		err = x.writeFile(target)
	}
	bar.Stop()
	return x.report(bar.Elapsed(), err)
}

// atProvider matches the names that redis_import reads from a storage provider.
var atProvider = regexp.MustCompile(`^[\w.-]{2,}:`)

// parseTarget checks the target and the options that depend on it.
func (x *redisExporter) parseTarget(target string) (err error) {
	switch {
	case x.rate < 0:
		return cli.Usagef("--rate %d: want 0 or more", x.rate)
	case serverURL.MatchString(target) && (x.overwrite || x.release != ""):
		return cli.Usagef("--overwrite and --redis_version are for a file; a server tells its version, and its keys are replaced unless you pass --keep")
	case serverURL.MatchString(target):
		x.server, err = x.parseServer(target)
		return err
	case x.keep || x.passwordFile+x.authorities != "":
		return cli.Usagef("--keep, --redis_password_file and --redis_authorities are for a server, such as redis://HOST:6379")
	case looksLikeServer.MatchString(target):
		return cli.Usagef("a server is named redis://%s, and a file ./%s", target, target)
	case target == "-" || target == "":
		return cli.Usagef("name a file: an RDB file cannot go to the standard output, because its header is written last")
	case files.PackedByName(target) != "", atProvider.MatchString(target):
		return cli.Usagef("%s: the file is local and plain, as Redis loads it; compress or upload it afterwards", target)
	case x.rejects != "" && (filepath.Clean(x.rejects) == filepath.Clean(target) || filecmd.SameFile(target, x.rejects)):
		return cli.Usagef("--rejects names the file to be exported")
	}
	if x.release != "" {
		var ok bool
		if x.version, ok = toredis.ParseRelease(x.release); !ok {
			return cli.Usagef("--redis_version %s: want a release of Redis from %s on, such as 7.0", x.release, rdb.Redis26.Release())
		}
	}
	switch info, err := os.Stat(target); {
	case errors.Is(err, fs.ErrNotExist):
		if _, err := os.Stat(filepath.Dir(target)); err != nil {
			return cli.UsageError{Err: err}
		}
	case err != nil:
		return cli.UsageError{Err: err}
	case !info.Mode().IsRegular():
		return cli.Usagef("%s is not a regular file", target)
	case !x.overwrite:
		return cli.Usagef("%s exists: pass --overwrite to replace it", target)
	}
	return nil
}

func (x *redisExporter) writeFile(name string) error {
	dir, base := filepath.Split(name)
	temporary := fmt.Sprintf("%s.%s.%d.next", dir, base, os.Getpid())
	err := atomicfile.Replace(atomicfile.Local{Perm: 0o666}, name, temporary, func(f *os.File) (err error) {
		x.version, err = x.ToFile(x.Ctx, f, x.version)
		return err
	})
	if err != nil {
		x.Written.Store(0)
	}
	return err
}

func (x *redisExporter) report(took time.Duration, err error) error {
	text := fmt.Sprintf("%s written in %v", countedKeys(x.Written.Load()), took.Round(time.Millisecond)) +
		nonZero("%d kept in Redis", x.Kept.Load()) + nonZero("%d had expired", x.Expired.Load()) + x.leftOut(x.Omitted.Load())
	fields := []any{
		"written", x.Written.Load(), "kept", x.Kept.Load(), "expired", x.Expired.Load(), "rejected", x.Omitted.Load(),
		"reduced_streams", x.Reduced.Load(), "complete", err == nil, "seconds", took.Seconds(),
	}
	if x.server == nil && err == nil {
		text += "; the file needs Redis " + x.version.Release() + " or later"
		fields = append(fields, "redis_version", x.version.Release())
	}
	if n := x.Reduced.Load(); n > 0 {
		printNotice(x.Call, "note: this release of Redis has no place for some counters or consumer times; streams affected: %d", n)
	}
	switch {
	case errors.Is(err, context.Canceled) && x.server == nil:
		err = fmt.Errorf("%w: no file was written", filecmd.ErrInterrupted)
	case errors.Is(err, context.Canceled):
		err = fmt.Errorf("%w: Redis has only some of the keys", filecmd.ErrInterrupted)
	case err == nil && x.Omitted.Load() > 0:
		err = cli.QuietError{Err: cli.ErrRejected}
	}
	return errors.Join(x.Out.Object(text, fields...), err)
}
