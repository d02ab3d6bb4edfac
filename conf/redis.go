package conf

import (
	"net"
	"net/netip"
	"slices"
	"strings"
)

// Redis is the port for clients of Redis.
type Redis struct {
	Listen    string   `toml:"listen" allow:"listen?"`
	Advertise string   `toml:"advertise" allow:"address?"`
	Tables    []string `toml:"tables" allow:"text?"`
	Flush     string   `toml:"flush" allow:"no|yes"`

	SentinelNames     []string `toml:"sentinel_names" allow:"text?"`
	SentinelListen    string   `toml:"sentinel_listen" allow:"listen?"`
	SentinelAdvertise string   `toml:"sentinel_advertise" allow:"address?"`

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
	checkAnnounced("redis.advertise", r.Advertise, "redis.listen", r.Listen, report)
	checkAnnounced("redis.sentinel_advertise", r.SentinelAdvertise, "redis.sentinel_listen", r.SentinelListen, report)
	r.checkSentinelListen(node, report)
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
	if node.usesPort(portOf(r.Listen)) {
		report("redis.listen", "%q: want a port that node.listen and the event loops do not use", r.Listen)
	}
}

// usesPort reports whether native clients have a port. The event loops recognize a connection's
// protocol by its port alone, so another host does not resolve a conflict.
func (n *ReplicaNode) usesPort(port int) bool {
	base := n.ShardPortBase
	return port == portOf(n.Listen) || base > 0 && base <= port && port < base+max(n.Shards, 1)
}

func (r *Redis) checkSentinelListen(node *ReplicaNode, report reporter) {
	const key = "redis.sentinel_listen"
	switch port := portOf(r.SentinelListen); {
	case r.SentinelListen == "":
	case r.Listen == "":
		report(key, "%q: needs redis.listen", r.SentinelListen)
	case len(r.SentinelNames) == 0:
		report(key, "%q: needs a name in redis.sentinel_names", r.SentinelListen)
	case port == portOf(r.Listen) || node.usesPort(port):
		report(key, "%q: want a port that redis.listen, node.listen and the event loops do not use", r.SentinelListen)
	}
}

// checkAnnounced checks the address that clients are given for a listener.
func checkAnnounced(key, address, listenKey, listen string, report reporter) {
	host, _, err := net.SplitHostPort(address)
	if err != nil { // it is empty, or has been reported as malformed
		return
	}
	ip, err := netip.ParseAddr(host)
	badLabel := func(label string) bool { return !isName(label) }
	switch {
	case listen == "":
		report(key, "%q: needs %s", address, listenKey)
	case host == "" || ip.IsUnspecified() || ip.Zone() != "":
		report(key, "%q: want an address that other machines can connect to", address)
	case err != nil && slices.ContainsFunc(strings.Split(strings.TrimSuffix(host, "."), "."), badLabel):
		report(key, "%q: want a host name or an IP address before the port", address)
	}
}
