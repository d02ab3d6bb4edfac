package dupcmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/clientlib/internal/waits"
	"pegasus/netcore/proto"
)

// DuplicationCommands are the commands of Apache Pegasus for cross-cluster duplication.
func DuplicationCommands(s *cli.Shell) []*cobra.Command {
	remove := statusCommand(s, "remove_dup", "end a duplication; the table in the other cluster stays", "removing", proto.DupRemoved)
	return []*cobra.Command{
		addClusterCommand(s), clustersCommand(s), removeClusterCommand(s), addDupCommand(s), verifyDupCommand(s), queryDupCommand(s), dupsCommand(s),
		statusCommand(s, "pause_dup", "pause a duplication; the log is kept, up to its limit", "pausing", proto.DupPause),
		statusCommand(s, "start_dup", "resume a duplication", "starting", proto.DupLog),
		cli.Note(remove, cli.NoteDanger), dupFailModeCommand(s),
	}
}

func addDupCommand(s *cli.Shell) *cobra.Command {
	var name, winner string
	var replicas int32
	var whole, newOnly, wait bool
	cmd := s.Command(cli.GroupDup, "add_dup <table> <remote_cluster_name>", "duplicate a table to another cluster", func(c *cli.Call, args []string) error {
		whole := whole && !newOnly
		r := &proto.DuplicationAddRequest{AppName: args[0], RemoteClusterName: args[1], IsDuplicatingCheckpoint: &whole}
		if name != "" {
			r.RemoteAppName = &name
		}
		if replicas != 0 {
			r.RemoteReplicaCount = &replicas
		}
		switch {
		case !slices.Contains([]string{"", winnerHere, winnerThere, winnerNewest}, winner):
			return cli.Usagef("--winner=%s: want here, there or newest", winner)
		case !whole && winner != "":
			return cli.Usagef("--winner applies to existing records, so it cannot be combined with --new_only")
		case !whole:
			winner = winnerNewest
		}
		j, err := beginJoin(c, args[0], args[1], name, winner)
		defer j.close()
		if err != nil {
			return err
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			resp, err := a.AddDuplication(ctx, r)
			if err == nil {
				if err := j.reconcile(winnerHere); err != nil {
					return fmt.Errorf("duplication %d was added, but the other table was not made equal; `verify_duplication --repair` does that: %w", resp.DupID, err)
				}
			}
			if err == nil && wait {
				err = awaitCopy(c, a, args[0], resp.DupID)
			}
			if errors.Is(err, proto.ErrDupExist) {
				err = fmt.Errorf("duplication has been existing: table %s is already duplicated to %s [dupid: %d]", args[0], args[1], resp.DupID)
			}
			if errors.Is(err, proto.ErrInvalidParameters) {
				if _, others, listErr := a.Clusters(ctx); listErr == nil && others[args[1]].ID == 0 {
					err = fmt.Errorf("no cluster is known as %s; register it with `add_cluster`", args[1])
				}
			}
			if err != nil {
				return err
			}
			return c.Out.Object(fmt.Sprintf("adding duplication succeed [app_name: %s, remote_cluster_name: %s, appid: %d, dupid: %d, "+
				"is_duplicating_checkpoint: %v, remote_app_name: %s, remote_replica_count: %d]",
				args[0], args[1], resp.AppID, resp.DupID, whole, deref(resp.RemoteAppName), deref(resp.RemoteReplicaCount)),
				"app_name", args[0], "remote_cluster_name", args[1], "appid", int(resp.AppID), "dupid", int(resp.DupID),
				"is_duplicating_checkpoint", whole, "remote_app_name", deref(resp.RemoteAppName), "remote_replica_count", int(deref(resp.RemoteReplicaCount)))
		})
	})
	f := cmd.Flags()
	f.BoolVarP(&whole, "sst", "s", true, "also send the existing records (the default)")
	f.BoolVar(&newOnly, "new_only", false, "send only what the log still has and what is written from now on")
	f.BoolVarP(&wait, "wait", "w", false, "wait until everything that is in the table has been sent")
	f.StringVar(&winner, "winner", "", "if both tables have records: here or there makes the other table equal to that one, newest keeps the records of both")
	f.StringVarP(&name, "remote_app_name", "a", "", "name of the table in the other cluster; default: the same")
	f.Int32VarP(&replicas, "remote_replica_count", "r", 0, "replicas there, if the table has to be created; 0: as many as here")
	cmd.ValidArgsFunction = s.CompleteTable
	return cmd
}

// refusalTimeout is how long --wait tolerates that the remote cluster refuses a table. A cluster that
// has just started refuses requests that it accepts moments later.
const refusalTimeout = 15 * time.Second

// awaitCopy returns when the first copy of a duplication is complete, or cannot be made.
func awaitCopy(c *cli.Call, a admin.Admin, table string, id int32) error {
	defer waits.Begin(c.Ctx, "the first copy of table "+table+" is not complete; `query_dup "+table+"` shows it")()
	told, agreed := "", time.Now()
	for {
		ctx, cancel := c.WithTimeout()
		list, err := a.Duplications(ctx, table)
		cancel()
		if err != nil {
			return err
		}
		i := slices.IndexFunc(list, func(e proto.DuplicationEntry) bool { return e.DupID == id })
		if i < 0 {
			return fmt.Errorf("duplication %d of table %s was removed", id, table)
		}
		if list[i].Status == proto.DupLog {
			return nil
		}
		_, trouble, _ := lagOf(&list[i])
		if !refused(&list[i]) {
			agreed = time.Now()
		} else if time.Since(agreed) >= refusalTimeout {
			return fmt.Errorf("duplication %d cannot begin: %s. It resumes when the cause is removed; `remove_dup %s %d` ends it", id, trouble, table, id)
		}
		if trouble != told && trouble != "" {
			told = trouble
			c.Say(errors.New(trouble))
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-c.Ctx.Done():
			return c.Ctx.Err()
		}
	}
}

func deref[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

// refused reports whether a duplication is blocked until an operator intervenes.
func refused(e *proto.DuplicationEntry) bool {
	for _, s := range e.PartitionStates {
		if s.More != nil && s.More.Refused {
			return true
		}
	}
	return false
}

// lagOf returns the lag of the worst partition, and the cause of a delay.
func lagOf(e *proto.DuplicationEntry) (lag time.Duration, trouble string, copying bool) {
	for part, s := range e.PartitionStates {
		if s.More == nil {
			continue
		}
		lag = max(lag, time.Duration(s.More.Lag)*time.Millisecond)
		copying = copying || s.More.Confirmed < 0
		if t := s.More.Trouble; t != "" {
			if t = fmt.Sprintf("partition %d: %s", part, t); trouble == "" || t < trouble {
				trouble = t
			}
		}
	}
	return lag, trouble, copying
}

// lagCell formats a lag. An unknown lag must not look like zero: Apache Pegasus reports only
// decrees, and a new primary needs time to compute it.
func lagCell(e *proto.DuplicationEntry, lag time.Duration) any {
	for _, s := range e.PartitionStates {
		if lag == 0 && (s.More == nil || s.More.Lag < 0) {
			return nil
		}
	}
	if len(e.PartitionStates) == 0 {
		return nil
	}
	return lag
}

func dupStatus(e *proto.DuplicationEntry) report.State {
	return report.State{Of: e.Status, Script: report.Good(e.Status.String())}
}

func queryDupCommand(s *cli.Shell) *cobra.Command {
	var detail bool
	cmd := s.Command(cli.GroupDup, "query_dup <table>", "show the duplications of a table", func(c *cli.Call, args []string) error {
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			list, err := a.Duplications(ctx, args[0])
			if err != nil {
				return err
			}
			var d report.Doc
			t := d.Table("duplications", "dup_id", "status", "remote_cluster", "remote_app", "create_time", "lag", "trouble").WithWord("state")
			for i := range list {
				e := &list[i]
				lag, trouble, _ := lagOf(e)
				t.Row(strconv.Itoa(int(e.DupID)), dupStatus(e), e.Remote, deref(e.RemoteAppName), cli.Milli(e.CreateTS), lagCell(e, lag), cli.OrNil(trouble))
			}
			if detail {
				t := d.Table("partitions", "dup_id", "partition", "confirmed_decree", "last_committed_decree", "lag", "copied", "sent", "trouble")
				for i := range list {
					partitionRows(t, &list[i])
				}
			}
			return c.Print(&d)
		})
	})
	cmd.Flags().BoolVarP(&detail, "detail", "d", false, "each partition")
	cmd.ValidArgsFunction = s.CompleteTable
	return cli.Note(cmd, cli.NoteWatch)
}

func partitionRows(t *report.Table, e *proto.DuplicationEntry) {
	for _, part := range slices.Sorted(maps.Keys(e.PartitionStates)) {
		p := e.PartitionStates[part]
		var lag, copied, sent, trouble any
		if m := p.More; m != nil {
			copied, sent, trouble = int(m.Copied), int(m.Sent), cli.OrNil(m.Trouble)
			if m.Lag >= 0 {
				lag = time.Duration(m.Lag) * time.Millisecond
			}
		}
		t.Row(strconv.Itoa(int(e.DupID)), int(part), int(p.ConfirmedDecree), int(p.LastCommittedDecree), lag, copied, sent, trouble)
	}
}

func dupID(text string) (int32, error) {
	id, err := strconv.ParseInt(text, 10, 32)
	if err != nil || id <= 0 {
		return 0, cli.Usagef("%q is not a duplication ID; `query_dup` shows them", text)
	}
	return int32(id), nil
}

// noDuplication turns ERR_OBJECT_NOT_FOUND into a message about the missing duplication.
func noDuplication(err error, table string, id int32) error {
	if errors.Is(err, proto.ErrObjectNotFound) {
		return fmt.Errorf("table %s has no duplication %d; `query_dup %s` lists them", table, id, table)
	}
	return err
}

func statusCommand(s *cli.Shell, name, short, doing string, status proto.DuplicationStatus) *cobra.Command {
	cmd := s.Command(cli.GroupDup, name+" <table> <dupid>", short, func(c *cli.Call, args []string) error {
		id, err := dupID(args[1])
		if err != nil {
			return err
		}
		if status == proto.DupRemoved {
			if err := c.Confirm(fmt.Sprintf("Duplication %d of table %s will be removed.", id, args[0])); err != nil {
				return err
			}
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			if err := a.SetDuplication(ctx, args[0], id, status); err != nil {
				return noDuplication(err, args[0], id)
			}
			return c.Done("%s duplication(%d) for table %s succeed", doing, id, args[0])
		})
	})
	cmd.ValidArgsFunction = s.CompleteTable
	return cmd
}

func dupFailModeCommand(s *cli.Shell) *cobra.Command {
	modes := map[string]proto.DuplicationFailMode{"slow": proto.DupFailSlow, "skip": proto.DupFailSkip}
	cmd := s.Command(cli.GroupDup, "set_dup_fail_mode <table> <dupid> <slow|skip>", "kept for scripts: no mode skips a write here", func(c *cli.Call, args []string) error {
		id, err := dupID(args[1])
		if err != nil {
			return err
		}
		mode, ok := modes[args[2]]
		if !ok {
			return cli.Usagef("fail mode %q: want slow or skip", args[2])
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			if err := a.SetDuplicationFailMode(ctx, args[0], id, mode); err != nil {
				return noDuplication(err, args[0], id)
			}
			return c.Done("set duplication(%d) fail_mode (%s) for table %s succeed", id, args[2], args[0])
		})
	})
	cmd.ValidArgsFunction = s.CompleteTable
	return cmd
}
