package rediscmd

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib/internal/fromredis"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/filecmd"
)

const longRedisRepair = `Move the records that the Redis proxy of Apache Pegasus has left in the wrong place of the current table.

These are the records with an empty sort key that lie in partition 0 although their key belongs elsewhere, and those whose
hash key has a part in braces. Each is written where clients of Redis look for it, with its expiry, and then deleted.

A key that has another value there keeps it. Such a record stays and is named, and the exit code is 5.`

func RedisRepairCommand(s *cli.Shell) *cobra.Command {
	var look, keep bool
	var conflict string
	cmd := s.Command(cli.GroupWhole, "redis_repair", "move records that the Redis proxy of Apache Pegasus wrote to the wrong partition", func(c *cli.Call, _ []string) error {
		on, err := filecmd.OneOf("on_conflict", conflict, map[string]fromredis.Conflict{"leave": fromredis.Leave, "drop": fromredis.Drop, "replace": fromredis.Replace})
		if err != nil {
			return err
		}
		if keep && on == fromredis.Drop {
			return cli.Usagef("--keep cannot be combined with --on_conflict drop")
		}
		t, done, err := filecmd.OpenForTransfer(c)
		if err != nil {
			return err
		}
		defer done()
		if !look {
			if err := c.Confirm(fmt.Sprintf("Records of table %s of cluster %s will be moved; --dry_run lists them.", t.Name(), c.ClusterName())); err != nil {
				return err
			}
		}
		return repair(c, &fromredis.Repair{Table: t, DryRun: look, Keep: keep, OnConflict: on})
	})
	cmd.Long = longRedisRepair
	f := cmd.Flags()
	f.BoolVar(&look, "dry_run", false, "change nothing: list the records that are in the wrong place")
	f.BoolVar(&keep, "keep", false, "copy the records, and delete none")
	f.StringVar(&conflict, "on_conflict", "leave", "for a key that has another value in the right place: leave both, drop the record, or replace that value")
	cli.FlagWords(cmd, "on_conflict", cli.Choice("leave", "drop", "replace"))
	return cli.Note(cmd, cli.NoteDanger)
}

func repair(c *cli.Call, r *fromredis.Repair) error {
	var unprinted error
	r.OnSkip = func(key []byte, partition int, why string) {
		text := fmt.Sprintf("%s in partition %d", c.Quoted(cli.HashKey, key), partition)
		if !r.DryRun {
			printNotice(c, "left: %s: %s", text, why)
		} else if unprinted == nil {
			unprinted = c.Out.Object(text, "hash_key", c.Shown(cli.HashKey, key), "partition", partition)
		}
	}
	begun := time.Now()
	var err error
	if r.DryRun {
		err = r.Run(c.Ctx)
	} else {
		bar := watchShare(c, "repairing", &r.Scanned, func() float64 { return float64(r.Partitions.Load()) / float64(r.Table.Partitions()) })
		err = r.Run(c.Ctx)
		bar.Stop()
	}
	text := cli.Counted(int(r.Found.Load())) + " in the wrong place"
	moved := "%d moved"
	if r.Keep {
		moved = "%d copied"
	}
	text += nonZero(moved, r.Moved.Load()) + nonZero("%d dropped", r.Dropped.Load()) + nonZero("%d left", r.Left.Load())
	complete := err == nil
	if err = filecmd.WithResumeHint(err, ""); err == nil && r.Left.Load() > 0 {
		err = cli.QuietError{Err: cli.ErrRejected}
	}
	return errors.Join(unprinted, c.Out.Object(text, "found", r.Found.Load(), "moved", r.Moved.Load(), "dropped", r.Dropped.Load(), "left", r.Left.Load(),
		"complete", complete, "seconds", time.Since(begun).Seconds()), err)
}
