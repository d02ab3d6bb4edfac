package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"pegasus/netcore/proto"
)

// UpdateAppEnv changes environments of a table. Keys and values were validated before it was
// proposed.
type UpdateAppEnv struct {
	Request proto.UpdateAppEnvRequest `thrift:"1"`
}

func (c *UpdateAppEnv) check(s *State) (res Result, done bool) {
	switch a := s.names[c.Request.AppName]; {
	case a == nil:
		return Result{Err: proto.ErrAppNotExist, Hint: "app cannot be found"}, true
	case a.Info.Status == proto.AppDropping:
		return Result{Err: proto.ErrBusyDropping, Hint: "app is being dropped"}, true
	}
	return Result{}, false
}

// apply replaces the map instead of changing it, because messages in flight may refer to the old
// one.
func (c *UpdateAppEnv) apply(s *State, d *Delta) Result {
	r := &c.Request
	a := s.names[r.AppName]
	envs := maps.Clone(a.Info.Envs)
	var res Result
	if r.Op == proto.AppEnvOpSet {
		for i, k := range r.Keys {
			envs[k] = r.Values[i]
		}
	} else {
		gone := envsToDelete(envs, r)
		if len(gone) == 0 {
			return Result{Hint: "no key needs to be deleted"}
		}
		res.Hint = "deleted keys:"
		for _, k := range gone {
			delete(envs, k)
			res.Hint += "\n    " + k
		}
	}
	a.Info.Envs = envs
	s.touch(a, d)
	return res
}

func (c *UpdateAppEnv) tell(*State, *Delta) (kind, text string) {
	return unlessEvacuated("config", c.Request.AppName), fmt.Sprintf("the settings of table %s %s", c.Request.AppName, tellEnvs(&c.Request))
}

func tellEnvs(r *proto.UpdateAppEnvRequest) string {
	switch r.Op {
	case proto.AppEnvOpSet:
		var parts []string
		for i := range min(len(r.Keys), len(r.Values)) {
			parts = append(parts, r.Keys[i]+"="+r.Values[i])
		}
		return "now include " + strings.Join(parts, ", ")
	case proto.AppEnvOpDel:
		return "no longer include " + strings.Join(r.Keys, ", ")
	}
	if r.ClearPrefix != nil && *r.ClearPrefix != "" {
		return "that begin with " + *r.ClearPrefix + " were cleared"
	}
	return "were cleared"
}

// envsToDelete lists the keys that a DEL or CLEAR removes. For DEL they are in the order of the
// request, each once. For CLEAR they are sorted: all keys for an empty prefix P, else those that
// start with "P." and are longer.
func envsToDelete(envs map[string]string, r *proto.UpdateAppEnvRequest) []string {
	var gone []string
	if r.Op == proto.AppEnvOpDel {
		for _, k := range r.Keys {
			if _, ok := envs[k]; ok && !slices.Contains(gone, k) {
				gone = append(gone, k)
			}
		}
		return gone
	}
	prefix := *r.ClearPrefix
	for _, k := range slices.Sorted(maps.Keys(envs)) {
		if k == proto.EnvRedisLayout && proto.ValidRedisLayout(envs[k]) {
			continue // the records would not be found any more
		}
		if k == proto.EnvOriginal {
			continue // other grants would apply
		}
		if prefix == "" || len(k) > len(prefix)+1 && strings.HasPrefix(k, prefix+".") {
			gone = append(gone, k)
		}
	}
	return gone
}
