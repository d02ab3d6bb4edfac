package scrub

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

const (
	// rangesShown bounds the key ranges in the description of a damaged replica.
	rangesShown = 3
	// saveEvery is how often a pass saves its position.
	saveEvery = time.Second
)

// Replica is a store that a Scrubber tracks.
type Replica struct {
	s      *Scrubber
	gpid   proto.GPID
	dir    string
	store  engine.Scrubbable
	ctx    context.Context // ends with Untrack
	cancel context.CancelFunc

	loading sync.Once
	saving  sync.Mutex

	// Guarded by Scrubber.mu.
	progress      Progress
	loaded, saved bool
	undated       bool // the replica was first seen before the cluster time was confirmed
	primary       bool
	damage        *proto.ReplicaDamage
	mismatch      string
	task          *task
}

// Untrack ends all work on the replica. It does nothing on nil.
func (r *Replica) Untrack() {
	if r == nil {
		return
	}
	r.cancel()
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	if r.s.replicas[r.gpid] == r {
		delete(r.s.replicas, r.gpid)
	}
	if r.damage != nil {
		r.s.ReportSoon()
	}
}

// Context ends when the replica is no longer tracked.
func (r *Replica) Context() context.Context { return r.ctx }

// SetPrimary says whether the replica speaks for its partition. It does nothing on nil.
func (r *Replica) SetPrimary(primary bool) {
	if r != nil {
		r.s.mu.Lock()
		defer r.s.mu.Unlock()
		r.primary = primary
	}
}

// Damage returns an error that matches engine.ErrCorruption if the replica is known to be damaged.
func (r *Replica) Damage() error {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	if r.damage == nil {
		return nil
	}
	return fmt.Errorf("%w: %s", engine.ErrCorruption, r.damage.Reason)
}

// MarkDamaged records that a read has found corruption, and starts locating it. The mark stays even
// if the files turn out intact: then the fault is in memory, which a rebuild repairs as well.
func (r *Replica) MarkDamaged(cause error) { r.markDamaged(reasonOf(cause), false) }

func (r *Replica) markDamaged(reason string, clearIfIntact bool) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	if r.damage != nil {
		return
	}
	r.damage = &proto.ReplicaDamage{GPID: r.gpid, Reason: reason}
	r.s.ReportSoon()
	r.s.spawn(func() {
		r.s.o.Logger.Error("replica is corrupt", zap.Stringer("gpid", r.gpid), zap.String("reason", reason))
		r.update(func(p *Progress) { p.Damaged = true })
		// On an error the keys stay unknown until the next verification.
		_ = r.s.urgently(r.ctx, func() error { return r.verify(r.ctx, engine.ScrubOptions{Direct: true}, clearIfIntact) })
	})
}

func reasonOf(err error) string {
	return strings.Replace(err.Error(), engine.ErrCorruption.Error()+": ", "", 1)
}

// Verify reads all files as a copy of them would, and returns Damage or the error that kept it from
// reading them. It blocks.
func (r *Replica) Verify() error {
	if err := r.Damage(); err != nil {
		return err
	}
	if err := r.verify(r.ctx, engine.ScrubOptions{}, false); err != nil {
		return err
	}
	return r.Damage()
}

// verify reads all files and records the damage that it finds, which is not an error.
func (r *Replica) verify(ctx context.Context, o engine.ScrubOptions, clearIfIntact bool) error {
	r.s.mu.Lock()
	known := r.damage
	r.s.mu.Unlock()
	found, err := r.findDamage(ctx, o)
	if err != nil {
		return err
	}
	r.s.mu.Lock()
	cleared := found == nil && clearIfIntact && known != nil && r.damage == known
	if found != nil || cleared {
		r.damage = found
	}
	r.s.mu.Unlock()
	switch {
	case cleared:
		r.s.o.Logger.Info("the files of a damaged replica are intact again", zap.Stringer("gpid", r.gpid))
		err = r.store.SuspendCompactions(false)
	case found == nil:
		return nil
	case known == nil:
		r.s.o.Logger.Error("replica is corrupt", zap.Stringer("gpid", r.gpid), zap.String("reason", found.Reason))
	}
	r.s.ReportSoon()
	r.update(func(p *Progress) { p.Damaged = r.damage != nil })
	return err
}

func (r *Replica) findDamage(ctx context.Context, o engine.ScrubOptions) (*proto.ReplicaDamage, error) {
	files, err := r.store.TableFiles()
	if err != nil {
		return nil, err
	}
	var reasons, ranges []string
	more := 0
	for _, f := range files {
		switch err := r.store.VerifyFile(ctx, f, o); {
		case err == nil:
		case !errors.Is(err, engine.ErrCorruption):
			return nil, err
		default:
			reasons = append(reasons, fileReason(f, err))
			if f.Keys != nil && len(ranges) < rangesShown {
				ranges = append(ranges, r.store.UnreadableKeys(f).String())
			} else if f.Keys != nil {
				more++
			}
		}
	}
	if err := r.store.VerifyManifest(); errors.Is(err, engine.ErrCorruption) {
		reasons = append(reasons, "manifest: "+reasonOf(err))
	} else if err != nil {
		return nil, err
	}
	if len(reasons) == 0 {
		return nil, nil
	}
	d := &proto.ReplicaDamage{GPID: r.gpid, Reason: reasons[0]}
	if len(ranges) > 0 {
		d.Keys = "unreadable keys " + strings.Join(ranges, ", and ")
	}
	if more > 0 {
		d.Keys += fmt.Sprintf(", and in %d more files", more)
	}
	return d, nil
}

func fileReason(f engine.TableFile, err error) string { return "file " + f.Name + ": " + reasonOf(err) }

// scrub starts or continues a pass if one is due.
func (r *Replica) scrub() error {
	r.load()
	r.s.mu.Lock()
	p, unsaved := r.progress, !r.saved && !r.undated
	r.s.mu.Unlock()
	now := r.s.o.Clock.Now()
	if !p.Due(now, r.s.o.Period) {
		if unsaved { // or a server that restarts often would never scrub
			r.update(func(*Progress) {})
		}
		return nil
	}
	if p.Started.IsZero() || inFuture(p.Started, now, r.s.o.Period) {
		p.Started, p.Next = now, 0
	}
	files, err := r.store.TableFiles()
	if err != nil {
		return err
	}
	savedAt := time.Now()
	position := func(to *Progress) { to.Started, to.Next = p.Started, p.Next }
	for _, f := range p.Remaining(files) {
		err := r.s.inBackground(r.ctx, func() error {
			return r.store.VerifyFile(r.ctx, f, engine.ScrubOptions{BytesPerSecond: r.s.o.Rate, Direct: true})
		})
		if errors.Is(err, engine.ErrCorruption) {
			r.markDamaged(fileReason(f, err), false)
		} else if err != nil {
			r.update(position)
			return err
		}
		p.Next = f.Number + 1
		if time.Since(savedAt) >= saveEvery {
			r.update(position)
			savedAt = time.Now()
		}
	}
	if err := r.store.VerifyManifest(); errors.Is(err, engine.ErrCorruption) {
		r.markDamaged("manifest: "+reasonOf(err), false)
	} else if err != nil {
		return err
	}
	r.update(func(to *Progress) { to.Verified, to.Started, to.Next = p.Started, time.Time{}, 0 })
	r.s.ReportSoon()
	return nil
}

// load reads the saved state once, and dates a new state once the time is confirmed. It blocks.
func (r *Replica) load() {
	at := r.s.o.Clock.Read()
	now := time.UnixMicro(at.Micros)
	r.loading.Do(func() {
		p, found := loadProgress(r.dir, now)
		if p.Mismatch {
			p.Compared = time.Time{} // the keys are not saved, since they may have to be encrypted
		}
		r.s.mu.Lock()
		r.progress, r.loaded, r.saved, r.undated = p, true, found, !found && !at.Confirmed
		r.s.mu.Unlock()
		if p.Damaged { // a copy of another member may have replaced the store since
			r.markDamaged("corruption was found before the store was opened", true)
		}
	})
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	if r.undated && !r.saved && at.Confirmed {
		r.progress.Verified, r.progress.Compared, r.undated = now, now, false
	}
}

// update changes the state under Scrubber.mu, and saves it. It blocks.
func (r *Replica) update(change func(*Progress)) {
	r.load()
	r.saving.Lock()
	defer r.saving.Unlock()
	r.s.mu.Lock()
	change(&r.progress)
	p, tracked := r.progress, r.s.replicas[r.gpid] == r
	r.saved = true
	r.s.mu.Unlock()
	if !tracked {
		return // the directory may be another replica's by now
	}
	if err := p.save(r.dir); err != nil {
		r.s.o.Logger.Warn("cannot save the state of the scrub", zap.Stringer("gpid", r.gpid), zap.Error(err))
	}
}

// watchCompactions keeps the store from repeating a compaction of a corrupt file indefinitely.
func (r *Replica) watchCompactions() {
	if !r.store.CompactionFoundCorruption() {
		return
	}
	r.markDamaged("a compaction found a corrupt file", false)
	if err := r.store.SuspendCompactions(true); err != nil && !errors.Is(err, engine.ErrClosed) {
		r.s.o.Logger.Warn("cannot suspend the compactions of a corrupt replica", zap.Stringer("gpid", r.gpid), zap.Error(err))
	}
}
