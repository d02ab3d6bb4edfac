// Package crosstag runs a Redis request whose keys have several hash keys, in a table with the
// spread layout, as a transaction of package txn.
//
// The home evaluates the whole request with the ordinary commands, over a cache of the records of
// all participants (records.go). To fill that cache in one round trip, each participant rehearses
// the commands on its own keys when it grants the locks, and returns the records that they have
// read (participant.go). For the keys of a script, or of a command that spans partitions, it
// returns the first records. A rehearsal is only a prediction: the home fetches the records that
// an evaluation misses (fetch.go). The writes leave as effects, which the participants store in
// their intents.
//
// The miss of an undeclared key also takes its lock. If that is held, the next attempt waits for it
// in order, with all others that are known by then. The miss of a range across hash keys, as in
// KEYS, makes the next attempt lock every partition as a whole.
//
// Two things stay with the primary of a key, because they are in its memory: the check of WATCH,
// which is part of the rehearsal, and the reads of client caches. Those travel with the effects, or
// else in a last round of reads.
//
// The package knows nothing of event loops, logs or connections.
package crosstag
