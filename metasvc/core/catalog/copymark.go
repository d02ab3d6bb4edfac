package catalog

import (
	"fmt"
	"maps"
	"strconv"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// The mark of a copy suspends limits and expiry, so only a replacement may create a table with it:
// the leader accepts it between the first step, which needs the rights to replace the original,
// and the second.

// prepareTerm is how long after proto.ReplacePrepare the copy may be created.
const prepareTerm = int64(30 * time.Second)

// ReplaceTable judges a step of a replacement.
func (c *Controller) ReplaceTable(now control.Now, r *proto.ReplaceRequest) (state.Body, state.Result) {
	cmd, res := c.Replacements.Step(now, r)
	maps.DeleteFunc(c.prepared, func(_ int32, at int64) bool { return now.Mono-at >= prepareTerm })
	if r.Step != proto.ReplacePrepare {
		delete(c.prepared, r.Table)
	} else if res.Err == proto.ErrOK {
		c.prepared[r.Table] = now.Mono
	}
	return cmd, res
}

// copyHint says why a new table cannot have its replacement settings, if it has any.
func (c *Controller) copyHint(now control.Now, name string, envs map[string]string) string {
	original, marked := envs[proto.EnvCopyOf]
	if marked && c.State().ClusterVersion() >= clusterversion.BatchedCopies {
		envs = maps.Clone(envs)
		delete(envs, proto.EnvBatched)
	}
	if hint := replacementHint(c.State(), name, envs); hint != "" || !marked {
		return hint
	}
	id, _ := strconv.ParseInt(original, 10, 32) // replacementHint has checked it
	if at, ok := c.prepared[int32(id)]; !ok || now.Mono-at >= prepareTerm {
		return reservedHint(proto.EnvCopyOf)
	}
	return ""
}

func reservedHint(key string) string {
	return fmt.Sprintf("app_env '%s' is reserved for merge and set_layout", key)
}
