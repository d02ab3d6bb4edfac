// Iterators: a slice of rows per call, straight into the caller's arena.

#include <rocksdb/perf_context.h>

#include <chrono>
#include <cstring>

#include "shim_allowance.hh"
#include "shim_live.hh"
#include "shim_snapshot.h"

using rocksdb::Slice;

struct pg_iter : pegasus::Counted {
    explicit pg_iter(pegasus::ActiveList &memtable) : reader(memtable) {}

    pegasus::Reader reader;
    std::string lower, upper;
    Slice lower_slice, upper_slice; // RocksDB keeps pointers to these
    pegasus::Merged it;
    pegasus::LiveRows live_rows{it}; // moves it, if live_only
    bool live_only = false;
    bool reverse = false;
    bool sought = false;
    bool no_wait = false;

    const pegasus::State *state;
    // What was passed since from, while more of it is dead than not; from is empty where the walk
    // began.
    uint64_t dead = 0, live = 0;
    std::string from, told; // and where that was which was told of last
};

namespace {

// How many records of all kinds an iterator that must not wait may skip in one step: some hundred
// microseconds.
constexpr uint64_t most_skipped = 2048;

// After so many, an iterator that may wait returns an empty slice, so that its caller can give up.
constexpr uint64_t most_searched = 64 << 10;

constexpr size_t scan_readahead = 128 << 10;

// Rows between two readings of the clock: a row costs some hundred nanoseconds.
constexpr uint64_t rows_per_clock = 16;

// Tells whether all of [lower, upper) has one hash key, so that the prefix filters of whole files may be asked.
bool one_prefix(const Slice &lower, const Slice &upper)
{
    size_t n = pegasus::hash_key_part(lower);
    if (n == 0 || upper.empty()) {
        return false;
    }
    std::string next(lower.data(), n);
    while (!next.empty() && next.back() == '\xff') {
        next.pop_back();
    }
    if (next.empty()) {
        return false;
    }
    next.back() = char(next.back() + 1);
    return upper.compare(next) <= 0;
}

// Counts the dead records that one call passes: those that RocksDB skips as deleted, and the
// expired ones among the rows.
class DeadRecords
{
public:
    DeadRecords(pg_iter *p, uint32_t now)
        : _p(p),
          _deleted(rocksdb::get_perf_context()->internal_delete_skipped_count),
          _now(now),
          _version(p->state->data_version)
    {
    }

    void row(const Slice &value)
    {
        const uint32_t expire = pegasus::expiry_of(_version, value);
        if (pegasus::expired(expire, _now)) {
            _expired++;
            _tombstones += pegasus::is_tombstone(_version, value, expire);
        }
    }

    uint64_t expired() const { return _expired; }

    // To be called once, with the number of rows.
    uint64_t sum(uint64_t rows)
    {
        // A compaction would not drop the tombstones.
        _p->dead += rocksdb::get_perf_context()->internal_delete_skipped_count - _deleted + _expired - _tombstones;
        _p->dead += _p->live_rows.take_expired();
        _p->live += rows - _expired;
        if (_p->dead <= _p->live && _p->it.valid()) {
            _p->dead = _p->live = 0;
            _p->from.assign(_p->it.key().data(), _p->it.key().size());
        }
        return _p->dead;
    }

private:
    pg_iter *const _p;
    const uint64_t _deleted;
    const uint32_t _now;
    const uint32_t _version;
    uint64_t _expired = 0;
    uint64_t _tombstones = 0;
};

void put_u32(char *p, size_t v)
{
    auto u = uint32_t(v);
    std::memcpy(p, &u, sizeof u);
}

void seek(pg_iter *p)
{
    p->sought = true;
    if (p->live_only) {
        p->live_rows.start();
    } else if (p->reverse) {
        // The upper bound is exclusive, and RocksDB starts below it by itself.
        p->it.seek_last();
    } else {
        p->it.seek(p->lower_slice);
    }
}

// Hands records to visit, which takes a key and a value and returns false where they find no room,
// until the range or a limit is reached. slice counts them.
template <typename Visit>
int walk(pg_iter *p, uint64_t max_rows, uint64_t max_bytes, int64_t max_us, uint32_t now, pg_slice *slice, pg_status *st, Visit visit)
{
    pegasus::NoWait no_wait(p->no_wait ? 0 : pegasus::NoWait::unlimited);
    pegasus::Allowance allowance(p->no_wait);
    DeadRecords dead(p, now);
    const uint64_t before = slice->rows;
    auto step = [&]() -> int {
        pegasus::Merged &it = p->it;
        if (!p->sought) {
            seek(p);
        }
        std::chrono::steady_clock::time_point deadline;
        if (max_us > 0) {
            deadline = std::chrono::steady_clock::now() + std::chrono::microseconds(max_us);
        }
        pegasus::LiveRows &live = p->live_rows;
        while (live.searching() || live.valid()) {
            if ((max_rows > 0 && slice->rows >= max_rows) || (max_bytes > 0 && slice->rows > 0 && slice->bytes >= max_bytes) ||
                (max_us > 0 && slice->rows > 0 && slice->rows % rows_per_clock == 0 && std::chrono::steady_clock::now() >= deadline)) {
                return PG_MORE;
            }
            if (live.searching()) {
                if (!live.search(p->no_wait ? most_skipped : most_searched)) {
                    return p->no_wait && slice->rows == 0 ? PG_BLOCKED : PG_MORE;
                }
                continue;
            }
            Slice key = it.key(), value = it.value();
            if (!visit(key, value)) {
                return !pegasus::Allowance::take_refusal() ? PG_FULL : slice->rows > 0 ? PG_MORE : PG_BLOCKED;
            }
            if (!p->live_only || live.may_expire()) {
                dead.row(value);
            }
            slice->rows++;
            if (p->live_only) {
                live.advance();
            } else if (p->reverse) {
                it.prev();
            } else {
                it.next();
            }
        }
        rocksdb::Status s = it.status();
        if (s.ok()) {
            return PG_END;
        }
        if (slice->rows > 0) {
            return PG_MORE; // the rows so far are good; the next call tells what is wrong
        }
        if (s.IsIncomplete() || s.IsBusy()) {
            return PG_BLOCKED;
        }
        pegasus::set_status(st, s);
        return PG_ERROR;
    };
    try {
        int ended = step();
        slice->expired += dead.expired();
        slice->dead = dead.sum(slice->rows - before);
        return ended;
    } catch (const std::exception &e) {
        pegasus::set_exception(st, e.what());
    } catch (...) {
        pegasus::set_exception(st, "unknown exception");
    }
    return PG_ERROR;
}

// Without a snapshot the iterator reads the present state.
pg_iter *new_iter(pg_store *s, const pg_snapshot *snapshot, const char *lower, size_t lower_len, const char *upper,
                  size_t upper_len, int flags, uint32_t now, pg_status *st)
{
    return pegasus::guarded(st, [&]() -> pg_iter * {
        auto p = std::make_unique<pg_iter>(*s->memtable);
        p->lower.assign(lower, lower_len);
        p->upper.assign(upper, upper_len);
        p->lower_slice = p->lower;
        p->upper_slice = p->upper;
        p->reverse = flags & PG_REVERSE;
        p->state = s->state.get();

        rocksdb::ReadOptions ro;
        ro.snapshot = snapshot != nullptr ? snapshot->state : nullptr;
        p->no_wait = flags & PG_CACHE_ONLY;
        ro.max_skippable_internal_keys = p->no_wait ? most_skipped : 0;
        p->live_only = flags & PG_LIVE_ONLY;
        if (p->live_only) {
            ro.max_skippable_internal_keys = pegasus::steps_per_seek;
            p->live_rows.open(s, {snapshot != nullptr ? snapshot->writes : s->dead.writes(), now}, p->lower, p->upper, p->reverse);
            if (flags & PG_FIRST_EXPIRED) {
                p->live_rows.keep_first_expired();
            }
        }
        ro.fill_cache = !(flags & PG_NO_FILL) && s->keep_blocks;
        // Until 8.3.3 an iterator that obeys range deletions forgets a read that failed where it enters a file: the rest of
        // that level is then missing, without an error, and what it hides of the levels below comes back.
        ro.ignore_range_deletions = !s->range_deletions;
        if (lower_len > 0) {
            ro.iterate_lower_bound = &p->lower_slice;
        }
        if (upper_len > 0) {
            ro.iterate_upper_bound = &p->upper_slice;
        }
        // A scan that leaves no blocks behind is one of very many records: it reads many blocks in
        // one call.
        if ((flags & PG_NO_FILL) && !p->no_wait) {
            ro.readahead_size = scan_readahead;
        }
        // Backwards the seek starts at the upper bound, which has another prefix: filters cannot be asked.
        bool prefix = s->prefix && !(flags & PG_NO_PREFIX) && !p->reverse && one_prefix(p->lower_slice, p->upper_slice);
        ro.total_order_seek = !prefix;
        pegasus::NoWait no_wait(p->no_wait ? 0 : pegasus::NoWait::unlimited);
        p->it.open(s, ro, snapshot == nullptr && !p->reverse && ro.ignore_range_deletions && (p->no_wait || (flags & PG_NO_FILL)),
                   p->live_only);
        return p.release();
    });
}

} // namespace

extern "C" pg_iter *pg_iter_new(pg_store *s, const char *lower, size_t lower_len, const char *upper, size_t upper_len,
                                int flags, uint32_t now, pg_status *st)
{
    return new_iter(s, nullptr, lower, lower_len, upper, upper_len, flags, now, st);
}

extern "C" pg_snapshot *pg_snapshot_new(pg_store *s, pg_status *st)
{
    return pegasus::guarded(st, [&] { return new pg_snapshot(s); });
}

extern "C" void pg_snapshot_free(pg_snapshot *snapshot) { delete snapshot; }

extern "C" pg_iter *pg_snapshot_iter(pg_snapshot *p, const char *lower, size_t lower_len, const char *upper, size_t upper_len,
                                     int flags, uint32_t now, pg_status *st)
{
    return new_iter(p->store, p, lower, lower_len, upper, upper_len, flags, now, st);
}

extern "C" void pg_iter_free(pg_iter *it)
{
    pegasus::NoWait no_wait; // it may be the last user of table files
    delete it;
}

extern "C" int pg_iter_next(pg_iter *p, char *buf, uint64_t cap, uint64_t max_rows, uint64_t max_bytes, int64_t max_us,
                            uint32_t value_cut, pg_slice *slice, pg_status *st)
{
    return walk(p, max_rows, max_bytes, max_us, p->state->time->filter_time(), slice, st, [&](const Slice &key, const Slice &value) {
        size_t value_len = value_cut > 0 && value.size() > value_cut ? value_cut : value.size();
        uint64_t need = 8 + key.size() + value_len;
        if (!pegasus::Allowance::spend(need) || slice->used + need > cap) {
            slice->need = need;
            return false;
        }
        char *out = buf + slice->used;
        put_u32(out, key.size());
        put_u32(out + 4, value_len);
        std::memcpy(out + 8, key.data(), key.size());
        std::memcpy(out + 8 + key.size(), value.data(), value_len);
        slice->used += need;
        slice->bytes += key.size() + value_len;
        return true;
    });
}

extern "C" int pg_iter_count(pg_iter *p, uint32_t now, uint64_t max_rows, uint64_t max_bytes, int64_t max_us, pg_slice *slice, pg_status *st)
{
    return walk(p, max_rows, max_bytes, max_us, now, slice, st, [&](const Slice &key, const Slice &value) {
        slice->bytes += key.size() + value.size();
        return true;
    });
}

extern "C" pg_range pg_iter_dead(pg_iter *p)
{
    // From where the walk began to where it stands; backwards that is the other way round.
    p->told.swap(p->from);
    Slice began = !p->told.empty() ? Slice(p->told) : p->reverse ? p->upper_slice : p->lower_slice;
    const Slice *reached = p->it.reached();
    Slice stands = reached ? *reached : p->reverse ? p->lower_slice : p->upper_slice;
    Slice next = p->it.valid() ? p->it.key() : stands;
    p->from.assign(next.data(), next.size());
    if (p->reverse) {
        std::swap(began, stands);
    }
    p->dead = p->live = 0;
    return pg_range{began.data(), began.size(), stands.data(), stands.size()};
}
