package duplication

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"

	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Remote clusters come from the configuration or are added at run time. An added cluster overrides
// a configured one of the same name.

// String returns the option value that ParseRemoteCluster reads.
func (r RemoteCluster) String() string {
	return fmt.Sprintf("%d %s %d %d", r.ID, strings.Join(r.Metas, ","), r.HoldBack.Milliseconds(), r.Rate)
}

// ParseRemoteCluster reads "ID HOST:PORT,HOST:PORT [HOLD_BACK_MS [BYTES_PER_SECOND]]".
func ParseRemoteCluster(text string) (r RemoteCluster, err error) {
	f := strings.Fields(text)
	if len(f) < 2 || len(f) > 4 {
		return r, fmt.Errorf("want ID HOST:PORT,.. [HOLD_BACK_MS [BYTES_PER_SECOND]]")
	}
	id, err := strconv.Atoi(f[0])
	if err != nil || id < 1 || id > 127 {
		return r, fmt.Errorf("ID %q: want a number from 1 to 127", f[0])
	}
	r.ID = int32(id)
	for _, a := range strings.Split(f[1], ",") {
		if _, ok := proto.ParseAddress(a); !ok {
			return r, fmt.Errorf("%q: want HOST:PORT", a)
		}
		r.Metas = append(r.Metas, a)
	}
	if len(f) > 2 {
		ms, err := strconv.Atoi(f[2])
		if err != nil || ms < 0 || ms > 60_000 {
			return r, fmt.Errorf("%q: want 0 to 60000 milliseconds", f[2])
		}
		r.HoldBack = time.Duration(ms) * time.Millisecond
	}
	if len(f) > 3 {
		if r.Rate, err = strconv.ParseInt(f[3], 10, 64); err != nil || r.Rate < 0 {
			return r, fmt.Errorf("%q: want bytes per second", f[3])
		}
	}
	return r, nil
}

// ClusterID returns the ID of this cluster in timetags, or 0 if it has none.
func (c *Controller) ClusterID() int32 {
	if text := c.State().Options()[state.OptClusterID]; text != "" { // an error would be allocated
		if id, err := strconv.ParseInt(text, 10, 64); err == nil {
			return int32(id)
		}
	}
	return c.opt.ID
}

// RemoteClusters returns the other clusters by name.
func (c *Controller) RemoteClusters() map[string]RemoteCluster {
	all := map[string]RemoteCluster{}
	for name, r := range c.opt.Clusters {
		all[name] = r
	}
	for key, value := range c.State().Options() {
		if name, ok := strings.CutPrefix(key, state.OptRemoteCluster); ok {
			if r, err := ParseRemoteCluster(value); err == nil {
				all[name] = r
			}
		}
	}
	return all
}

// CheckOption returns why an option about clusters is refused, or "".
func (c *Controller) CheckOption(key, value string, toDefault bool) string {
	if key == state.OptClusterID {
		id := int64(c.opt.ID)
		if !toDefault {
			id, _ = strconv.ParseInt(value, 10, 32) // 0 if it is not a number
		}
		c.Visit(len(c.State().Tables()))
		for _, a := range c.State().Tables() {
			if id != int64(c.ClusterID()) && a.Available() && len(a.Duplications) > 0 {
				return fmt.Sprintf("table %s is duplicated: unsent writes with the ID %d would never be sent; remove its duplications first",
					a.Info.AppName, c.ClusterID())
			}
		}
		return ""
	}
	name, ok := strings.CutPrefix(key, state.OptRemoteCluster)
	if !ok || toDefault {
		return ""
	}
	if name == "" || strings.ContainsFunc(name, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }) {
		return fmt.Sprintf("%q: want a name without spaces", name)
	}
	if name == c.clusterName {
		return name + " is the cluster_name of this cluster: want another name"
	}
	added, err := ParseRemoteCluster(value)
	if err != nil {
		return err.Error()
	}
	for other, known := range c.RemoteClusters() {
		if known.ID == added.ID && other != name {
			return fmt.Sprintf("%d is the ID of cluster %s", added.ID, other)
		}
	}
	return ""
}

// RemoteCluster describes another cluster.
type RemoteCluster struct {
	ID    int32 // in timetags, 1 to 127
	Metas []string
	// HoldBack delays writes so that their timestamps are never in the receiver's future.
	HoldBack time.Duration
	Rate     int64 // bytes per second that each server may send there; 0: no limit
}

// Options is a meta server's configuration of other clusters. It never influences how a
// committed command is applied.
type Options struct {
	ID       int32 // of this cluster in timetags; 0: none is configured
	Clusters map[string]RemoteCluster
}
