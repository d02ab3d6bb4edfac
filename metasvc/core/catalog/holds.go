package catalog

import (
	"iter"
	"slices"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Holds decides when dropped tables expire. Their stored times may be from a wrong clock, so every
// meta server also notes each drop on its monotonic clock, and the leader corrects stored times
// that disagree. Holds outlives a leadership.
type Holds struct {
	settle  time.Duration
	dropped map[int32]int64 // by table: the monotonic time of its drop
	expired map[int32]bool  // the tables that have expired while they were in dropped
}

// NewHolds returns holds that know of no drop; see core.Options.DeletionDelay.
func NewHolds(settle time.Duration) *Holds {
	return &Holds{settle, map[int32]int64{}, map[int32]bool{}}
}

// Witnessed reports whether a table has expired after a hold that this process has timed itself.
// Any other expiry may come from a rolled-back state that lacks the table's recall.
func (h *Holds) Witnessed(app int32) bool { return h.expired[app] }

const marginSeconds = int64(state.ClockMargin / time.Second)

// Committed follows a command that changed the tables apps.
func (h *Holds) Committed(now control.Now, cmd state.Body, apps []int32) {
	if c, ok := cmd.(*state.ReplaceApp); ok && slices.Contains(apps, c.Dropped()) {
		cmd, apps = &c.Drop, []int32{c.Dropped()}
	}
	for _, id := range apps {
		switch c := cmd.(type) {
		case *state.DropApp:
			// An older command is replayed from the journal, and its age cannot be told.
			if age := now.Unix - c.Now; max(age, -age) <= marginSeconds {
				h.dropped[id] = now.Mono - age*1e9
			}
		case *state.RecallApp:
			if c.Request.NewAppName != state.EvacuationName(id) {
				delete(h.dropped, id)
			}
		case *state.ExpireApps:
			if _, seen := h.dropped[id]; seen {
				h.expired[id] = true
			}
			delete(h.dropped, id)
		}
	}
}

// correction returns the seconds to add to the stored times of a dropped table; 0 if they are right
// or must stay for now. The time must be confirmed.
func (h *Holds) correction(now control.Now, a *state.App) int64 {
	id, stored := a.Info.AppID, a.Info.DropSecond
	settled := now.Settled(h.settle)
	if _, seen := h.dropped[id]; !seen {
		if !a.DropDoubtful && (!settled || !now.InFuture(stored*1000)) {
			return 0
		}
		h.dropped[id] = now.Mono // the hold begins again
	}
	// Earlier times shorten the hold if the present clocks are wrong, so they wait like a deletion.
	shift := now.Unix - (now.Mono-h.dropped[id])/1e9 - stored
	if shift > marginSeconds || shift < -marginSeconds && settled {
		return shift
	}
	return 0
}

// Corrections yields the dropped tables whose stored times are wrong, and the seconds to add.
func (h *Holds) Corrections(now control.Now, s *state.State) iter.Seq2[*state.App, int64] {
	return func(yield func(*state.App, int64) bool) {
		for _, a := range s.Tables() {
			if now.Unconfirmed || a.Info.Status != proto.AppDropped {
				continue
			}
			if shift := h.correction(now, a); shift != 0 && !yield(a, shift) {
				return
			}
		}
	}
}

// ExpiredThrough returns the Unix time up to which expiries are carried out. It stays before that
// of any table that has to be kept, because state.ExpireApps makes no exceptions.
func (h *Holds) ExpiredThrough(now control.Now, s *state.State) int64 {
	if now.Unconfirmed {
		return 0
	}
	through := now.Unix
	evacuation, _ := s.Evacuation()
	for _, a := range s.Tables() {
		held := a.Info.Status == proto.AppDropped || a.Info.AppID == evacuation.AppID && s.Evacuating(a)
		if !held || a.Info.ExpireSecond > through {
			continue
		}
		if h.correction(now, a) != 0 || !now.Deletable(a.Info.DropSecond*1000+999, h.settle) {
			through = a.Info.ExpireSecond - 1
		}
	}
	return through
}
