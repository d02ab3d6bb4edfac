// Package shard is a replica server. One Shard is one event loop and the sole owner of its
// partitions: their consensus state, store, in-flight writes, scan contexts and timers. No lock and
// no channel lies on the data path; what may block runs in a lane and comes back as a message to
// the loop.
//
// What the server consists of are the packages below this one, which know nothing of it; see
// README.md. Here they are put together. The way of a request, in reading order:
//
//	session.go      bytes of a session are cut into frames and told apart by their first bytes
//	dispatch.go     a frame goes to the owner of its partition: this shard, or another one (forward.go)
//	admission.go    the checks of the replication layer, in the order of the recordings
//	overdue.go      reads that wait for a write whose key has passed its deadline
//	reads.go        gets of a turn, which package lookup looks up together
//	localreads.go   linearizable reads at a secondary, under a lease of its primary (readleases.go)
//	ranges.go       range reads and scanners, run in slices
//	writes.go       writes of a turn become one mutation per partition; see package writepath
//	apply.go        effects of consensus: shard log, store (package apply), replies
//	replication.go  effects that concern other servers and meta
//
// The other files:
//
//	node.go, options.go, plain.go, stop.go   assembly, settings and graceful stop of the server
//	simulated.go                             a server on a simulated network, and its state at rest
//	shard.go, lanes.go, maintenance.go       the turn, work off the loop, the tick
//	logwriter.go, space.go, warm.go          log writes, full and failed disks, prefetching
//	partition.go, configured.go              a replica's state, and its configuration from meta
//	storeoptions.go, rows.go, throttle.go    table settings for the store, row cache and rate limits
//	range_wait.go, relay.go, redis.go        requests that wait, are passed on, or come from Redis
//	transactions.go                          transactions across partitions
//	lifecycle.go, recovery.go, lost.go       replicas are assigned, found at the start, or missing
//	tasks.go, tail.go, aside.go              taskRunner: opening, closing and setting aside
//	learning.go, install.go, migration.go    copies for other servers, from them, and between disks
//	split.go, splitmember.go                 a split, on the primary and on every member
//	transport.go, leases.go, metalink.go     other replica servers, and the meta leader
//	status.go, stats.go, slow.go             reports to meta, metrics, the slow log
//
// features.go gives the packages beside the data path their view of a shard and a replica. It is
// completed by subject in admin_adapters.go, checkpoint.go, backup.go, bulkload.go, duplicate.go
// and integrity.go.
//
// It refuses to know how requests are worded (rrdb, netcore/proto), how bytes get on a disk
// (engine, consensus/mutlog) and who decides on configurations (metasvc).
package shard
