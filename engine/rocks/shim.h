// The C face of the shim: what the hot path and the settings need of RocksDB and grocksdb does not offer.
//
// Rules: no call throws or keeps a pointer to memory of the caller beyond its return; none calls back into Go; failures
// fill in a pg_status, which the caller has zeroed.
#ifndef PEGASUS_ENGINE_ROCKS_SHIM_H
#define PEGASUS_ENGINE_ROCKS_SHIM_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct pg_shared pg_shared; // write buffer manager, rate limiter
typedef struct pg_state pg_state;   // settings and observations that the store's background work shares with its owner
typedef struct pg_store pg_store;
typedef struct pg_iter pg_iter;

// A RocksDB status: code and subcode of rocksdb::Status, message cut to fit.
typedef struct {
	int32_t code;
	int32_t subcode;
	char msg[248];
} pg_status;

// The layout of engine.GetResult.
typedef struct {
	uint32_t off;
	uint32_t len;
	uint8_t outcome;
	uint8_t pad[3];
} pg_result;

// Outcomes as in package engine; PG_TOO_SMALL is never seen outside this package.
enum { PG_NOT_FOUND = 0, PG_FOUND = 1, PG_WOULD_BLOCK = 2, PG_FAILED = 3, PG_TOO_SMALL = 255 };

// How reads go, bits: backwards, not waiting for storage, without filling the cache, without prefix
// filters, without tombstones, with the first expired records all the same.
enum { PG_REVERSE = 1, PG_CACHE_ONLY = 2, PG_NO_FILL = 4, PG_NO_PREFIX = 8, PG_LIVE_ONLY = 16, PG_FIRST_EXPIRED = 32 };

// 1 when the shim itself was compiled with assertions.
int pg_shim_assertions(void);
// Number of shim objects that were created and not freed, for leak tests.
int64_t pg_live_objects(void);

// cache is a rocksdb_cache_t *, which stays below cache_bytes together with what open files take
// beside it. io_bytes_per_second is for each disk; 0 means no limit. key is the server's, of 32
// bytes, which encrypted files need, or NULL; with encrypt new files are encrypted.
pg_shared *pg_shared_new(void *cache, uint64_t cache_bytes, uint64_t write_buffer_bytes, int64_t io_bytes_per_second, const char *key,
                         int encrypt, pg_status *st);
// The rocksdb::Env of its stores.
void *pg_shared_env(const pg_shared *s);
uint64_t pg_shared_memtable_bytes(const pg_shared *s);
void pg_shared_limit_memtables(pg_shared *s, uint64_t bytes);
// How many disks had a store opened under a limit.
uint64_t pg_shared_limited_disks(pg_shared *s);
// See WriteHold.
void pg_shared_hold(pg_shared *s, const char *thread_name, size_t size);
int pg_shared_held(pg_shared *s);
// The cluster time of its stores, in Unix microseconds. pg_shared_time is 0 without a confirmed
// one.
void pg_shared_set_time(pg_shared *s, int64_t micros, int confirmed);
int64_t pg_shared_time(const pg_shared *s);
void pg_shared_free(pg_shared *s);

pg_state *pg_state_new(const pg_shared *shared, uint32_t data_version, pg_status *st);
void pg_state_free(pg_state *s);
void pg_state_set_table(pg_state *s, uint32_t default_ttl, int32_t partition_version, int32_t partition_index);
// Rules in the encoding of engine.Rules; a length of 0 means none. What does not parse counts as none.
void pg_state_set_rules(pg_state *s, const char *rules, size_t len);
// Whether the store has Redis collections; see rediskeys.go.
enum { PG_REDIS_UNKNOWN, PG_REDIS_NONE, PG_REDIS_FOUND };
void pg_state_set_redis(pg_state *s, int redis);
void pg_state_set_data_version(pg_state *s, uint32_t data_version);
// 0 = writes run freely, 1 = they are delayed or stopped, or soon may be: as many memtables wait, or files are at level 0, as was set.
uint32_t pg_state_stalled(const pg_state *s);
uint32_t pg_state_dropped_expiry(const pg_state *s);
void pg_state_set_limits(pg_state *s, uint64_t memtables, uint64_t level0);
int64_t pg_state_flushed(const pg_state *s);
// How many flushes of all stores are over, and in pg_state_flushed.
uint64_t pg_flushes(void);

// The best size of a piece of an index or a filter.
uint64_t pg_metadata_block(void);
// Has options made by grocksdb, a rocksdb_options_t *, name the files of these stores; the next ones do that too.
void pg_options_files(void *opts, const pg_shared *shared);
// Complete options made by grocksdb: opts is a rocksdb_options_t *. disk is any number that tells disks apart. Without a name of a
// directory no log is written.
void pg_options_database(void *opts, pg_shared *shared, uint64_t disk, const pg_state *state, const char *log_dir, size_t len);
void pg_options_data(void *opts, const pg_state *state, int prefix, int memtable);
// Has the filters of table files know hash keys.
void pg_options_prefix(void *opts);

// db, data and meta are a rocksdb_t * and two rocksdb_column_family_handle_t *. The caller keeps owning them and frees
// the pg_store first.
pg_store *pg_store_new(void *db, void *data, void *meta, pg_state *state, pg_status *st);
// Ends its flushes and compactions soon, and every later one at once: the store is to be closed.
void pg_store_stop(pg_store *s);
void pg_store_free(pg_store *s);
// Counts the range deletions in the files of the records, and has iterators obey them where there are any; at first they
// do not.
uint64_t pg_range_deletions(pg_store *s, pg_status *st);
// Whether reads leave blocks in the cache; at first they do.
void pg_store_keep_blocks(pg_store *s, int keep);

typedef struct pg_snapshot pg_snapshot; // see shim_snapshot.h

// Looks up n keys: keys back to back, ends[i] the end of key i. Values are appended to vals behind
// used; a value that does not fit is PG_TOO_SMALL with its length in len. Of the flags
// PG_CACHE_ONLY counts. With retry only keys in that state are looked up. Returns the bytes of vals
// then in use. The snapshot may be null, and must be with PG_CACHE_ONLY.
uint64_t pg_multiget(pg_store *s, const pg_snapshot *snapshot, const char *keys, const uint32_t *ends, int n, int flags, int retry,
                     char *vals, uint64_t used, uint64_t cap, pg_result *results, pg_status *st);

// Looks up key i in stores[i], waiting for no more than so many reads of storage, -1 for any
// number; the rest as pg_multiget does it. 0 leaves a result as it is. The stores are walked
// through first, so that what they need of memory comes side by side and not one line after the
// other. A lookup that fails ends the call, so that the status is of that store; the keys behind it
// are PG_TOO_SMALL, for a call with retry.
uint64_t pg_gather(const uintptr_t *stores, int waits, const char *keys, const uint32_t *ends, int n, int retry, char *vals, uint64_t used,
                   uint64_t cap, pg_result *results, pg_status *st);

// A decree and its history checksum; ballot 0: there is no checksum.
typedef struct {
    int64_t decree, ballot;
    uint64_t sum;
} pg_position;

// Tells the decree that an open store begins with.
void pg_begin(pg_store *s, int64_t decree);
// Writes a write batch given in RocksDB's representation, without WAL, and remembers the decree that it reaches. Without a batch it only
// does the latter. It never waits for flushes or compactions: the status is then Incomplete, and nothing was written.
// A position that is not ahead of the store leaves its decree as it is.
void pg_apply(pg_store *s, const char *rep, size_t len, pg_position to, pg_status *st);
// Whether writes are stopped, or else for how many microseconds the last one that was refused must be put off; 0: not at all.
// While writes are stopped or delayed, st receives the current background error.
int64_t pg_stall(pg_store *s, int *stopped, pg_status *st);

// The steps of a flush. The first gets all records to storage, the second writes down which decree they reach, not waiting, as pg_apply, and
// the third makes that durable.
void pg_flush_data(pg_store *s, pg_status *st);
void pg_note_decree(pg_store *s, pg_status *st);
void pg_flush_meta(pg_store *s, pg_status *st);
// Between two keys, the second exclusive; a length of 0 means no bound. level -1 leaves records on
// their levels; force rewrites the lowest level too.
void pg_compact(pg_store *s, int level, int force, const char *lower, size_t lower_len, const char *upper, size_t upper_len, pg_status *st);
// Rewrites all files of the meta family, which are tiny.
void pg_compact_meta(pg_store *s, pg_status *st);
// Moves table files into the store, on top of what it has. Each path ends with a zero byte. The
// memtables have no records.
void pg_ingest(pg_store *s, const char *paths, size_t len, pg_status *st);
// Makes a pg_compact that runs end soon, and every later one at once.
void pg_abort_compact(pg_store *s, int yes);
// Reads the flushed decree from storage and remembers it for pg_state_flushed.
int64_t pg_persisted_decree(pg_store *s, pg_status *st);
// Reads a meta record into buf; returns its length, which may be larger than cap, or -1 when there is none.
int64_t pg_meta_get(pg_store *s, const char *key, size_t key_len, char *buf, size_t cap, pg_status *st);
void pg_meta_put(pg_store *s, const char *key, size_t key_len, const char *value, size_t value_len, pg_status *st);
// Changes options of the data column family at run time: "name=value;name=value".
void pg_set_options(pg_store *s, const char *options, size_t len, pg_status *st);

// Suspends or resumes the deletion of obsolete files. Calls nest.
void pg_keep_files(pg_store *s, int keep, pg_status *st);

// Iterators. A length of 0 means no bound. now is that of engine.IterOptions.
pg_iter *pg_iter_new(pg_store *s, const char *lower, size_t lower_len, const char *upper, size_t upper_len, int flags,
                     uint32_t now, pg_status *st);
void pg_iter_free(pg_iter *it);

// PG_END: the range is exhausted. PG_MORE: a limit was reached before the end. PG_FULL: the next
// row needs `need` bytes and buf has fewer left. PG_BLOCKED: for the next row storage would have to
// be waited for.
enum { PG_END = 0, PG_MORE = 1, PG_FULL = 2, PG_BLOCKED = 3, PG_ERROR = 4 };
typedef struct {
	uint64_t used;    // bytes of buf in use, updated
	uint64_t rows;    // rows in buf, or counted, updated
	uint64_t bytes;   // of their keys and values, updated
	uint64_t expired; // how many of them are, updated
	uint64_t need;    // set with PG_FULL
	uint64_t dead;    // set: deleted or expired records passed lately, with fewer others
} pg_slice;
// Appends rows (u32 key length, u32 value length, key, value) to buf. A limit of 0 is none; max_bytes counts keys and
// values, max_us is looked at every 16 rows. value_cut > 0 cuts values to that length.
int pg_iter_next(pg_iter *it, char *buf, uint64_t cap, uint64_t max_rows, uint64_t max_bytes, int64_t max_us,
                 uint32_t value_cut, pg_slice *slice, pg_status *st);
// Passes rows without handing them out, under the same limits; now tells which are expired.
int pg_iter_count(pg_iter *it, uint32_t now, uint64_t max_rows, uint64_t max_bytes, int64_t max_us, pg_slice *slice, pg_status *st);

// Where the dead records are that the slice tells of, as views that die with the next call; a
// length of 0 means no bound. They are not counted again.
typedef struct {
	const char *lower;
	size_t lower_len;
	const char *upper;
	size_t upper_len;
} pg_range;
pg_range pg_iter_dead(pg_iter *it);

// For the offline tools: one table file, opened without a store. Views in a record die with the next call.
typedef struct pg_sst pg_sst;
typedef struct {
	const char *key;
	size_t key_len;
	const char *value;
	size_t value_len;
} pg_sst_record;
pg_sst *pg_sst_open(const pg_shared *shared, const char *path, size_t len, pg_status *st);
void pg_sst_free(pg_sst *f);
void pg_sst_verify(pg_sst *f, pg_status *st);
// Both return the length of the text, cut to cap.
size_t pg_sst_properties(pg_sst *f, char *buf, size_t cap, pg_status *st);
size_t pg_sst_family(pg_sst *f, char *buf, size_t cap, uint64_t *entries, pg_status *st);
void pg_sst_seek(pg_sst *f, const char *key, size_t len, pg_status *st);
// 1 with a record, 0 at the end. REQUIRES: pg_sst_seek.
int pg_sst_next(pg_sst *f, pg_sst_record *r, pg_status *st);
// Appends the next records to buf as pg_iter_next does.
int pg_sst_rows(pg_sst *f, char *buf, uint64_t cap, uint64_t max_bytes, pg_slice *slice, pg_status *st);
// How many records that are no plain values the file has: deletions, and those of whole ranges.
uint64_t pg_sst_others(pg_sst *f, pg_status *st);

// Reads a whole table file and verifies its checksums, without the block cache. It reads at most
// bytes_per_second (0: no limit), with direct set past the page cache where the file system allows
// that, and ends with ShutdownInProgress soon after *stop becomes nonzero.
void pg_sst_scrub(const pg_shared *shared, const char *path, size_t len, int64_t bytes_per_second, int direct, const int32_t *stop,
                  pg_status *st);
// Walks a file from its start, or with reverse from its end, up to the first unreadable record. Returns
// the length of the last key before it, of which cap bytes are copied, or -1 if there is no such key or record.
int64_t pg_sst_last_readable(pg_sst *f, int reverse, char *buf, size_t cap, pg_status *st);
// Whether a compaction has found a corrupt file since the last call.
int pg_state_take_corruption(pg_state *s);

#ifdef __cplusplus
}
#endif
#endif
