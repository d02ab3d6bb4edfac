package core

import (
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// A change with a request ID is served once. Its command carries the ID into the journal, a result
// without a command is journaled before it is answered, and a repeat gets the receipt or waits for
// the attempt in progress. Operations need no code for this, if they answer through their waiter.

func init() {
	ownProposes(func(_ *Core, _ Now, r *RecordRequest) (state.Body, state.Result) {
		return nil, state.Result{Hint: r.Text}
	})
}

// RecordRequest stores a text as the result of its request ID, unless that has a result. Its answer
// is an *AdminResponse with the stored text as the hint.
type RecordRequest struct{ Text string }

// maxRepeats bounds the repeats that wait for one attempt.
const maxRepeats = 64

// admit reports whether w is the attempt that executes its request. It takes care of any other.
func (c *Core) admit(w waiter, out *Effects) bool {
	res, settled := c.st.Receipt(w.id)
	others, running := c.repeats[w.id]
	switch {
	case c.st.ClusterVersion() < clusterversion.AdminRequestIDs: // the state is older than the ID
		c.reply(w, state.Result{Err: proto.ErrExpired}, out)
	case running && len(others) < maxRepeats:
		c.repeats[w.id] = append(others, w)
	case running:
		c.reply(w, state.Result{Err: proto.ErrBusy}, out)
	case settled:
		c.reply(w, res, out)
	default:
		c.repeats[w.id] = nil
		return true
	}
	return false
}

// takeAttempts ends the wait of w and its repeats, and returns them all.
func (c *Core) takeAttempts(w waiter) []waiter {
	all := append([]waiter{w}, c.repeats[w.id]...)
	delete(c.repeats, w.id)
	return all
}

// addForgotten gives an answer the IDs of a job and a backup that their receipt has outlived.
func addForgotten(a *AdminResponse, res state.Result) {
	if res.Job != 0 && a.Jobs == nil {
		a.Jobs = []proto.Job{{ID: res.Job}}
	}
	if res.Backup != 0 && a.Backups == nil {
		a.Backups = []proto.BackupView{{ID: res.Backup}}
	}
}
