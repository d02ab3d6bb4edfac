// Package dupsim runs several clusters that duplicate a table to each other, in virtual time and
// from one seed. Each is a whole cluster of package sim, with all its faults except corruption. The
// shipped code decides where each partition resumes, and which records are read, retained, resent
// and merged: package duplicate, package rrdb and the core of the meta servers. The shard code
// around that is modelled in server.go and write.go.
//
// The clusters share a clock and an event queue. The link between them is slow, and loses, repeats
// and reorders messages; at times it is cut for longer than the log is retained. In some runs one
// cluster is restored to a state without the writes of the others (restore.go). In some, the
// clocks of single servers are set wrong by any amount (clocks.go).
//
// Clients write the same few keys in all clusters. When all faults have ended, the backlog must
// drain (checker live). Then the checkers acked, equal and winner run, each in its own file. Each
// finds a planted bug with the others turned off. During a run, no timestamp may be in the future,
// unless most of the running servers had a wrong clock; such a run ends without a verdict.
//
// In every fifth seed, clients also write the same Redis keys in all clusters (redis.go), and the
// servers' own reapers run (reaper.go). The checker keys then runs after the others.
package dupsim
