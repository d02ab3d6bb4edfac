// What the files of the shim share. See shim.h for the contract.
#pragma once

#include <rocksdb/compaction_filter.h>
#include <rocksdb/db.h>
#include <rocksdb/memtablerep.h>
#include <rocksdb/rate_limiter.h>
#include <rocksdb/slice_transform.h>
#include <rocksdb/write_batch.h>

#include <atomic>
#include <chrono>
#include <climits>
#include <cstring>
#include <exception>
#include <functional>
#include <memory>
#include <mutex>
#include <new>
#include <shared_mutex>
#include <string>
#include <vector>

#include "shim.h"
#include "shim_dead.hh"
#include "shim_time.hh"

namespace pegasus {

extern std::atomic<int64_t> live_objects;

// Counts the objects that Go owns.
struct Counted {
    Counted() { live_objects.fetch_add(1, std::memory_order_relaxed); }
    ~Counted() { live_objects.fetch_sub(1, std::memory_order_relaxed); }
    Counted(const Counted &) = delete;
    Counted &operator=(const Counted &) = delete;
};

void set_status(pg_status *out, const rocksdb::Status &s);
void set_exception(pg_status *out, const char *what);

// Runs f so that no exception (in practice std::bad_alloc) crosses into Go, which would end the process.
template <typename F>
auto guarded(pg_status *st, F f) -> decltype(f())
{
    try {
        return f();
    } catch (const std::exception &e) {
        set_exception(st, e.what());
    } catch (...) {
        set_exception(st, "unknown exception");
    }
    return decltype(f())();
}

// engine.Rules, read from its encoding.
struct Rule {
    uint8_t kind = 0;
    uint8_t match = 0;
    uint32_t start = 0;
    uint32_t stop = 0;
    std::string pattern;
};
struct Operation {
    uint8_t op = 0;
    uint32_t value = 0;
    std::vector<Rule> rules;
};
using Rules = std::vector<Operation>;

// Where the memtable that is being written may be found, for walks ahead of the searches that need it.
class SkipList;
struct ActiveList {
    std::atomic<SkipList *> list{nullptr};
    std::atomic<int> users{0}; // a list does not go while there are any
    std::atomic<uint32_t> readers{0}; // of the store, see Reader and Alone
};

// While it lives, the memtable keeps every version of a row. It is made before RocksDB is asked for
// a record or an iterator, and waits for a write that is Alone.
class Reader
{
public:
    explicit Reader(ActiveList &a);
    ~Reader() { _active.readers.fetch_sub(1, std::memory_order_release); }
    Reader(const Reader &) = delete;
    Reader &operator=(const Reader &) = delete;

private:
    ActiveList &_active;
};

// If the store has no Reader, it gets none while this lives, and what the thread writes may take
// the place of earlier versions.
class Alone
{
public:
    explicit Alone(ActiveList &a);
    ~Alone();
    Alone(const Alone &) = delete;
    Alone &operator=(const Alone &) = delete;
    // Whether the store had no Reader.
    bool achieved() const;

private:
    ActiveList &_active;
};

// Keeps a list from going away. Only for a few microseconds: a thread of RocksDB may wait for it.
class Pinned
{
public:
    explicit Pinned(ActiveList &a) : _active(a)
    {
        _active.users.fetch_add(1);
        _list = _active.list.load();
    }
    ~Pinned() { _active.users.fetch_sub(1, std::memory_order_release); }
    Pinned(const Pinned &) = delete;
    Pinned &operator=(const Pinned &) = delete;
    const SkipList *list() const { return _list; }

private:
    ActiveList &_active;
    const SkipList *_list;
};

std::shared_ptr<rocksdb::MemTableRepFactory> new_memtable_factory(std::shared_ptr<ActiveList> active);
// How many searches go in step. A processor has ten to sixteen lines of memory on their way at once.
constexpr int walk_group = 16;

constexpr int max_height = 12;
struct Node;
// Where the walk ahead of a search ended in a list: of every level a node before the key, the head where there is none. What is inserted
// later may come behind them.
struct Trail {
    uint64_t list; // its number, which no other ever has: a trail is of no use for another, also where its memory was; 0: none
    Node *before[max_height];
};

// Walks ahead of the inserts of a batch, which end there as long as it lives, on its thread. The bytes of the batch stay with the caller.
class Plan
{
public:
    // rep must come from Store.compose: its records are read without bounds checks.
    Plan(const char *rep, size_t len);
    ~Plan();
    Plan(const Plan &) = delete;
    Plan &operator=(const Plan &) = delete;
    // The preparation for one insert. At most one field is set.
    struct Step {
        const Trail *trail;
        Node *row; // a version of its row, whose place the record can probably take
        bool near; // it follows another one of its hash key, or its whole window follows the last insert
    };
    // Returns the step of the record that is inserted next.
    Step next(const rocksdb::Slice &key, const SkipList *list);

private:
    // Reads the keys of the next window, and reports whether they ascend.
    bool read_window();
    void find_overwrites(const SkipList *list);
    void walk_window(const SkipList *list);
    rocksdb::Slice key_at(int i) const { return {_records[i].data, _records[i].len}; }

    static constexpr size_t header = 12; // of a batch; it ends with the number of records
    // A batch is walked in windows of so many keys, whose nodes stay in the L2 cache until they are needed.
    static constexpr int max_ahead = 256;
    const char *_rest, *_end; // the records after the window
    int _n = 0, _at = 0;
    struct { // nothing that a constructor would touch for each batch
        const char *data;
        size_t len, value_len;
        Node *row; // see Step; its trail has only the number of the list
        bool near; // right behind the one before, most likely: it has no trail
        Trail trail;
    } _records[max_ahead];
};

// Walks ahead of the lookup of keys[i] in stores[i], i < n <= walk_group; nullptr is left out. Every trail is set.
void fetch_for_gets(pg_store *const *stores, const rocksdb::Slice *keys, int n, Trail *trails);

// While it lives a lookup of its thread begins where the trail ends.
class Ahead
{
public:
    explicit Ahead(const Trail *trail);
    ~Ahead();
    Ahead(const Ahead &) = delete;
    Ahead &operator=(const Ahead &) = delete;
};

// Iterators that the thread makes while this lives read what a sequence number and those below it
// have written, and may read more. Flushes, which want every version, are made without.
class Sees
{
public:
    explicit Sees(uint64_t sequence);
    ~Sees();
    Sees(const Sees &) = delete;
    Sees &operator=(const Sees &) = delete;
};

class Watch;
std::shared_ptr<Watch> new_watch();

// Shared by the owner, the event listener and the compaction filter; the last one frees it.
struct State {
    std::shared_ptr<const ClusterTime> time; // the server's

    // Settings of the compaction filter.
    std::atomic<uint32_t> data_version{1};
    std::atomic<uint32_t> default_ttl{0};
    // Version (high half) and index of the partition in one word: a filter that took the one from before and the other
    // from after a split would drop live records.
    std::atomic<uint64_t> partition{uint64_t(-1) << 32};

    // Replaced whole, under rules_mu. nullptr: none.
    mutable std::mutex rules_mu;
    std::shared_ptr<const Rules> rules;
    std::atomic<uint64_t> rules_version{0}; // lets the filter notice a change without the lock
    std::atomic<bool> had_rules{false};

    mutable std::atomic<uint32_t> dropped_expiry{0}; // engine.Upkeep.DroppedExpiry

    // Where the filter looks up the heads of Redis keys; nullptr during opening and closing.
    mutable std::shared_mutex store_mu;
    pg_store *store = nullptr;

    const std::shared_ptr<ActiveList> memtable = std::make_shared<ActiveList>();

    // What RocksDB's threads tell of the store, and how far it is on storage; see shim_watch.hh.
    const std::shared_ptr<Watch> watch = new_watch();
};

// While it lives, reads of table files by its thread fail with Busy where they would have to wait
// for storage, but for the first few.
class NoWait
{
public:
    explicit NoWait(int waits = 0);
    ~NoWait();
    NoWait(const NoWait &) = delete;
    NoWait &operator=(const NoWait &) = delete;

    static constexpr int unlimited = INT_MAX;

private:
    const int _before;
};

// While it lives, table files that its thread opens are read at a limited rate; see pg_sst_scrub.
// They must be closed before it ends.
class Scrub
{
public:
    Scrub(int64_t bytes_per_second, bool direct, const int32_t *stop);
    ~Scrub();
    Scrub(const Scrub &) = delete;
    Scrub &operator=(const Scrub &) = delete;

    // Waits until n more bytes may be read. Returns false when the scrub is to stop.
    bool pace(size_t n);
    bool stopped() const { return __atomic_load_n(_stop, __ATOMIC_RELAXED) != 0; }

    const bool direct;

private:
    const int64_t _rate;
    const int32_t *const _stop;
    std::chrono::steady_clock::time_point _next = std::chrono::steady_clock::now();
};

// How many table files are open, and what each takes of memory beside the block cache: its
// descriptor, its properties and RocksDB's reader.
extern std::atomic<size_t> open_tables;
constexpr size_t table_memory = 8 << 10;

// The environment of all stores of a server; its table files obey NoWait. key, of 32 bytes or
// nullptr, is that of the server; with encrypt new files are encrypted, and else only old ones read.
rocksdb::Env *table_env(const char *key, bool encrypt);

class WriteHold;
std::shared_ptr<rocksdb::RateLimiter> new_limiter(int64_t bytes_per_second, std::shared_ptr<WriteHold> hold);

// Runs a short file operation on the one thread that the process has for them. It does not block.
void in_background(std::function<void()> job);

// RocksDB lists a directory and asks for the size of a flushed file while it holds its mutex, which
// event loops need too. These get the answer beforehand, for the next such call on this thread.
void prefetch_listing(rocksdb::FileSystem &files, const std::string &dir);
void prefetch_size(rocksdb::FileSystem &files, const std::string &name);
void discard_prefetched();

// Allows what DB::DisableFileDeletions forbids, and deletes the files that are obsolete.
rocksdb::Status enable_file_deletions(rocksdb::DB *db);

inline bool expired(uint32_t expire, uint32_t now) { return expire > 0 && expire <= now; }

// Tells whether a value with this expiry is what BatchBuilder.Tombstone writes.
inline bool is_tombstone(uint32_t data_version, const rocksdb::Slice &value, uint32_t expire)
{
    const size_t header = data_version == 1 ? 12 : 13;
    return data_version != 0 && expire == 1 && value.size() >= header && (value[header - 1] & 1);
}

// The expiry of a stored value; 0 if it has none or is malformed.
inline uint32_t expiry_of(uint32_t data_version, const rocksdb::Slice &value)
{
    uint32_t expire = 0;
    if (value.size() >= (data_version == 0 ? 4 : data_version == 1 ? 12 : 13)) {
        std::memcpy(&expire, value.data() + (data_version == 2), sizeof expire);
    }
    return __builtin_bswap32(expire);
}

inline bool is_tombstone(uint32_t data_version, const rocksdb::Slice &value)
{
    return is_tombstone(data_version, value, expiry_of(data_version, value));
}

std::shared_ptr<const rocksdb::SliceTransform> new_hash_key_transform();
// nullptr when the bytes are not the encoding of any rules, or of none.
std::shared_ptr<const Rules> parse_rules(const char *p, size_t len);
std::shared_ptr<rocksdb::CompactionFilterFactory> new_filter_factory(std::shared_ptr<State> state);

// Length of the hash key's part of a raw key, or 0 when the bytes are no raw key.
inline size_t hash_key_part(const rocksdb::Slice &key)
{
    if (key.size() < 2) {
        return 0;
    }
    auto p = reinterpret_cast<const unsigned char *>(key.data());
    size_t n = 2 + (size_t(p[0]) << 8 | p[1]);
    return n <= key.size() ? n : 0;
}

// A write batch whose bytes are replaced for every use: keeps its memory from one apply to the next, which a batch made
// from a string would not.
class RawBatch : public rocksdb::WriteBatch
{
public:
    RawBatch() : RawBatch(std::string(12, '\0')) {}
    void assign(const char *rep, size_t len)
    {
        std::string own = std::move(rep_);
        own.assign(rep, len);
        // Made anew, because a batch notes what kinds of records it has once RocksDB asked for
        // that.
        this->~RawBatch();
        new (this) RawBatch(std::move(own));
    }

private:
    explicit RawBatch(std::string &&rep) : rocksdb::WriteBatch(std::move(rep)) {}
};

} // namespace pegasus

struct pg_state : pegasus::Counted {
    std::shared_ptr<pegasus::State> s;
};

struct pg_store : pegasus::Counted {
    rocksdb::DB *db;
    rocksdb::ColumnFamilyHandle *data;
    rocksdb::ColumnFamilyHandle *meta;
    std::shared_ptr<pegasus::ActiveList> memtable; // the state's, at hand
    std::shared_ptr<pegasus::State> state;
    pegasus::RawBatch batch;
    std::atomic<bool> keep_blocks{true};
    std::atomic<bool> abort_compact{false};
    std::atomic<bool> range_deletions{false}; // there are some
    std::mutex options_mu;
    bool keeps_files = false; // since options could not be set; guarded by options_mu
    bool prefix;
    pegasus::DeadRanges dead;
};

struct pg_snapshot : pegasus::Counted {
    explicit pg_snapshot(pg_store *s) : store(s), reader(*s->memtable), writes(s->dead.writes()), state(s->db->GetSnapshot()) {}
    ~pg_snapshot() { store->db->ReleaseSnapshot(state); }

    pg_store *const store;
    pegasus::Reader reader; // comes first: without it the memtable overwrites versions in place
    const uint64_t writes;  // see DeadRanges
    const rocksdb::Snapshot *const state;
};
