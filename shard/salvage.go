package shard

import (
	"go.uber.org/zap"

	"pegasus/consensus/driver"
	"pegasus/shard/internal/recovery"
)

// salvage moves what the log holds of a failed replica into its directory, so that it does not keep
// its neighbours from writing. A member of a group is mostly moved aside and learns anew before
// that; for a group of one it is what keeps an operator's chance to repair the store and lose
// nothing.
func (sh *Shard) salvage(p *partition) {
	if p.life.Begin(driver.Salvage) {
		sh.relieving = true
		p.tasks.Do(p.life.Step())
	}
}

// saveLog writes the file.
func (tr *taskRunner) saveLog() {
	p := tr.p
	sh, reason := p.shard, ""
	tail, spoiled, err := sh.log.Tail(p.gpid)
	if spoiled {
		reason = p.life.Reason()
	}
	sh.background(func() message {
		err := recovery.SaveLog(p.dir, p.gpid, tail, err, reason)
		return onLoop(func() {
			if tail != nil {
				_ = tail.Close() // it was only read
			}
			if err != nil {
				sh.logger.Error("cannot save the log of a failed replica", zap.Stringer("gpid", p.gpid), zap.Error(err))
			} else {
				sh.logger.Info("saved the log of a failed replica", zap.Stringer("gpid", p.gpid), zap.String("dir", p.dir.Path))
			}
			relieves := p.life.Doing() == driver.Salvage
			if tr.did(err); relieves {
				sh.salvaged(p)
			}
		})
	})
}

// salvaged goes on with the next one, unless this one could not be saved.
func (sh *Shard) salvaged(p *partition) {
	if sh.relieving = false; !sh.log.Holds(p.gpid) {
		sh.log.Start(sh.turnStart())
		sh.lost.salvage()
	}
}
