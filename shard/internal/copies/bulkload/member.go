package bulkload

import (
	"context"
	"errors"
	"io/fs"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"pegasus/clientlib"
	"pegasus/engine"
	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/backup"
)

// member carries out the current order for one replica. A different order replaces it.
type member struct {
	server   *Server
	order    proto.LoadOrder
	end      context.CancelFunc
	ended    chan struct{} // closed when its goroutine has exited
	patience *time.Timer
	state    proto.LoadState // guarded by Server.mu; bytes are counted in done
	done     atomic.Int64
	trail    *loadHistory // shared with the members of earlier orders of its load

	found *validatedFiles // used only by its goroutine; nil until the files are validated
}

// answer is the present state. Server.mu is held.
func (m *member) answer() proto.LoadState {
	state := m.state
	state.Done, state.Clock = min(m.done.Load(), state.Total), m.server.o.Clock.Read().Micros
	return state
}

// setStep changes the state, and reports to the meta servers when a step has ended or is blocked.
func (m *member) setStep(step proto.LoadStep, err error) {
	s := m.server
	s.mu.Lock()
	m.state.Step, m.state.Err, m.state.Reason = step, proto.ErrOK, ""
	if err != nil {
		m.state.Err, m.state.Reason = codeOf(err), err.Error()
	}
	if f := m.found; f != nil {
		m.state.Total, m.state.Records, m.state.Foreign, m.state.Content = f.bytes, f.records, f.records-f.own, f.content
	}
	m.trail.files = 0
	if m.state.Ingests = m.found != nil && m.found.ingests; m.state.Ingests {
		m.trail.files = len(m.found.sources)
	}
	state, current := m.answer(), s.members[m.order.GPID] == m
	s.mu.Unlock()
	if current && step != proto.LoadFetching && step != proto.LoadWriting {
		s.o.Tell(state)
	}
}

// run carries out the order until it is done or replaced.
func (m *member) run(ctx context.Context) {
	logger := m.server.o.Logger.With(zap.Stringer("gpid", m.order.GPID), zap.Int64("load", m.order.Load))
	backup.Retry(ctx, func() bool {
		step, err := m.attempt(ctx)
		switch {
		case ctx.Err() != nil:
			return true
		case err == nil:
			m.setStep(step, nil)
			return true
		case isPermanent(err), objstore.IsRefusal(err) && !m.isWriting(): // or the table would stay partly loaded
			logger.Warn("bulk load of a partition failed", zap.Error(err))
			m.setStep(proto.LoadFailed, err)
			return true
		}
		logger.Warn("bulk load of a partition is held up; will retry", zap.Error(err))
		m.setStep(proto.LoadWaiting, err)
		return false
	})
}

// attempt does the remaining work and returns the resulting step.
func (m *member) attempt(ctx context.Context) (proto.LoadStep, error) {
	switch m.order.Task {
	case proto.LoadHold:
		return proto.LoadHeld, nil
	case proto.LoadForget:
		m.found = nil
		if err := m.release(ctx); err != nil {
			return 0, err
		}
		// No load starts before this one is gone, so a failed disk must not block it.
		if err := m.server.remove(m.order.GPID); err != nil {
			m.server.o.Logger.Warn("cannot remove the files of a bulk load", zap.Stringer("gpid", m.order.GPID), zap.Error(err))
		}
		return proto.LoadGone, nil
	}
	if m.found == nil {
		if err := m.fetch(ctx); err != nil {
			return 0, err
		}
		if !m.isWriting() {
			if err := m.checkRedisKeys(ctx); err != nil {
				m.found = nil
				return 0, err
			}
		}
	}
	if m.order.Task != proto.LoadWrite {
		return proto.LoadReady, nil
	}
	err := m.write(ctx)
	if errors.Is(err, engine.ErrCorruption) || errors.Is(err, fs.ErrNotExist) {
		// The files were intact when they arrived, so this disk has corrupted them.
		m.found = nil
		err = errors.Join(err, m.server.remove(m.order.GPID))
	}
	return proto.LoadDone, err
}

// isWriting reports whether the load may have written records, so that it is too late to refuse.
func (m *member) isWriting() bool {
	return m.order.Task == proto.LoadWrite || m.order.Since != 0 || m.order.Whole != 0
}

// damage is the error of a file that was downloaded correctly but is invalid, or of a Redis key
// that must not be loaded.
type damage struct {
	file string
	err  error
}

func (d *damage) Error() string { return d.file + ": " + d.err.Error() }
func (d *damage) Unwrap() error { return d.err }

var errProvider = errors.New("the provider cannot be used")

// isPermanent reports whether an error is permanent.
func isPermanent(err error) bool {
	var d *damage
	return errors.As(err, &d) || errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrCorrupt) || errors.Is(err, errProvider) ||
		errors.Is(err, errReplaced) || errors.Is(err, backup.ErrUnmounted)
}

// codeOf returns the error code that Apache Pegasus uses for an error.
func codeOf(err error) proto.ErrCode {
	var d *damage
	switch {
	case errors.As(err, &d):
		return proto.ErrIngestionFailed
	case errors.Is(err, objstore.ErrNotFound):
		return proto.ErrCorruption
	case errors.Is(err, errReplaced):
		return proto.ErrInconsistentState
	case errors.Is(err, errProvider):
		return proto.ErrInvalidParameters
	case errors.Is(err, clientlib.ErrTimeout):
		return proto.ErrTimeout
	}
	return backup.CodeOf(err)
}
