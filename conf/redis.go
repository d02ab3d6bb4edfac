package conf

import (
	"slices"
	"strings"
)

// Redis is the port for clients of Redis.
type Redis struct {
	Listen string   `toml:"listen" allow:"listen?"`
	Tables []string `toml:"tables" allow:"text?"`
	Flush  string   `toml:"flush" allow:"no|yes"`

	SentinelNames []string `toml:"sentinel_names" allow:"text?"`

	Geo          []string `toml:"geo" allow:"text?"`
	GeoLevel     int      `toml:"geo_level" allow:"1..29"`
	GeoLatitude  int      `toml:"geo_latitude_field" allow:"0..1000"`
	GeoLongitude int      `toml:"geo_longitude_field" allow:"0..1000"`
}

// Indexes maps each geo table to its index table.
func (r *Redis) Indexes() map[string]string {
	indexes := map[string]string{}
	for _, pair := range r.Geo {
		table, index, _ := strings.Cut(pair, "=")
		indexes[table] = index
	}
	return indexes
}

func (r *Redis) checkGeo(report reporter) {
	var named []string
	for _, pair := range r.Geo {
		names := strings.Split(pair, "=")
		if len(names) != 2 || slices.Contains(names, "") || strings.Contains(pair, " ") {
			report("redis.geo", `%q: want a table and its index, such as "places=places_geo"`, pair)
			continue
		}
		for _, name := range names {
			if slices.Contains(named, name) {
				report("redis.geo", "%q: the table %q is named twice; each needs an index of its own", pair, name)
			}
			named = append(named, name)
		}
	}
	if r.GeoLatitude == r.GeoLongitude {
		report("redis.geo_latitude_field", "%d: want another field than redis.geo_longitude_field", r.GeoLatitude)
	}
}

func (r *Redis) check(node *ReplicaNode, report reporter) {
	if r.Listen == "" {
		return
	}
	r.checkGeo(report)
	for _, name := range r.SentinelNames {
		if name == "" || strings.Contains(name, " ") { // spaces separate the fields of an event
			report("redis.sentinel_names", `%q: want a name without spaces, such as "mymaster"`, name)
		}
	}
	if len(r.Tables) == 0 || slices.Contains(r.Tables, "") {
		report("redis.tables", "%q: want the names of the tables that clients of redis.listen use, at least one", r.Tables)
	}
	port, base := portOf(r.Listen), node.ShardPortBase
	if port == portOf(node.Listen) || base > 0 && base <= port && port < base+max(node.Shards, 1) {
		report("redis.listen", "%q: want a port that node.listen and the event loops do not use", r.Listen)
	}
}
