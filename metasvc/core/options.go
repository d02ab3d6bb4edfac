package core

import (
	"cmp"
	"strconv"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

func init() {
	proposes(proto.CodeCMControlMeta, theCluster, (*Core).controlMeta, func(a *proto.MetaControlResponse, o outcome) {
		if a.Err, a.OldLevel = o.Err, o.core.WantedLevel(); o.Err == proto.ErrOK {
			a.OldLevel = cmp.Or(o.OldLevel, o.core.opt.Level)
		}
	})
	ownProposes((*Core).requestOption)
}

const maxOptionLen = 64 << 10

// WantedLevel is the function level that is set, by an operator or else by the file.
func (c *Core) WantedLevel() proto.MetaFunctionLevel {
	return proto.MetaFunctionLevel(c.st.NumberOption(state.OptLevel, int64(c.opt.Level)))
}

// census counts the nodes that have an address, without those that were removed.
func (c *Core) census() (alive, all int) {
	if c.counts.known {
		return c.counts.alive, c.counts.all
	}
	defer func() { c.counts = census{alive, all, true} }()
	c.visit(len(c.members))
	for _, m := range c.members {
		if c.st.Node(m.id).Address.IsValid() && !c.Removed(m.id) {
			all++
			if m.alive {
				alive++
			}
		}
	}
	return alive, all
}

// Level is the function level in force: the wanted one, or freezed while so few nodes live that it
// is more likely the network that is ill than the nodes: data that was moved then would have to be
// moved back (spec admin 4).
func (c *Core) Level() proto.MetaFunctionLevel {
	alive, all := c.census()
	level := c.WantedLevel()
	if percent := int(c.st.NumberOption(state.OptLivePercentage, int64(c.opt.LivePercentage))); level > proto.LevelFreezed &&
		(alive < c.opt.MinLiveNodes || alive*100 < percent*all) {
		return proto.LevelFreezed
	}
	return level
}

// autoFrozen reports whether the level is freezed only because too few servers are alive. That
// stops the movement of data, but no change among the servers that hold a partition: leases make
// those safe.
func (c *Core) autoFrozen() bool {
	return c.Level() <= proto.LevelFreezed && c.WantedLevel() > proto.LevelFreezed
}

// frozenFor reports whether the function level forbids a change that a server asks for.
func (c *Core) frozenFor(change proto.ConfigType) bool {
	if change == proto.CTAssignPrimary || change == proto.CTRegisterChild || plantedbug.Is(control.FreezeStopsFailOver) {
		return c.Level() <= proto.LevelFreezed
	}
	return c.WantedLevel() <= proto.LevelFreezed
}

func (c *Core) assignDelay() int64 {
	return c.st.NumberOption(state.OptAssignDelay, c.opt.AssignDelay.Milliseconds()) * 1e6
}

// addLimit is how many secondaries may be added to a node at a time.
func (c *Core) addLimit() int {
	if c.st.Options()[state.OptFlowControl] == "false" {
		return freeAddsPerNode
	}
	return int(c.st.NumberOption(state.OptAddSecondaryMax, int64(c.opt.AddsPerNode)))
}

var levelNames = map[proto.MetaFunctionLevel]bool{
	proto.LevelStopped: true, proto.LevelBlind: true, proto.LevelFreezed: true, proto.LevelSteady: true, proto.LevelLively: true,
}

// controlMeta judges RPC_CM_CONTROL_META, which always answers the level that was configured before.
func (c *Core) controlMeta(_ Now, r *proto.MetaControlRequest) (state.Body, state.Result) {
	old := c.WantedLevel()
	if levelNames[r.Level] && r.Level <= proto.LevelSteady {
		c.dropPlans()
	}
	switch {
	case r.Level == proto.LevelInvalid || r.Level == old:
		return nil, state.Result{OldLevel: old}
	case !levelNames[r.Level]:
		return nil, state.Result{Err: proto.ErrInvalidParameters}
	}
	return &state.SetOption{Key: state.OptLevel, Value: strconv.Itoa(int(r.Level))}, state.Result{}
}

// OptionRequest sets an option; an operator's call that is not an RPC of Apache Pegasus. Its answer is *AdminResponse.
type OptionRequest struct {
	Key, Value string
	Default    bool
}

func (c *Core) requestOption(_ Now, r *OptionRequest) (state.Body, state.Result) {
	if len(r.Value) > maxOptionLen {
		return control.Refuse(proto.ErrInvalidParameters, "more than %d bytes", maxOptionLen)
	}
	if hint := c.duplications.CheckOption(r.Key, r.Value, r.Default); hint != "" {
		return control.Refuse(proto.ErrInvalidParameters, "%s", hint)
	}
	return &state.SetOption{Key: r.Key, Value: r.Value, Default: r.Default}, state.Result{}
}

// Configured returns the values of the options that hold when no operator set them.
func (c *Core) Configured(key string) int64 {
	switch key {
	case state.OptLivePercentage:
		return int64(c.opt.LivePercentage)
	case state.OptAssignDelay:
		return c.opt.AssignDelay.Milliseconds()
	case state.OptAddSecondaryMax:
		return int64(c.opt.AddsPerNode)
	case state.OptFlowControl:
		return 1
	case state.OptProbation:
		if !c.opt.NoProbation {
			return 1
		}
	case state.OptClusterID:
		return int64(c.opt.Duplication.ID)
	case state.OptStaleDelay:
		return c.opt.StaleDelay.Milliseconds()
	}
	return 0
}
