package monitor

import (
	"pegasus/netcore/metric/export"
	"pegasus/shard/internal/network/transport"
)

// linkFamilies names only the peers with a bad link, or the series would grow with the square of
// the cluster.
func linkFamilies(f *export.Families, h *transport.Health) {
	f.Gauge("pegasus_peer_round_trip_seconds", "Recent round trip of a beacon on the server's median link to another replica server.",
		h.RoundTrip.Seconds())
	f.Counter("pegasus_peer_redials_total", "Times that the connections to a replica server were dialled again because it did not answer.",
		float64(h.Redials))
	f.Gauge("pegasus_peer_link_faults", "Links to other replica servers that are slow, lossy, unstable or silent.", float64(len(h.Faults)))
	for _, fault := range h.Faults {
		f.Gauge("pegasus_peer_link_fault_seconds", "Round trip of a slow or lossy link, or the latest silence of an unstable or silent one.",
			fault.Delay.Seconds(), "peer", fault.Peer, "kind", fault.Kind)
	}
}
