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
// # Determinism
//
// The shipped code iterates over maps. So every wire, partition and client has its own random
// generator, and replies that arise in one event are sorted.
package redissim
