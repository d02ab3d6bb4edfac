package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	format "pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/netcore/holdpoint"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// forgetAfter is how long a backup continues without a repeated order. Meta servers repeat orders
// every few seconds, and electing a leader takes much less than this.
const forgetAfter = 2 * time.Minute

// ErrNotPrimary means that another server has to make the backup.
var ErrNotPrimary = errors.New("this server is not the primary of the partition")

type sendKey struct {
	gpid proto.GPID
	id   int64
}

// partitionBackup is a running or recently finished backup of a partition.
type partitionBackup struct {
	server *Server
	key    sendKey
	order  proto.BackupOrder // the first
	end    context.CancelFunc
	forget *time.Timer
	state  proto.BackupState // guarded by Server.mu; bytes are counted in done
	done   atomic.Int64
	unsent atomic.Int64 // files

	cut     atomic.Int64  // 0 until the meta leader names it
	cutMade chan struct{} // closed then
	exited  chan struct{} // closed when the goroutine has ended

	// Only its goroutine uses these. The checkpoint is kept across attempts, so uploaded files stay
	// valid.
	local local
	part  *format.Partition // nil until the checkpoint is verified
	// earlier is the upload of an earlier cut. Files with a checksum have been read back.
	earlier *format.Partition
}

// continues reports whether an order is for this backup, and not for another cut.
func (b *partitionBackup) continues(o *proto.BackupOrder) bool {
	cut := b.cut.Load()
	return b.order.Consistent == o.Consistent && (cut == 0 || cut == o.Cut)
}

// Order carries out a meta server's order and returns the progress. It does not block.
func (s *Server) Order(o *proto.BackupOrder) proto.BackupState {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := sendKey{o.GPID, o.BackupID}
	b := s.sends[key]
	answer := proto.BackupState{GPID: o.GPID, BackupID: o.BackupID, Step: proto.BackupWaiting, Cut: o.Cut}
	switch {
	case b != nil && b.state.Step >= proto.BackupDone && !o.Cancel && b.continues(o):
	case o.Cancel:
		s.drop(key)
		answer.Step, answer.Err, answer.Reason = proto.BackupFailed, proto.ErrInvalidState, "canceled"
		return answer
	case o.Pause:
		s.drop(key) // the uploaded files are found again on resume
		answer.Reason = "paused"
		return answer
	case s.closed:
		answer.Reason = "the server is stopping"
		return answer
	case (b == nil || !b.continues(o)) && o.Cut != 0:
		answer.CutLost, answer.Reason = true, errCutLost.Error()
		return answer
	case b == nil || !b.continues(o):
		b = s.begin(key, o, answer)
	case o.Cut != 0 && b.cut.CompareAndSwap(0, o.Cut):
		close(b.cutMade)
	}
	b.forget.Reset(forgetAfter)
	return b.answer()
}

// begin starts the goroutine of a backup, which waits for that of an earlier order: both write to
// the same folder. Server.mu is held.
func (s *Server) begin(key sendKey, o *proto.BackupOrder, state proto.BackupState) *partitionBackup {
	previous := cmp.Or(s.sends[key], s.last[key])
	s.drop(key)
	b := &partitionBackup{server: s, key: key, order: *o, state: state, cutMade: make(chan struct{}), exited: make(chan struct{})}
	ctx, end := context.WithCancel(s.life)
	b.end = end
	b.forget = time.AfterFunc(forgetAfter, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.sends[key] == b {
			s.drop(key)
		}
	})
	s.sends[key], s.last[key] = b, b
	s.work.Go(func() {
		if previous != nil {
			<-previous.exited
			b.earlier = cmp.Or(previous.part, previous.earlier)
		}
		b.run(ctx)
		close(b.exited)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.last[key] == b {
			delete(s.last, key)
		}
	})
	return b
}

// drop ends a backup and forgets it. Server.mu is held.
func (s *Server) drop(key sendKey) {
	if b := s.sends[key]; b != nil {
		b.end()
		b.forget.Stop()
		delete(s.sends, key)
	}
}

// answer is the present state. Server.mu is held.
func (b *partitionBackup) answer() proto.BackupState {
	state := b.state
	state.Cut = b.cut.Load()
	state.Done = min(b.done.Load(), state.Total)
	if state.Step == proto.BackupUploading && b.unsent.Load() == 0 {
		state.Step = proto.BackupVerifying
	}
	return state
}

// setStep changes the state, and reports a final state to the meta servers.
func (b *partitionBackup) setStep(step proto.BackupStep, change func(*proto.BackupState)) proto.BackupState {
	b.server.mu.Lock()
	b.state.Step, b.state.Err, b.state.Reason, b.state.Prepared = step, proto.ErrOK, "", false
	if change != nil {
		change(&b.state)
	}
	state := b.answer()
	b.server.mu.Unlock()
	if step >= proto.BackupDone || state.CutLost {
		b.server.o.TellBackup(state)
	}
	return state
}

// run makes the backup.
func (b *partitionBackup) run(ctx context.Context) {
	defer b.end()
	defer b.dropLocal()
	logger := b.server.o.Logger.With(zap.Stringer("gpid", b.order.GPID), zap.Int64("backup", b.order.BackupID))
	Retry(ctx, func() bool {
		err := b.attempt(ctx)
		switch {
		case ctx.Err() != nil:
			return true // the order has expired, or the server is stopping
		case err == nil:
			logger.Info("partition backed up", zap.Int64("bytes", b.done.Load()))
			return true
		case errors.Is(err, errPermanent), objstore.IsRefusal(err):
			logger.Warn("backup of a partition failed", zap.Error(err))
			b.setStep(proto.BackupFailed, func(s *proto.BackupState) { s.Err, s.Reason = CodeOf(err), err.Error() })
			return true
		case errors.Is(err, errCutLost):
			logger.Warn("backup of a partition needs a new cut", zap.Error(err))
			b.setStep(proto.BackupWaiting, func(s *proto.BackupState) { s.CutLost, s.Reason = true, err.Error() })
			return true
		}
		if !errors.Is(err, ErrNotPrimary) {
			logger.Warn("backup of a partition failed; will retry", zap.Error(err))
		}
		b.setStep(proto.BackupWaiting, func(s *proto.BackupState) { s.Err, s.Reason = CodeOf(err), err.Error() })
		return false
	})
}

// errPermanent is wrapped by permanent errors.
var errPermanent = errors.New("backup is not possible")

// attempt does the remaining work.
func (b *partitionBackup) attempt(ctx context.Context) error {
	store, err := b.server.destination(&b.order)
	if err != nil {
		return err
	}
	table := format.Table{Place: format.Place{Root: b.order.Root, ID: b.order.BackupID}, Name: b.order.AppName, ID: b.order.GPID.App}
	if b.order.Consistent {
		return b.sendCut(ctx, store, table)
	}
	return b.sendAlone(ctx, store, table)
}

// sendCut uploads the partition as of a cut of its table.
func (b *partitionBackup) sendCut(ctx context.Context, store objstore.Store, table format.Table) error {
	if b.cut.Load() == 0 {
		if err := b.checkDestination(ctx, store, table); err != nil {
			return err
		}
	}
	if b.part == nil {
		if err := b.reachCut(ctx); err != nil {
			return err
		}
	}
	leave, err := Acquire(ctx, b.server.sending)
	if err != nil {
		return err
	}
	defer leave()
	if !b.hasLocal() {
		return errCutLost
	}
	if b.part == nil {
		if err := b.describe(ctx, table); err != nil {
			return lostCut(err)
		}
	}
	if holdpoint.BackupUpload.Held() {
		return errors.New("held by a test")
	}
	return b.upload(ctx, store, (*format.Partition).Describe)
}

// sendAlone uploads the partition at a moment of its own, as before
// clusterversion.ConsistentBackups.
func (b *partitionBackup) sendAlone(ctx context.Context, store objstore.Store, table format.Table) error {
	switch p, err := format.Open(ctx, store, table, b.order.GPID.Part); {
	case err == nil: // by an earlier primary, or before a restart
		b.finished(p)
		return nil
	case !absent(err):
		return err
	}
	if err := b.checkDestination(ctx, store, table); err != nil {
		return err
	}
	leave, err := Acquire(ctx, b.server.sending)
	if err != nil {
		return err
	}
	defer leave()
	if b.part == nil || !b.hasLocal() {
		b.part = nil
		if err := b.create(ctx); err != nil {
			return err
		}
		if err := b.describe(ctx, table); err != nil {
			return err
		}
	}
	return b.upload(ctx, store, (*format.Partition).Finish)
}

// checkDestination verifies that this server sees the folder that its meta leader has begun, and
// not an empty mount point or a backup of another cluster.
func (b *partitionBackup) checkDestination(ctx context.Context, store objstore.Store, t format.Table) error {
	cluster := b.server.o.Cluster()
	if cluster.IsZero() {
		return nil
	}
	id, err := format.ReadIdentity(ctx, store, t)
	if err == nil && id.Cluster.IsZero() { // or an earlier release has begun the backup
		_, err = format.ReadTable(ctx, store, t)
	}
	switch err = OrUnmounted(ctx, store, b.order.Provider, t.Dir(), err); {
	case id.Cluster.Conflicts(cluster):
		return fmt.Errorf("%w: %s belongs to cluster %v", errPermanent, t.Dir(), id.Cluster)
	case absent(err), errors.Is(err, ErrUnmounted):
		return fmt.Errorf("%w: %w", errPermanent, err)
	}
	return err
}

func (b *partitionBackup) finished(p *format.Partition) {
	b.done.Store(p.Total)
	b.setStep(proto.BackupDone, func(s *proto.BackupState) { s.Total, s.Decree, s.Folder = p.Total, p.Decree, p.Folder })
}

// destination is the provider that an order names.
func (s *Server) destination(o *proto.BackupOrder) (objstore.Store, error) {
	if s.o.Disabled {
		return nil, errors.Join(errPermanent, errDisabled)
	}
	store, err := s.o.Provider(o.Provider)
	if err != nil {
		err = errors.Join(errPermanent, errProvider, err)
	}
	return store, err
}

var (
	errDisabled = errors.New("backups are disabled in the configuration of this server")
	errProvider = errors.New("the provider cannot be used")
)

// absent reports whether an error means a missing or damaged file, as opposed to an unreachable
// provider.
func absent(err error) bool {
	return errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrCorrupt)
}

// CodeOf returns the error code for an error.
func CodeOf(err error) proto.ErrCode {
	switch {
	case errors.Is(err, errDisabled):
		return proto.ErrOperationDisabled
	case errors.Is(err, errProvider), errors.Is(err, errUnfinalized), objstore.IsRefusal(err):
		return proto.ErrInvalidParameters
	case errors.Is(err, ErrNotPrimary):
		return proto.ErrInvalidState
	case errors.Is(err, objstore.ErrFull), datadir.NoSpace(err):
		return proto.ErrDiskInsufficient
	case errors.Is(err, objstore.ErrNotFound), errors.Is(err, ErrUnmounted):
		return proto.ErrObjectNotFound
	case errors.Is(err, objstore.ErrCorrupt):
		return proto.ErrCorruption
	case errors.Is(err, context.DeadlineExceeded):
		return proto.ErrTimeout
	}
	return proto.ErrFileOperationFailed
}

// dropLocal removes the local checkpoint and releases its log.
func (b *partitionBackup) dropLocal() {
	if b.local.dir == "" {
		return
	}
	b.server.o.OnLoop(b.key.gpid, func(c *Checkpoints) { c.forget(b.key) })
	if err := os.RemoveAll(b.local.dir); err != nil {
		b.server.o.Logger.Warn("cannot remove the checkpoint of a backup", zap.String("dir", b.local.dir), zap.Error(err))
	}
	b.local = local{}
}
