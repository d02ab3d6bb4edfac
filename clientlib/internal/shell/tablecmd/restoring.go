package tablecmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"pegasus/clientlib/admin"
)

// awaitRestore waits while the original is being restored, because it cannot be read until then.
func (r *replacement) awaitRestore() error {
	if r.info.Envs["restore.backup_id"] == "" {
		return nil
	}
	defer r.progress.Erase()
	for {
		var jobs []admin.Job
		_ = r.Ask(func(ctx context.Context, a admin.Admin) (err error) { // the meta servers delay the exchange anyway
			jobs, err = a.Jobs(ctx)
			return err
		})
		at := slices.IndexFunc(jobs, func(j admin.Job) bool { return j.Kind == "restore" && j.Table == r.table && !j.IsEnded() })
		if at < 0 {
			return nil
		}
		r.progress.Update(time.Now(), "waiting for the restore of the table", fmt.Sprintf("`job %d` shows it, `cancel_job %[1]d` ends it", jobs[at].ID))
		if !pause(r.Ctx, waitPause) {
			return r.Ctx.Err()
		}
	}
}
