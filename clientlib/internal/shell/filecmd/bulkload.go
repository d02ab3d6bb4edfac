package filecmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/jobcmd"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/clientlib/internal/waits"
	"pegasus/netcore/proto"
)

// BulkLoadCommands load files into a table, with the options of Apache Pegasus.
func BulkLoadCommands(s *cli.Shell) []*cobra.Command {
	return []*cobra.Command{
		bulkFilesCommand(s), startBulkLoadCommand(s), bulkLoadStatusCommand(s),
		controlBulkLoadCommand(s, "pause_bulk_load", "pause the download of a bulk load", "paused", proto.BulkLoadControlPause),
		controlBulkLoadCommand(s, "restart_bulk_load", "resume a paused bulk load", "restarted", proto.BulkLoadControlRestart),
		cancelBulkLoadCommand(s), clearBulkLoadCommand(s),
	}
}

// tableFlag lets a command take the table as an argument, or with -a as in Apache Pegasus.
func tableFlag(s *cli.Shell, cmd *cobra.Command, table *string) {
	cmd.Flags().StringVarP(table, "app_name", "a", "", "the table, in place of the argument")
	cmd.ValidArgsFunction = s.CompleteTable
}

func loadedTable(args []string, flag string) (string, error) {
	switch {
	case len(args) == 1 && flag == "":
		return args[0], nil
	case len(args) == 0 && flag != "":
		return flag, nil
	}
	return "", cli.Usagef("want one table")
}

func startBulkLoadCommand(s *cli.Shell) *cobra.Command {
	var r proto.StartBulkLoadRequest
	var wait bool
	cmd := s.Command(cli.GroupWhole, "start_bulk_load [table]", "load files that bulk_files or pegasus-spark have made into a table", func(c *cli.Call, args []string) (err error) {
		if r.AppName, err = loadedTable(args, r.AppName); err != nil {
			return err
		}
		if r.FileProviderType == "" {
			return cli.Usagef("--file_provider_type: want the provider that has the files")
		}
		if err := startBulkLoad(c, &r); err != nil {
			return err
		}
		if wait {
			return followBulkLoad(c, r.AppName)
		}
		return c.Done("bulk load of table %s has started; `query_bulk_load_status %s` shows its progress", r.AppName, r.AppName)
	})
	tableFlag(s, cmd, &r.AppName)
	addLoadLocationFlags(cmd, &r)
	f := cmd.Flags()
	f.BoolVarP(&r.IngestBehind, "ingest_behind", "i", false, "keep existing records; the table needs the env rocksdb.allow_ingest_behind")
	f.BoolVarP(&wait, "wait", "w", false, "wait for the load to finish")
	return cmd
}

// A finished load blocks the next one for a few seconds, while the servers remove its files.
const (
	endedLoadPatience = 30 * time.Second
	endedLoadLook     = 200 * time.Millisecond
)

// startBulkLoad starts a load, retrying while the previous one is being cleaned up.
func startBulkLoad(c *cli.Call, r *proto.StartBulkLoadRequest) error {
	defer waits.Begin(c.Ctx, "the bulk load has not started yet; an earlier one may still be cleaning up")()
	for began := time.Now(); ; {
		ending := false
		err := c.Ask(func(ctx context.Context, a admin.Admin) error {
			err := a.StartBulkLoad(ctx, r)
			var refused *clientlib.ServerError
			if !errors.As(err, &refused) || refused.Code != proto.ErrBusy || refused.Hint != proto.HintLoading {
				return err
			}
			jobs, unknown := a.Jobs(ctx)
			if at := slices.IndexFunc(jobs, func(j admin.Job) bool { return j.Kind == "bulk_load" && !j.IsEnded() }); at >= 0 {
				return fmt.Errorf("only one table can be loaded at a time, and job %d is loading table %s (`job %[1]d` shows it): %[3]w",
					jobs[at].ID, jobs[at].Table, err)
			}
			ending = unknown == nil
			return err
		})
		if !ending || time.Since(began) > endedLoadPatience {
			return err
		}
		select {
		case <-time.After(endedLoadLook):
		case <-c.Ctx.Done():
			return ErrInterrupted
		}
	}
}

// refuseDuringLoad fails while a bulk load of the table is running or paused: servers may still
// need its files.
func refuseDuringLoad(c *cli.Call, table string) error {
	return c.Ask(func(ctx context.Context, a admin.Admin) error {
		resp, err := a.BulkLoadStatus(ctx, table)
		if resp == nil || len(resp.PartitionsStatus) == 0 { // otherwise an error is that of the last load
			return err
		}
		if resp.AppStatus == proto.BulkLoadInvalid || hasEnded(resp.AppStatus) {
			return nil
		}
		return fmt.Errorf("--overwrite: table %s is being loaded (%v); wait for the load to end, or run `cancel_bulk_load %[1]s`", table, resp.AppStatus)
	})
}

// addLoadLocationFlags adds the options for the location of a bulk load's files.
func addLoadLocationFlags(cmd *cobra.Command, r *proto.StartBulkLoadRequest) {
	f := cmd.Flags()
	f.StringVarP(&r.ClusterName, "cluster_name", "c", "", "folder below the root path that has the folders of tables")
	f.StringVarP(&r.FileProviderType, "file_provider_type", "p", "", "provider that has the files, as the meta servers are configured")
	f.StringVarP(&r.RemoteRootPath, "root_path", "r", "", "folder at the provider")
}

// followBulkLoad waits for the end of the job that loads a table, and for the cleanup after a
// success. A failure is reported at once.
func followBulkLoad(c *cli.Call, table string) error {
	var job admin.Job
	err := c.Ask(func(ctx context.Context, a admin.Admin) error {
		jobs, err := a.Jobs(ctx)
		if at := slices.IndexFunc(jobs, func(j admin.Job) bool { return j.Kind == "bulk_load" && j.Table == table }); at >= 0 { // the newest is first
			job = jobs[at]
		}
		return err
	})
	if err != nil {
		return err
	}
	if err = jobcmd.Follow(c, &job, true); err != nil || !job.IsEnded() {
		return err
	}
	return awaitCleanup(c, table)
}

// awaitCleanup waits until the servers have removed the files of a table's finished load. Until
// then the table cannot be split, merged or loaded, and the load cannot be cleared.
func awaitCleanup(c *cli.Call, table string) error {
	for began := time.Now(); time.Since(began) < endedLoadPatience; {
		cleaning := false
		err := c.Ask(func(ctx context.Context, a admin.Admin) error {
			resp, err := a.BulkLoadStatus(ctx, table)
			if resp == nil {
				return err
			}
			// An error in the response is that of the load, or says that the table is gone.
			cleaning = resp.IsBulkLoading != nil && *resp.IsBulkLoading && hasEnded(resp.AppStatus)
			return nil
		})
		if err != nil || !cleaning {
			return err
		}
		if err := c.Sleep(endedLoadLook); err != nil {
			return err
		}
	}
	c.Say(fmt.Errorf("servers are still removing the files of the load; `query_bulk_load_status %s` shows when they are done", table))
	return nil
}

func hasEnded(load proto.BulkLoadStatus) bool {
	return load == proto.BulkLoadSucceed || load == proto.BulkLoadFailed || load == proto.BulkLoadCanceled
}

func bulkLoadStatusCommand(s *cli.Shell) *cobra.Command {
	var table string
	var part int
	var detailed bool
	cmd := s.Command(cli.GroupWhole, "query_bulk_load_status [table]", "show the progress of a table's bulk load, or the result of the last one", func(c *cli.Call, args []string) (err error) {
		if table, err = loadedTable(args, table); err != nil {
			return err
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			resp, err := a.BulkLoadStatus(ctx, table)
			if err != nil && (resp == nil || len(resp.PartitionsStatus) == 0) {
				return err
			}
			if part >= len(resp.PartitionsStatus) {
				return cli.Usagef("--partition_index=%d: the table has %d partitions", part, len(resp.PartitionsStatus))
			}
			return errors.Join(c.Print(bulkLoadReport(resp, part, detailed)), err)
		})
	})
	tableFlag(s, cmd, &table)
	cmd.Flags().IntVarP(&part, "partition_index", "i", -1, "only this partition")
	cmd.Flags().BoolVarP(&detailed, "detailed", "d", false, "show each partition, or each member of the one that -i names")
	return cli.Note(cmd, cli.NoteWatch)
}

func bulkLoadReport(resp *proto.QueryBulkLoadResponse, part int, detailed bool) *report.Doc {
	var d report.Doc
	progress := func(i int) int { // over all members that the partition should have
		sum := 0
		for _, s := range resp.HPBulkLoadStates[i] {
			if s.DownloadProgress != nil {
				sum += int(*s.DownloadProgress)
			}
		}
		return sum / max(int(resp.MaxReplicaCount), 1)
	}
	yes := func(b *bool) bool { return b != nil && *b }
	switch {
	case detailed && part >= 0 && part < len(resp.HPBulkLoadStates):
		t := d.Table("members", "node", "download_progress", "ingestion_status", "is_paused", "is_cleaned_up")
		states := resp.HPBulkLoadStates[part]
		for _, node := range slices.SortedFunc(maps.Keys(states), func(a, b proto.HostPort) int { return strings.Compare(a.String(), b.String()) }) {
			st := states[node]
			percent, ingested := 0, proto.IngestionInvalid
			if st.DownloadProgress != nil {
				percent = int(*st.DownloadProgress)
			}
			if st.IngestStatus != nil {
				ingested = *st.IngestStatus
			}
			t.Row(node.String(), percent, report.StateOf(ingested), yes(st.IsPaused), yes(st.IsCleanedUp))
		}
	case detailed:
		t := d.Table("partitions", "pidx", "partition_status", "download_progress")
		for i, st := range resp.PartitionsStatus {
			t.Row(i, report.StateOf(st), progress(i))
		}
	}
	f := d.Fields("summary").Set("is_bulk_loading", yes(resp.IsBulkLoading)).Set("app_bulk_load_status", report.StateOf(resp.AppStatus))
	if part >= 0 {
		f.Set("partition_bulk_load_status", report.StateOf(resp.PartitionsStatus[part]))
	}
	return &d
}

func controlBulkLoadCommand(s *cli.Shell, name, short, done string, t proto.BulkLoadControlType) *cobra.Command {
	var table string
	cmd := s.Command(cli.GroupWhole, name+" [table]", short, func(c *cli.Call, args []string) (err error) {
		if table, err = loadedTable(args, table); err != nil {
			return err
		}
		return controlBulkLoad(c, table, done, t)
	})
	tableFlag(s, cmd, &table)
	return cmd
}

func controlBulkLoad(c *cli.Call, table, done string, t proto.BulkLoadControlType) error {
	return c.Ask(func(ctx context.Context, a admin.Admin) error {
		if err := a.ControlBulkLoad(ctx, table, t); err != nil {
			return err
		}
		return c.Done("bulk load of table %s %s", table, done)
	})
}

func cancelBulkLoadCommand(s *cli.Shell) *cobra.Command {
	var table string
	var forced bool
	cmd := s.Command(cli.GroupWhole, "cancel_bulk_load [table]", "cancel a bulk load before any record is loaded", func(c *cli.Call, args []string) (err error) {
		if table, err = loadedTable(args, table); err != nil {
			return err
		}
		t := proto.BulkLoadControlCancel
		if forced {
			t = proto.BulkLoadControlForceCancel
		}
		return controlBulkLoad(c, table, "canceled", t)
	})
	tableFlag(s, cmd, &table)
	cmd.Flags().BoolVarP(&forced, "forced", "f", false, "cancel even if some records are already loaded; they stay")
	return cmd
}

func clearBulkLoadCommand(s *cli.Shell) *cobra.Command {
	var table string
	cmd := s.Command(cli.GroupWhole, "clear_bulk_load [table]", "clear the result of a table's last bulk load", func(c *cli.Call, args []string) (err error) {
		if table, err = loadedTable(args, table); err != nil {
			return err
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			hint, err := a.ClearBulkLoad(ctx, table)
			if err != nil {
				return err
			}
			return c.Done("%s", hint)
		})
	})
	tableFlag(s, cmd, &table)
	return cmd
}
