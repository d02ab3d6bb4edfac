package state

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"strconv"

	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
)

// Only the replicas of an available table can move. To take those of a dropped table off a server,
// a decommission recalls the table under a temporary name, closed to clients, and drops it again.
// This uses only commands that meta servers of earlier releases know.

const (
	optEvacuation = "evacuation"
	envDeny       = "replica.deny_client_request"
)

// Evacuation is a dropped table that is recalled for a decommission. There is one at a time.
type Evacuation struct {
	Job   int64 `json:"job"`
	AppID int32 `json:"app_id"`
	// Name and Deny are the table's name and envDeny at the drop.
	Name string `json:"name"`
	Deny string `json:"deny,omitempty"`
}

// EvacuationName is the temporary name of a table.
func EvacuationName(app int32) string { return "__dropped_" + strconv.Itoa(int(app)) }

// BeginEvacuation returns the commands that recall a dropped table for a job. now is
// RecallApp.Now.
func BeginEvacuation(job int64, a *App, now int64) []Body {
	id, name := a.Info.AppID, EvacuationName(a.Info.AppID)
	value, err := json.Marshal(Evacuation{Job: job, AppID: id, Name: a.Info.AppName, Deny: a.Info.Envs[envDeny]})
	invariant.Assertf(err == nil, "encoding an evacuation: %v", err)
	return []Body{
		&SetOption{Key: optEvacuation, Value: string(value)},
		&RecallApp{Request: proto.RecallAppRequest{AppID: id, NewAppName: name}, Now: now},
		&UpdateAppEnv{proto.UpdateAppEnvRequest{
			AppName: name, Op: proto.AppEnvOpSet, Keys: []string{envDeny}, Values: []string{"reconfig*all"},
		}},
	}
}

// EndEvacuation returns the next command that ends the evacuation: the table is dropped with its
// original expiry, then the option is removed.
func (s *State) EndEvacuation(e Evacuation) Body {
	if a := s.App(e.AppID); s.Evacuating(a) {
		return dropAgain(a)
	}
	return &SetOption{Key: optEvacuation, Default: true}
}

func dropAgain(a *App) *DropApp {
	return &DropApp{
		Request: proto.DropAppRequest{AppName: EvacuationName(a.Info.AppID)},
		Now:     a.Info.DropSecond, ExpireAt: a.Info.ExpireSecond, Doubtful: a.DropDoubtful,
	}
}

// ShiftDrop returns the commands that add seconds to the times of a dropped table: an evacuation
// without a job, whose option is still to be removed.
func ShiftDrop(a *App, seconds int64) []Body {
	drop := dropAgain(a)
	drop.Now, drop.Doubtful = drop.Now+seconds, seconds < 0
	drop.ExpireAt = min(drop.ExpireAt, math.MaxInt64-max(seconds, 0)) + seconds
	return append(BeginEvacuation(0, a, 0), drop)
}

// Evacuation returns the evacuation in progress.
func (s *State) Evacuation() (e Evacuation, ok bool) {
	value, ok := s.options[optEvacuation]
	return e, ok && json.Unmarshal([]byte(value), &e) == nil
}

// Evacuating reports whether a table is available only for an evacuation. a may be nil.
func (s *State) Evacuating(a *App) bool {
	e, ok := s.Evacuation()
	return ok && a != nil && e.AppID == a.Info.AppID && a.Available() && a.Info.AppName == EvacuationName(e.AppID)
}

// recallEvacuated is an operator's recall of a table that is being evacuated. Its partitions are in
// service already.
type recallEvacuated struct{ *RecallApp }

// variant returns the body that carries out a command in the present state.
func (s *State) variant(b Body) Body {
	if c, ok := b.(*RecallApp); ok && s.Evacuating(s.App(c.Request.AppID)) {
		return recallEvacuated{c}
	}
	return b
}

func (c recallEvacuated) check(s *State) (Result, bool) {
	e, _ := s.Evacuation()
	if name := cmp.Or(c.Request.NewAppName, e.Name); s.names[name] != nil || len(name) > MaxNameLen {
		return Result{Err: proto.ErrInvalidParameters}, true
	}
	return Result{}, false
}

func (c recallEvacuated) apply(s *State, d *Delta) Result {
	a := s.App(c.Request.AppID)
	s.releaseName(a)
	a.Info.AppName = c.name(a)
	s.names[a.Info.AppName] = a
	s.tablesChanged()
	s.touch(a, d)
	return Result{AppID: a.Info.AppID}
}

// releaseName frees the name of a table that is dropped or recalled, and reverts the changes of an
// evacuation.
func (s *State) releaseName(a *App) {
	delete(s.names, a.Info.AppName)
	e, _ := s.Evacuation()
	if s.Evacuating(a) {
		a.Info.AppName, a.Info.Envs = e.Name, maps.Clone(a.Info.Envs)
		delete(a.Info.Envs, envDeny)
		if e.Deny != "" {
			a.Info.Envs[envDeny] = e.Deny
		}
	}
}
