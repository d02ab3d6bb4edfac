// Package sim runs whole clusters in virtual time, in one goroutine, from one seed: the replication core, the lease
// keeper, what becomes of a replica (package driver), the shard log and the meta core exactly as daemons run them, on disks
// that lose power, over a network that loses messages, under clocks that drift. It knows nothing of sockets, of RocksDB and
// of the shard's request handlers; what it has in their place is a model: the shortest one that keeps the duties listed in
// package consensus.
//
// # Why this shape
//
// The cores are pure, so a run needs no patched runtime and no goroutines: an event is a time and a function, and the order of
// equal times is the order in which they were scheduled. Everything random comes from one generator. Nothing walks a map
// where the order could matter. So one number is a whole history, a failure replays exactly, and turning faults off one by one
// shrinks it. Each trace event goes into a hash; equal seeds must give equal hashes, which a test demands.
//
// # Swarm
//
// A seed draws which kinds of faults are on and how hard (Options). Most runs have few kinds: a fault that is always on hides
// bugs that need quiet. The cluster runs under faults for a while (safety), then everything heals and it must come to rest
// within bounded virtual time (liveness). In every third run a node then goes down, or disks hang, or
// replicas are corrupt or differ, and the others must write and rebuild. In another third a node's disk is rolled back to a snapshot or loses its log, often during a full outage.
// In the rest a foreign server or a clone calls the metas, or their state is rolled back
// while a node that has missed the changes since then returns.
//
// # Partial faults
//
// Some faults leave every process running: a zone is cut off, a server delays or loses packets, a
// firewall forgets its connections (partial.go). They act on packets, so servers see them as TCP
// shows them (tcp.go). DrawPartial mixes them into a storm. DrawScenario has one strike a healthy
// cluster with the default settings, which must then stay available while the fault lasts
// (scenarios.go).
// Raft, the connection to the meta leader and dialling are models.
//
// # Clocks
//
// Every host has a wall clock, and servers run the Keeper and Poll of package clustertime on it
// (clocks.go). The metas' decisions and the timestamps of mutations use that cluster time.
// DrawClocks adds steps of a minority of the clocks to a storm (clocksteps.go). DrawClockScenario
// plays cases that a storm lacks, such as a jump of all clocks (clockscenarios.go). The exchange of
// votes is a model.
//
// # Mixed versions
//
// A third of the clusters run a release without history checksums. Half of those end with an
// upgrade instead, see upgrade.go.
//
// # Splits
//
// Some seeds have operators double the partitions while faults strike. Clients know a key by its
// hash and route by the number of partitions that they have heard of. A child inherits the history
// of its parent up to the mark, so every checker goes on with it as with any other partition;
// check_halves.go sees to it that each key has one partition.
//
// # Writes with IDs
//
// DrawOnce adds pipelines to a storm: clients that repeat their writes under an ID and keep them in
// order, with the chains and the Attempts of package route (pipeline.go). Their attempts are
// lost or arrive seconds late, their clocks may be wrong, and two users share each client ID. Every
// replica drives a table of package receipt (receipts.go), in some seeds with a tiny budget or age,
// and its store is flushed, copied and split with or without a snapshot. DrawFailOvers has only
// single fail-overs and a split, through which every write must succeed. Other runs draw no random
// number for any of this. The files that hold snapshots are a model.
//
// # Backups
//
// DrawBackups has an operator make backups throughout a storm, in every other seed with clock steps
// (backups.go). check_cut.go compares each with the true times of the writes.
//
// # Reads at secondaries
//
// DrawLocalReads has clients read from all members (localreads.go), with the shipped read leases
// and the dirty keys of package secondaryread. The table's setting passes through the metas. Three
// more faults aim at the leases (leasefaults.go). check_readlease.go checks each holder after every
// step, so a broken rule shows before a read meets it. Expiry and intents are left to serversim.
//
// # What the faults leave possible
//
// PacificA promises nothing when every copy of a partition is gone. So media damage (a wiped disk, rotten bits) strikes only a
// node whose partitions all keep another member that is whole, whatever becomes of the changes under way (Sim.expendable); crashes, power losses of all nodes at once, pauses and
// partitions strike without any limit. Rot stays out of the last write of a log, where it cannot be told from a torn tail. Clock
// drift stays within a twelfth either way, which is what leases allow for.
//
// # Steps
//
// What takes five or ten events in one order is rare in whole clusters. Package walk brings such
// orders about in small ones, and finds a planted bug for each rule of the protocol, see
// TestPlantedBugs. Fresh seeds are shared between both.
//
// # Guests
//
// The clients and the model of a table can give way to a Guest, and several clusters can share a
// World. So package dupsim has whole clusters duplicate to each other.
//
// # Checkers
//
// Each is in a file of its own, check_*.go: history (what is committed never differs nor gets
// lost), serving (one primary per ballot, no read after the lease), prefix, content, halves, linear
// (porcupine), live. With Options.Only a single one looks: each must find a planted bug alone, or
// it is no checker. Scenarios add available (gaps between writes, their latency, changes of
// membership) and probation (the meta leader's diagnosis and its limits). check_clock.go bounds the
// cluster time (clock, clock-sync, timeline) and checks its uses (timestamp, dropped). Runs with
// pipelines add once (at most one execution, the same reply, truthful refusals, order).
package sim
