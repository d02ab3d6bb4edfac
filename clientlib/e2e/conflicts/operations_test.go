package conflicts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"pegasus/clientlib/admin"
	"pegasus/metasvc/state/conflict"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// loadedKeys is the number of records in a bulk load.
const loadedKeys = 16

// hold starts the first operation and keeps it from finishing. The returned function lets it
// finish, and checks its result; ended says that the second operation has ended it.
func (p *pair) hold(op conflict.Operation) (finish func(ended bool)) {
	switch op {
	case conflict.Backup:
		return p.holdBackup()
	case conflict.Archive:
		return p.holdArchive()
	case conflict.Restore:
		return p.holdRestore()
	case conflict.Split:
		return p.holdSplit()
	case conflict.Merge, conflict.LayoutChange:
		return p.holdReplacement(op)
	case conflict.BulkLoad:
		return p.holdLoad()
	case conflict.Duplication:
		p.run("add_dup %s first -a %[1]s_first -r 1 --wait", p.name())
		return func(ended bool) {
			if !ended {
				p.targets = append(p.targets, p.original+"_first")
			}
		}
	}
	c, check := p.start(op)
	c.succeeds(p.T)
	check()
	return func(bool) {}
}

// start starts an operation whose command ends when the operation has finished, or for an archive
// and a duplication when it has begun. check is called after a success.
func (p *pair) start(op conflict.Operation) (c *command, check func()) {
	name, before := p.name(), p.writer.done.Load()
	switch op {
	case conflict.Backup:
		return p.shell("backup %s local --wait", name), func() { p.checkBackup(p.lastBackup(name), name, p.writer.since(before)) }
	case conflict.Archive:
		return p.shell("-t %s set_app_envs backup.archive local", name), func() {
			p.backUp()
			p.checkMoment(p.moment())
		}
	case conflict.Restore:
		return p.shell("restore -a %s -t %d -n %s_second --wait", p.source, p.sourceBackup, p.original), func() {
			p.checkCopy(p.original+"_second", p.sourceSpan)
		}
	case conflict.Split:
		return p.shell("split %s --yes --wait", name), func() {}
	case conflict.Merge, conflict.LayoutChange:
		return p.shell("%s", replaceLine(op, name)), func() { p.checkReplaced(op) }
	case conflict.Duplication:
		return p.shell("add_dup %s second -a %s_second -r 1", name, p.original), func() { p.targets = append(p.targets, p.original+"_second") }
	case conflict.BulkLoad:
		return p.shell("%s --load", p.bulkFilesLine()), func() { p.loaded = loadedKeys }
	case conflict.Rename:
		return p.shell("rename %s %[1]s_r", name), func() { p.rename(name + "_r") }
	}
	return p.shell("drop %s --yes", name), func() { p.dropped = true }
}

func replaceLine(op conflict.Operation, table string) string {
	if op == conflict.Merge {
		return "merge " + table + " --to 1 --yes"
	}
	return "set_layout " + table + " slots -p 2 --yes"
}

// pauseJob starts a job and pauses it. A job that has ended before the pause is started again.
func (p *pair) pauseJob(kind string, start func()) (finish func(ended bool)) {
	var job admin.Job
	testenv.Succeeds(p.T, "the job to be paused", func() (err error) {
		start()
		jobs := p.jobs(kind)
		job, err = p.admin.ControlJob(p.Context(), jobs[0].ID, "pause")
		return err
	})
	return func(ended bool) {
		p.run("resume_job %d", job.ID)
		testenv.Eventually(p.T, "the job to end", func() bool {
			var err error
			job, err = p.admin.Job(p.Context(), job.ID)
			return err == nil && job.IsEnded()
		})
		if (job.Status == "done") == ended {
			p.Fatalf("the job is %s: %s", job.Status, job.Reason)
		}
	}
}

// jobs returns the table's jobs of a kind, newest first.
func (p *pair) jobs(kind string) []admin.Job {
	jobs, err := p.admin.Jobs(p.Context())
	testenv.Must(p.T, err)
	return slices.DeleteFunc(jobs, func(j admin.Job) bool { return j.Kind != kind || j.Table != p.name() })
}

func (p *pair) holdBackup() func(bool) {
	name, before := p.name(), p.writer.done.Load()
	var backup proto.BackupView
	resume := p.pauseJob("backup", func() {
		var err error
		_, backup, err = p.admin.Backup(p.Context(), "local", []string{name}, admin.BackupOptions{})
		testenv.Must(p.T, err)
	})
	return func(ended bool) {
		resume(ended)
		if !ended {
			p.checkBackup(backup.ID, name, p.writer.since(before))
		}
	}
}

// holdArchive checks a moment before the second operation, and one after it.
func (p *pair) holdArchive() func(bool) {
	p.run("-t %s set_app_envs backup.archive local", p.name())
	p.backUp()
	early := p.moment()
	return func(ended bool) {
		p.checkMoment(early)
		if !ended {
			p.checkMoment(p.moment())
		}
	}
}

// holdRestore replaces the table by its backup.
func (p *pair) holdRestore() func(bool) {
	p.writer.stop()
	p.backUpSource()
	resume := p.pauseJob("restore", func() {
		p.run("drop %s --yes", p.name())
		p.run("restore -a %s -t %d", p.source, p.sourceBackup)
	})
	p.id = p.info().AppID
	p.writer.start(p.T, p.port)
	return resume
}

// holdSplit pauses the split of one partition, and deletes keys after the others are split.
func (p *pair) holdSplit() func(bool) {
	testenv.Succeeds(p.T, "the split to be paused", func() error {
		count := p.info().PartitionCount
		return errors.Join(p.admin.Split(p.Context(), p.name(), 2*count), p.admin.ControlSplit(p.Context(), p.name(), proto.SplitControlPause, count-1, 0))
	})
	testenv.Eventually(p.T, "the other partitions to be split", func() bool {
		_, parents, err := p.admin.SplitStatus(p.Context(), p.name())
		return err == nil && len(parents) == 1
	})
	p.writer.advance(p.T)
	return func(bool) {
		p.run("restart_split %s", p.name())
		testenv.Eventually(p.T, "the split to end", func() bool {
			_, _, err := p.admin.SplitStatus(p.Context(), p.name())
			return errors.Is(err, proto.ErrInvalidState)
		})
	}
}

func (p *pair) holdReplacement(op conflict.Operation) func(bool) {
	proxy, reached, release := holdBlock(p.T, p.here.Cluster.Metas()[0])
	c := p.shell("-c %s %s", proxy, replaceLine(op, p.name()))
	testenv.Eventually(p.T, "the copy to catch up", func() bool {
		if out, ended, err := c.status(); ended {
			p.Fatalf("the command has ended with %v:\n%s", err, out)
		}
		return reached()
	})
	return func(ended bool) {
		release()
		if out, _, err := c.await(p.T, ""); (err != nil) != ended {
			p.Fatalf("the command has ended with %v:\n%s", err, out)
		}
		if !ended {
			p.checkReplaced(op)
		}
		if _, found := p.table(proto.CopyName(p.original)); found {
			p.Error("the unfinished copy is left")
		}
	}
}

func (p *pair) checkReplaced(op conflict.Operation) {
	info := p.info()
	if info.AppID == p.id || op == conflict.Merge && info.PartitionCount != 1 || op == conflict.LayoutChange && info.RedisLayout() != proto.LayoutSlots {
		p.Errorf("after the %v the table is %+v", op, info)
	}
}

func (p *pair) bulkFilesLine() string {
	text := "hash_key,value\n"
	for i := range loadedKeys {
		text += fmt.Sprintf("load:%d,v\n", i)
	}
	file := filepath.Join(p.TempDir(), "load.csv")
	testenv.Must(p.T, os.WriteFile(file, []byte(text), 0o600))
	return fmt.Sprintf("-t %s bulk_files %s -p local -r %s -c onebox --memory 16MiB --max_write 1MiB --config %s",
		p.name(), file, filepath.Base(filepath.Dir(file)), p.here.Cluster.Named("replica1").Config())
}

func (p *pair) holdLoad() func(bool) {
	line := p.bulkFilesLine()
	p.run("%s", line)
	words := strings.Fields(line)
	resume := p.pauseJob("bulk_load", func() {
		p.run("start_bulk_load %s -p local -r %s -c onebox", p.name(), words[slices.Index(words, "-r")+1])
	})
	return func(ended bool) {
		resume(ended)
		p.loaded = loadedKeys
	}
}

// backUp takes a backup. An archived table may be busy with an automatic one.
func (p *pair) backUp() (id int64) {
	testenv.Succeeds(p.T, "a backup", func() error {
		out, _, err := p.shell("backup %s local --wait", p.name()).await(p.T, "")
		if err != nil && !strings.Contains(out, "already being backed up") {
			p.Fatalf("%v:\n%s", err, out)
		}
		return err
	})
	testenv.Eventually(p.T, "all backups to end", func() bool {
		return !slices.ContainsFunc(p.jobs("backup"), func(j admin.Job) bool { return !j.IsEnded() })
	})
	return p.lastBackup(p.name())
}

// backUpSource takes the backup that restores read.
func (p *pair) backUpSource() {
	before := p.writer.done.Load()
	p.source, p.sourceBackup = p.name(), p.backUp()
	p.sourceSpan = p.writer.since(before)
}

func (p *pair) lastBackup(table string) int64 {
	backups, err := p.admin.Backups(p.Context())
	testenv.Must(p.T, err)
	at := slices.IndexFunc(backups, func(b proto.BackupView) bool { return b.Status == "complete" && slices.Contains(b.Tables, table) })
	if at < 0 {
		p.Fatalf("table %s has no complete backup", table)
	}
	return backups[at].ID
}

func (p *pair) checkBackup(id int64, table string, want span) {
	name := p.freshName()
	p.run("restore -a %s -t %d -n %s --wait", table, id, name)
	p.checkCopy(name, want)
}

// moment is a time at which a table had a name and one of some states.
type moment struct {
	at    time.Time
	table string
	span  span
}

func (p *pair) moment() moment {
	p.writer.advance(p.T)
	before := p.writer.done.Load()
	m := moment{time.Now(), p.name(), p.writer.since(before)}
	p.writer.advance(p.T)
	return m
}

func (p *pair) checkMoment(m moment) {
	name := p.freshName()
	testenv.Converges(p.T, "the archive to reach the moment", func() error {
		out, _, err := p.shell("restore -a %s --time %s -n %s --wait", m.table, m.at.Format(time.RFC3339Nano), name).await(p.T, "")
		if err != nil {
			return errors.New(out)
		}
		return nil
	})
	p.checkCopy(name, m.span)
}
