// Options that grocksdb lacks, lookups, apply, flush and compaction.

#include <rocksdb/convenience.h>
#include <rocksdb/env.h>
#include <rocksdb/options.h>
#include <rocksdb/table_properties.h>
#include <rocksdb/version.h>
#include <rocksdb/write_buffer_manager.h>

#include <algorithm>
#include <cstring>
#include <map>
#include <unordered_map>

#include "shim_watch.hh"

#include "shim_allowance.hh"
#include "shim_hold.hh"
#include "shim_internal.hh"

using rocksdb::ColumnFamilyHandle;
using rocksdb::DB;
using rocksdb::PinnableSlice;
using rocksdb::Slice;
using rocksdb::Status;

// The handles of RocksDB's C API, through which grocksdb works; db/c.cc defines them so.
struct rocksdb_t {
    DB *rep;
};
struct rocksdb_options_t {
    rocksdb::Options rep;
};
struct rocksdb_column_family_handle_t {
    ColumnFamilyHandle *rep;
};
struct rocksdb_cache_t {
    std::shared_ptr<rocksdb::Cache> rep;
};

struct pg_shared : pegasus::Counted {
    std::shared_ptr<rocksdb::WriteBufferManager> wbm;
    std::shared_ptr<pegasus::CacheLimit> cache;
    int64_t io_bytes_per_second;
    rocksdb::Env *env;
    const std::shared_ptr<pegasus::ClusterTime> time = std::make_shared<pegasus::ClusterTime>();
    std::unique_ptr<rocksdb::Env> store_env; // env with that time
    const std::shared_ptr<pegasus::WriteHold> hold = std::make_shared<pegasus::WriteHold>();

    // What limits the writes to a disk; grocksdb can give one to a single store only. nullptr: nothing.
    std::shared_ptr<rocksdb::RateLimiter> limiter(uint64_t disk)
    {
        if (io_bytes_per_second <= 0) {
            return nullptr;
        }
        std::lock_guard<std::mutex> lock(_mu);
        auto &l = _limiters[disk];
        if (l == nullptr) {
            l = pegasus::new_limiter(io_bytes_per_second, hold);
        }
        return l;
    }

    size_t limited_disks()
    {
        std::lock_guard<std::mutex> lock(_mu);
        return _limiters.size();
    }

private:
    std::mutex _mu;
    std::map<uint64_t, std::shared_ptr<rocksdb::RateLimiter>> _limiters;
};

namespace pegasus {

std::atomic<int64_t> live_objects{0};

void set_status(pg_status *out, const Status &s)
{
    if (s.ok()) {
        return;
    }
    out->code = s.code();
    out->subcode = s.subcode();
    std::string msg = s.ToString();
    size_t n = std::min(msg.size(), sizeof out->msg - 1);
    std::memcpy(out->msg, msg.data(), n);
    out->msg[n] = 0;
}

void set_exception(pg_status *out, const char *what) { set_status(out, Status::Aborted("exception", what)); }

namespace {

// Moves one looked-up value into the arena and sets the result. Returns the bytes of the arena then in use.
uint64_t deliver(const Status &s, const PinnableSlice &value, char *vals, uint64_t used, uint64_t cap, pg_result *r,
                 pg_status *st)
{
    *r = pg_result{};
    if (s.ok()) {
        r->len = uint32_t(value.size());
        if (value.size() > cap - used) {
            r->outcome = PG_TOO_SMALL;
            return used;
        }
        std::memcpy(vals + used, value.data(), value.size());
        r->off = uint32_t(used);
        r->outcome = PG_FOUND;
        return used + value.size();
    }
    if (s.IsNotFound()) {
        r->outcome = PG_NOT_FOUND;
    } else if (s.IsIncomplete() || s.IsBusy()) {
        r->outcome = PG_WOULD_BLOCK;
    } else {
        r->outcome = PG_FAILED;
        if (st->code == 0) {
            set_status(st, s);
        }
    }
    return used;
}

// Fetches the first lines of memory that a lookup in each of the stores needs.
void warm(pg_store *const *stores, int n)
{
    for (int i = 0; i < n; i++) {
        __builtin_prefetch(stores[i]);
    }
    for (int i = 0; i < n; i++) {
        if (stores[i] != nullptr) {
            __builtin_prefetch(static_cast<const void *>(stores[i]->db));
            __builtin_prefetch(static_cast<const void *>(stores[i]->data));
        }
    }
}

// Looks up key i in store_of(i), nullptr for none, waiting for no more than so many reads of
// storage. What the lookups of a group need of memory is fetched before the first. With done, which
// tells how many have been looked up, one that fails is the last.
template <typename F>
uint64_t cached_gets(F store_of, int waits, const char *keys, const uint32_t *ends, int n, char *vals, uint64_t used, uint64_t cap,
                     pg_result *results, pg_status *st, int *done)
{
    rocksdb::ReadOptions ro;
    NoWait no_wait(waits);
    Allowance allowance(waits == 0);
    PinnableSlice value;
    auto go_on = [&] { return done == nullptr || st->code == 0; };
    for (int first = 0; first < n && go_on(); first += walk_group) {
        pg_store *stores[walk_group];
        Slice slices[walk_group];
        Trail trails[walk_group];
        int m = std::min(n - first, walk_group);
        for (int i = 0; i < m; i++) {
            uint32_t start = first + i > 0 ? ends[first + i - 1] : 0;
            slices[i] = Slice(keys + start, ends[first + i] - start);
            stores[i] = store_of(first + i);
        }
        if (m > 1) {
            warm(stores, m);
            fetch_for_gets(stores, slices, m, trails);
        }
        for (int i = 0; i < m && go_on(); i++) {
            if (stores[i] != nullptr) {
                Reader reader(*stores[i]->memtable);
                Ahead ahead(m > 1 ? &trails[i] : nullptr);
                ro.fill_cache = stores[i]->keep_blocks.load(std::memory_order_relaxed);
                Status status = stores[i]->db->Get(ro, stores[i]->data, slices[i], &value);
                Allowance::spend(value.size());
                if (Allowance::take_refusal()) {
                    status = Status::Busy();
                }
                used = deliver(status, value, vals, used, cap, &results[first + i], st);
                value.Reset();
            }
            if (done != nullptr) {
                *done = first + i + 1;
            }
        }
    }
    return used;
}

// CompactRange requests a flush; see Watch::hard_error.
Status compact(pg_store *s, const rocksdb::CompactRangeOptions &co, ColumnFamilyHandle *family, const Slice *from, const Slice *to)
{
    Status error = s->state->watch->hard_error();
    if (!error.ok()) {
        return error;
    }
    error = s->db->CompactRange(co, family, from, to);
    // A cancelled compaction leaves its output behind.
    if (error.IsManualCompactionPaused() && s->db->DisableFileDeletions().ok()) {
        enable_file_deletions(s->db).PermitUncheckedError();
    }
    return error;
}

} // namespace
} // namespace pegasus

using pegasus::guarded;
using pegasus::last_sequence;
using pegasus::set_status;
using pegasus::unlogged;

extern "C" {

int pg_shim_assertions(void)
{
#ifdef NDEBUG
    return 0;
#else
    return 1;
#endif
}

int64_t pg_live_objects(void) { return pegasus::live_objects.load(); }

pg_shared *pg_shared_new(void *cache, uint64_t cache_bytes, uint64_t write_buffer_bytes, int64_t io_bytes_per_second, const char *key,
                         int encrypt, pg_status *st)
{
    return guarded(st, [&]() -> pg_shared * {
        auto s = std::make_unique<pg_shared>();
        // No stall by the manager: it would block an apply in a way that nobody is told of. Past its limit each store that
        // is written to is flushed; one that is idle keeps its memtable.
        s->wbm = std::make_shared<rocksdb::WriteBufferManager>(write_buffer_bytes);
        s->io_bytes_per_second = io_bytes_per_second;
        s->env = pegasus::table_env(key, encrypt != 0);
        s->store_env = pegasus::new_store_env(s->env, s->time);
        s->cache = std::make_shared<pegasus::CacheLimit>(static_cast<rocksdb_cache_t *>(cache)->rep, cache_bytes);
        return s.release();
    });
}

uint64_t pg_shared_memtable_bytes(const pg_shared *s) { return s->wbm->memory_usage(); }

void pg_shared_limit_memtables(pg_shared *s, uint64_t bytes)
{
    s->wbm->SetBufferSize(bytes);
    s->cache->keep();
}

uint64_t pg_shared_limited_disks(pg_shared *s) { return s->limited_disks(); }

void pg_shared_hold(pg_shared *s, const char *thread_name, size_t size) { s->hold->set(size == 0 ? "" : std::string(thread_name, size)); }

int pg_shared_held(pg_shared *s) { return s->hold->waiting(); }

void pg_shared_set_time(pg_shared *s, int64_t micros, int confirmed) { s->time->set(micros, confirmed != 0); }

int64_t pg_shared_time(const pg_shared *s) { return s->time->unix_micros(); }

void pg_shared_free(pg_shared *s) { delete s; }

void *pg_shared_env(const pg_shared *s) { return s->env; }

pg_state *pg_state_new(const pg_shared *shared, uint32_t data_version, pg_status *st)
{
    return guarded(st, [&]() -> pg_state * {
        auto s = std::make_unique<pg_state>();
        s->s = std::make_shared<pegasus::State>();
        s->s->time = shared->time;
        s->s->data_version = data_version;
        return s.release();
    });
}

void pg_state_free(pg_state *s) { delete s; }

void pg_state_set_table(pg_state *s, uint32_t default_ttl, int32_t partition_version, int32_t partition_index)
{
    s->s->default_ttl = default_ttl;
    s->s->partition = uint64_t(uint32_t(partition_version)) << 32 | uint32_t(partition_index);
}

void pg_state_set_rules(pg_state *s, const char *rules, size_t len)
{
    pg_status unused{};
    guarded(&unused, [&] {
        auto parsed = pegasus::parse_rules(rules, len);
        std::lock_guard<std::mutex> lock(s->s->rules_mu);
        if (parsed != nullptr) {
            s->s->had_rules = true;
        }
        s->s->rules = std::move(parsed);
        s->s->rules_version++;
        return 0;
    });
}

void pg_state_set_redis(pg_state *s, int redis) { s->s->watch->redis = redis; }

void pg_state_set_data_version(pg_state *s, uint32_t data_version) { s->s->data_version = data_version; }

uint32_t pg_state_stalled(const pg_state *s) { return s->s->watch->stalled.load() != 0; }

uint32_t pg_state_dropped_expiry(const pg_state *s) { return s->s->dropped_expiry.load(); }

int pg_state_take_corruption(pg_state *s) { return s->s->watch->corruption.exchange(false); }

void pg_state_set_limits(pg_state *s, uint64_t memtables, uint64_t level0)
{
    s->s->watch->max_memtables = memtables;
    s->s->watch->max_level0 = level0;
}

int64_t pg_state_flushed(const pg_state *s) { return s->s->watch->flushed.load(); }

void pg_options_files(void *opts, const pg_shared *shared) { static_cast<rocksdb_options_t *>(opts)->rep.env = shared->env; }

void pg_options_database(void *opts, pg_shared *shared, uint64_t disk, const pg_state *state, const char *log_dir, size_t len)
{
    rocksdb::Options &o = static_cast<rocksdb_options_t *>(opts)->rep;
    o.env = shared->store_env.get();
    o.write_buffer_manager = shared->wbm;
    o.rate_limiter = shared->limiter(disk);
    // RocksDB's own choice, but twice as much: pg_stall says why.
    o.delayed_write_rate = 2 * uint64_t(o.rate_limiter != nullptr ? o.rate_limiter->GetBytesPerSecond() : 16 << 20);
    // RocksDB 7.8 may commit the flushes of a column family out of their order after one has failed, and delete the file of another, if
    // several run at once. One at a time is enough: it takes all memtables that wait. Those of other stores run beside it.
    o.max_background_flushes = 1;
    o.max_background_compactions = o.max_background_jobs - 1;
    // Newer versions of RocksDB have other defaults: opening a store would fail where the disk has no room for the file that notes its
    // options, and stores that were made from one seed would share their identity.
    o.fail_if_options_file_error = false;
    o.write_dbid_to_manifest = false;
    // Close must not flush: what is not flushed comes back from the shard log, and a close must be quick.
    o.avoid_flush_during_shutdown = true;
    // A memtable has fewer records than it was given: see shim_memtable.cc.
    o.flush_verify_memtable_count = false;
    // The periodic search for stray files would list the directory under RocksDB's mutex. Opening
    // the store, a failed job and enable_file_deletions search for them too.
    o.delete_obsolete_files_period_micros = UINT64_MAX / 2;
    o.listeners.push_back(pegasus::new_listener(state->s->watch, shared->cache));
    o.info_log = pegasus::new_logger(log_dir, len);
}

void pg_options_data(void *opts, const pg_state *state, int prefix, int memtable)
{
    rocksdb::Options &o = static_cast<rocksdb_options_t *>(opts)->rep;
    o.compaction_filter_factory = pegasus::new_filter_factory(state->s);
#if ROCKSDB_MAJOR >= 9
    // Decompression is almost a third of an uncached get, so a block of the last level stays raw
    // unless it shrinks by a fifth. The default, an eighth, is reached by the keys and headers of
    // small incompressible values.
    o.bottommost_compression_opts.max_compressed_bytes_per_kb = 1024 * 4 / 5;
#endif
    if (memtable) {
        o.memtable_factory = pegasus::new_memtable_factory(state->s->memtable);
    }
    if (prefix) {
        o.prefix_extractor = pegasus::new_hash_key_transform();
    }
}

pg_store *pg_store_new(void *db, void *data, void *meta, pg_state *state, pg_status *st)
{
    return guarded(st, [&]() -> pg_store * {
        auto s = std::make_unique<pg_store>();
        s->db = static_cast<rocksdb_t *>(db)->rep;
        s->data = static_cast<rocksdb_column_family_handle_t *>(data)->rep;
        s->meta = static_cast<rocksdb_column_family_handle_t *>(meta)->rep;
        s->state = state->s;
        s->memtable = state->s->memtable;
        s->prefix = s->db->GetOptions(s->data).prefix_extractor != nullptr;
        s->state->watch->open(s->db, s->data, s->meta);
        std::lock_guard<std::shared_mutex> lock(s->state->store_mu);
        s->state->store = s.get();
        return s.release();
    });
}

uint64_t pg_range_deletions(pg_store *s, pg_status *st)
{
    return guarded(st, [&]() -> uint64_t {
        rocksdb::TablePropertiesCollection files;
        set_status(st, s->db->GetPropertiesOfAllTables(s->data, &files));
        uint64_t n = 0;
        for (const auto &file : files) {
            n += file.second->num_range_deletions;
        }
        s->range_deletions = n > 0;
        return n;
    });
}

void pg_store_keep_blocks(pg_store *s, int keep) { s->keep_blocks = keep != 0; }

void pg_store_free(pg_store *s)
{
    {
        std::lock_guard<std::shared_mutex> lock(s->state->store_mu);
        s->state->store = nullptr;
    }
    s->state->watch->close();
    delete s;
}

// What must not wait is a loop of Gets: of a batch with a key that would, RocksDB's MultiGet gives
// up more than that key, and 7.8 says of some that they are there and gives no value. Where
// blocking is allowed it is the better call, for it reads neighbouring blocks at once and cached
// ones for less.
uint64_t pg_multiget(pg_store *s, const pg_snapshot *snapshot, const char *keys, const uint32_t *ends, int n, int flags, int retry,
                     char *vals, uint64_t used, uint64_t cap, pg_result *results, pg_status *st)
{
    // RocksDB cuts batches to 32 keys itself. engine.AtomicKeys must not be larger.
    constexpr int chunk = 32;
    auto key = [&](int i) {
        uint32_t start = i > 0 ? ends[i - 1] : 0;
        return Slice(keys + start, ends[i] - start);
    };
    auto wanted = [&](int i) { return !retry || results[i].outcome == PG_TOO_SMALL; };
    try {
        if (flags & PG_CACHE_ONLY) {
            return pegasus::cached_gets([&](int i) { return wanted(i) ? s : nullptr; }, 0, keys, ends, n, vals, used, cap, results, st,
                                        nullptr);
        }
        pegasus::Reader reader(*s->memtable);
        rocksdb::ReadOptions ro;
        ro.snapshot = snapshot != nullptr ? snapshot->state : nullptr;
        ro.fill_cache = s->keep_blocks;
        if (n == 1) {
            PinnableSlice value;
            return pegasus::deliver(s->db->Get(ro, s->data, key(0), &value), value, vals, used, cap, &results[0], st);
        }
        Slice slices[chunk];
        int index[chunk];
        PinnableSlice values[chunk];
        Status statuses[chunk];
        for (int i = 0; i < n;) {
            int m = 0;
            for (; i < n && m < chunk; i++) {
                if (wanted(i)) {
                    slices[m] = key(i);
                    index[m++] = i;
                }
            }
            s->db->MultiGet(ro, s->data, m, slices, values, statuses);
            for (int j = 0; j < m; j++) {
                used = pegasus::deliver(statuses[j], values[j], vals, used, cap, &results[index[j]], st);
                values[j].Reset();
            }
        }
    } catch (const std::exception &e) {
        pegasus::set_exception(st, e.what());
        for (int i = 0; i < n; i++) {
            if (results[i].outcome != PG_FOUND) {
                results[i] = pg_result{0, 0, PG_FAILED, {}};
            }
        }
    }
    return used;
}

uint64_t pg_gather(const uintptr_t *stores, int waits, const char *keys, const uint32_t *ends, int n, int retry, char *vals, uint64_t used,
                   uint64_t cap, pg_result *results, pg_status *st)
{
    auto store_of = [&](int i) {
        return !retry || results[i].outcome == PG_TOO_SMALL ? reinterpret_cast<pg_store *>(stores[i]) : nullptr;
    };
    int done = 0;
    try {
        used = pegasus::cached_gets(store_of, waits < 0 ? pegasus::NoWait::unlimited : waits, keys, ends, n, vals, used, cap, results, st, &done);
        for (; !retry && done < n; done++) {
            if (stores[done] != 0) {
                results[done] = pg_result{0, 0, PG_TOO_SMALL, {}};
            }
        }
    } catch (const std::exception &e) {
        pegasus::set_exception(st, e.what());
        for (int i = done; i < n; i++) {
            if (stores[i] != 0 && results[i].outcome != PG_FOUND) {
                results[i] = pg_result{0, 0, PG_FAILED, {}};
            }
        }
    }
    return used;
}

void pg_apply(pg_store *s, const char *rep, size_t len, pg_position to, pg_status *st)
{
    guarded(st, [&] {
        uint64_t last_record = 0;
        if (len > 0) {
            pegasus::Plan plan(rep, len);
            s->batch.assign(rep, len);
            pegasus::Alone alone(*s->memtable);
            pegasus::DeadRanges::Write write(s->dead, {rep, len}, alone.achieved());
            Status status = s->db->Write(unlogged(), &s->batch);
            if (!status.ok()) {
                s->state->watch->refused = len;
                set_status(st, status);
                return 0;
            }
            write.succeeded();
            last_record = last_sequence(s->batch);
        }
        s->state->watch->applied_up_to(to, last_record);
        return 0;
    });
}

// RocksDB makes a writer that lags wait for as long as its last batch takes at the rate it allows now, and then lets it write. One that
// does not wait pays all the same, and has to pay once more when it comes back: so it waits for twice as long, at twice the rate.
int64_t pg_stall(pg_store *s, int *stopped, pg_status *st)
{
    return guarded(st, [&]() -> int64_t {
        uint64_t value = 0;
        *stopped = s->db->GetIntProperty(s->data, DB::Properties::kIsWriteStopped, &value) && value != 0;
        if (!*stopped && (!s->db->GetIntProperty(s->data, DB::Properties::kActualDelayedWriteRate, &value) || value == 0)) {
            return 0;
        }
        // The flush or compaction that would end the stall may have failed.
        set_status(st, s->state->watch->background_error());
        if (*stopped) {
            return 0;
        }
        return int64_t(2e6 * double(s->state->watch->refused.load()) / double(value)) + 1000; // it counts in milliseconds
    });
}

void pg_begin(pg_store *s, int64_t decree) { s->state->watch->begin(decree); }

void pg_flush_data(pg_store *s, pg_status *st)
{
    guarded(st, [&] {
        set_status(st, s->state->watch->flush_data());
        return 0;
    });
}

void pg_note_decree(pg_store *s, pg_status *st)
{
    guarded(st, [&] {
        set_status(st, s->state->watch->note());
        return 0;
    });
}

void pg_flush_meta(pg_store *s, pg_status *st)
{
    guarded(st, [&] {
        set_status(st, s->state->watch->flush_meta());
        return 0;
    });
}

void pg_compact(pg_store *s, int level, int force, const char *lower, size_t lower_len, const char *upper, size_t upper_len, pg_status *st)
{
    guarded(st, [&] {
        rocksdb::CompactRangeOptions co;
        // Other work of this store goes on beside it.
        co.exclusive_manual_compaction = false;
        // The lowest level too: that is where records expire.
        co.bottommost_level_compaction = force ? rocksdb::BottommostLevelCompaction::kForceOptimized
                                               : rocksdb::BottommostLevelCompaction::kSkip;
        co.canceled = &s->abort_compact;
        co.change_level = level >= 0;
        co.target_level = level;
        Slice from(lower, lower_len), to(upper, upper_len);
        set_status(st, pegasus::compact(s, co, s->data, lower_len > 0 ? &from : nullptr, upper_len > 0 ? &to : nullptr));
        return 0;
    });
}

void pg_compact_meta(pg_store *s, pg_status *st)
{
    guarded(st, [&] {
        rocksdb::CompactRangeOptions co;
        co.exclusive_manual_compaction = false;
        co.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForceOptimized;
        co.canceled = &s->abort_compact;
        set_status(st, pegasus::compact(s, co, s->meta, nullptr, nullptr));
        return 0;
    });
}

void pg_keep_files(pg_store *s, int keep, pg_status *st)
{
    guarded(st, [&] {
        set_status(st, keep ? s->db->DisableFileDeletions() : pegasus::enable_file_deletions(s->db));
        return 0;
    });
}

void pg_abort_compact(pg_store *s, int yes) { s->abort_compact = yes; }

void pg_store_stop(pg_store *s)
{
    // First what runs by itself: before 8.0 a compaction by hand that waits for it cannot be ended.
    rocksdb::CancelAllBackgroundWork(s->db, false);
    s->state->watch->stopping = true;
    s->db->DisableManualCompaction();
}

int64_t pg_persisted_decree(pg_store *s, pg_status *st)
{
    return guarded(st, [&]() -> int64_t {
        Status status;
        int64_t decree = s->state->watch->persisted(&status);
        set_status(st, status);
        return decree;
    });
}

int64_t pg_meta_get(pg_store *s, const char *key, size_t key_len, char *buf, size_t cap, pg_status *st)
{
    return guarded(st, [&]() -> int64_t {
        std::string value;
        Status status = s->db->Get(rocksdb::ReadOptions(), s->meta, Slice(key, key_len), &value);
        if (status.IsNotFound()) {
            return -1;
        }
        set_status(st, status);
        std::memcpy(buf, value.data(), std::min(cap, value.size()));
        return int64_t(value.size());
    });
}

void pg_meta_put(pg_store *s, const char *key, size_t key_len, const char *value, size_t value_len, pg_status *st)
{
    guarded(st, [&] {
        set_status(st, s->state->watch->put(Slice(key, key_len), Slice(value, value_len)));
        return 0;
    });
}

void pg_set_options(pg_store *s, const char *options, size_t len, pg_status *st)
{
    guarded(st, [&] {
        std::unordered_map<std::string, std::string> map;
        Status status = rocksdb::StringToMap(std::string(options, len), &map);
        if (!status.ok()) {
            set_status(st, status);
            return 0;
        }
        // Before 9.6 RocksDB may take a manifest for the valid one that found no space, and delete the one that is. So nothing is
        // deleted until one was written.
        std::lock_guard<std::mutex> lock(s->options_mu);
        if (!s->keeps_files) {
            set_status(st, s->db->DisableFileDeletions());
            s->keeps_files = st->code == 0;
        }
        if (s->keeps_files) {
            status = s->db->SetOptions(s->data, map);
            set_status(st, status);
            if (!status.IsIOError()) {
                s->keeps_files = false;
                set_status(st, pegasus::enable_file_deletions(s->db));
            }
        }
        return 0;
    });
}

} // extern "C"
