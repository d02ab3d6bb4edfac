// Package redissim runs the Redis port in virtual time, in one goroutine, from one seed. Its
// connections (redisserver), routes, relays, write chains, receipts, queues of blocked commands and
// commands are those that ship. The meta servers, replication and sockets are models: a partition
// commits its writes after a delay, and a failover keeps a prefix of the uncommitted ones.
//
// Clients send pipelines, transactions with WATCH and blocking pops. Some time out and reconnect,
// and some half-close. Another fills a second table, counts and scans it, and flushes it. Meanwhile
// servers die and hang, partitions fail over, move, lack members and are split, links break, and
// tables are merged or get another layout. No port learns of that until a request is refused.
//
// # Checkers
//
//   - linear: each hash tag has a history that one Redis could have produced, in which the commands
//     of a connection on one key keep their order (history.go).
//   - once: a write is executed at most once, and never after a reply that denies it.
//   - abandoned: no failover lets the write of a client that has timed out undo its later one.
//   - half-close: while the partitions serve, every command before the end of the input is
//     answered.
//   - walk: SCAN misses no key, and KEYS, DBSIZE and FLUSHDB are exact (walker.go).
//   - live: after the faults, every client finishes and every connection is closed.
//
// # The spread layout
//
// RunSpread is a second, shorter kind of run. Each primary of a spread table has a txn.Partition,
// and package crosstag evaluates the requests across hash tags. Their host is a model
// (coordination.go, steps.go). Clients send pipelines of commands with one key or several,
// transactions with and without WATCH, scripts and BLMOVE, mostly on untagged keys. They meet the
// faults above, primaries that move during a step, homes without memory, and changes of the layout
// to single and back. A gentle run has only splits and changes of the table. The checkers are once,
// walk, live and these (ledger.go):
//
//   - linear: one Redis could have produced the history of all keys together.
//   - order: two commands of a connection on one hash tag keep their order, unless both only read.
//     A push, a move, a script, a writing transaction and a write across hash tags follow all its
//     earlier writes, and DEL follows those of other kinds.
//   - watch: no transaction is executed after a change of a watched key.
//   - error: every error is one that the manual lists for a fault. A gentle run has none, and the
//     port closes no connection in it.
//   - rest: no lock, intent, decision, memory or paused evaluation is left.
//
// # Determinism
//
// The shipped code iterates over maps. So every wire, partition and client has its own random
// generator, and replies that arise in one event are sorted. The lease of a cached script and the
// time of a script on the loop follow the real clock, so no script is sent twice, and its
// evaluation takes no virtual time.
package redissim
