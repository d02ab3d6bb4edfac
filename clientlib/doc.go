// Package clientlib is the Go client of a Pegasus cluster, this one's or Apache Pegasus'. It finds tables through the meta
// servers, sends each request to the server that has its partition, over few connections with many requests in flight, and
// follows the cluster when partitions move. It builds without cgo, depends on the standard library alone (and on package
// proto of this module), and knows nothing of how servers store or replicate.
//
//	client, err := clientlib.Dial(clientlib.Options{Metas: []string{"meta1:34601", "meta2:34601", "meta3:34601"}})
//	table, err := client.OpenTable(ctx, "temp")
//	err = table.Set(ctx, hashKey, sortKey, value)
//	value, err = table.Get(ctx, hashKey, sortKey) // nil when there is none
//
// An application takes it from wherever this repository lives, with two lines in its go.mod;
// VERSION is a tag, branch or commit:
//
//	require pegasus v0.0.0
//	replace pegasus => HOST/PATH VERSION
//
// A table stands for its name: when another one gets that, requests go there.
//
// # Four ways to call
//
// The methods of Table wait. Async starts operations and returns futures. A Batch sends many operations together and waits
// once. Table.Do starts a Call that the caller encodes and keeps, ends in a callback, and allocates nothing. All share the
// same pipeline: one writer and one reader goroutine for each connection, none for a request.
//
// # Transactions
//
// Table.Txn checks, reads and writes any records of a table atomically, in one request.
// Table.Update does so for a function, which it runs again after a conflict.
//
// # Reads from secondaries
//
// On a table with the setting replica.local_reads, Options.ReadFrom sends reads to the nearest
// member of a partition, or to all in turn. They stay linearizable.
//
// # Errors
//
// Every error is of one of three classes, by errors.Is:
//
//   - ErrRefused: not executed, and would be refused again (bad argument, no such table, access denied);
//   - ErrRetriable: not executed, or only read; try again later (deadline passed before it could be sent, server busy);
//   - ErrUnknownOutcome: a write that was sent, and whose answer could not be recovered in time.
//
// The cause is wrapped beside the class: ErrTimeout, a *ServerError with its proto.ErrCode, context.Canceled, ... OpError has
// the details. Requests are sent again until their deadline. A write carries an ID, so the servers
// answer a repeat with the original result and do not execute it twice. Apache Pegasus and clusters
// below version 6 take no IDs: there a write whose answer was lost is never sent again. A server
// that answers ERR_BUSY is left alone for growing pauses and given up after five refusals. Package
// route has the rules.
//
// # Without a cluster, or without a meta leader
//
// A client may be made before its cluster runs. When all meta servers refuse connections or are
// unknown, and none has ever answered it, operations end with ErrNoMeta at their deadline, or after
// Options.MetaPatience. Everything else may pass, and is waited for until the deadline: the restart
// of a cluster that the client has known, an election. The error is ErrNoLeader then, and names the
// members of the meta group that are alive. Why they wait is told after a moment, to the Observer
// (EventNoLeader) or else to the log. Tables open without a leader too, with what a meta server
// knows that has been in touch with one.
//
// # Deadlines
//
// The deadline of the context bounds an operation with all its attempts, and is told to the server; without one it is
// Options.Timeout. It may be noticed 10 ms late.
//
// # For those who come from the official client
//
// Names and argument lists are those of github.com/XiaoMi/pegasus-go-client (package pegasus, of 2021; apache/incubator-pegasus
// go-client is its successor). Where they differ the table says how.
//
//	official client                            here
//	-----------------------------------------  ------------------------------------------------------------------
//	pegasus.NewClient(Config{MetaServers: m})  clientlib.Dial(Options{Metas: m}), which returns an error as well
//	Client.OpenTable(ctx, name)                *Table in place of the interface TableConnector; it finds out whether another
//	                                           table has got the name
//	Client.Close                               the same
//	Get(ctx, hk, sk)                           the same: nil, nil when there is no record; an empty value is not nil
//	Set(ctx, hk, sk, v)                        the same
//	SetTTL(ctx, hk, sk, v, ttl)                the same; a fraction of a second counts as a whole one; a negative ttl is refused
//	Del(ctx, hk, sk)                           the same
//	TTL(ctx, hk, sk)                           the same: seconds, NoTTL (-1), NotFound (-2)
//	Exist(ctx, hk, sk)                         the same
//	MultiGet, MultiGetOpt                      the same; nil options are the defaults
//	MultiGetRange, MultiGetRangeOpt            the same
//	MultiSet, MultiSetOpt                      the same
//	MultiDel                                   the same
//	SortKeyCount                               the same
//	Incr(ctx, hk, sk, n)                       the same; IncrTTL sets or clears the expiry as well
//	CheckAndSet                                the same; SetValueTTLSeconds is a time to live, not an expiry; nil options are the
//	                                           defaults; CheckTypeIntGreater compares numbers (there it compares bytes)
//	BatchGet(ctx, keys)                        the same
//	GetScanner                                 the same
//	GetUnorderedScanners                       the same; safe when a server dies in between
//	Scanner.Next, Scanner.Close                the same; Next goes on after an error
//	TableConnector.Close                       the same, and does nothing
//	hash key nil or empty: refused             Get, Set, Del, TTL, Incr take an empty one; the others refuse it
//	*PError                                    *OpError, with classes
//	-                                          CheckAndMutate, MultiGetSortKeys (as in the Java and C++ clients)
//	-                                          Expire; Range, an iterator without the limits of MultiGetRange
//	-                                          DelRange, DelRangeOpt (with the argument order of the successor)
//	-                                          GetOrderedScanner; Scanner.Token, Table.ResumeScanner; Scanner.All, NextRecord
//	-                                          Async and futures, Batch, BulkWriter, Table.Do
//	-                                          CreateTable, DropTable, ListTables, ListNodes, UpdateAppEnvs, WaitHealthy
package clientlib
