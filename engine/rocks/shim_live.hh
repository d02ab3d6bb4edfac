// The rows of an iterator without tombstones and expired records, at a cost that does not depend on
// their number.
//
// Merged pauses after a few deleted records. The walk then asks DeadRanges how far it may seek, and
// notes there the ranges that it had to step through. So only the first read pays for a deletion.
// Reads that meet no run of deleted records take no lock, unless the store has dead ranges.
#pragma once

#include <algorithm>
#include <stdexcept>
#include <utility>

#include "shim_merge.hh"

namespace pegasus {

class LiveRows
{
public:
    explicit LiveRows(Merged &records) : _records(records) {}

    // The bounds must outlive it; an empty one is none.
    void open(pg_store *s, DeadRanges::Moment reader, const std::string &lower, const std::string &upper, bool reverse)
    {
        _dead = &s->dead;
        _data_version = s->state->data_version;
        _reader = reader;
        if (s->state->had_rules.load(std::memory_order_relaxed)) {
            _reader.time = 0; // a rule may give an expired record a new expiry
        }
        _reverse = reverse;
        _near = reverse ? &upper : &lower;
        _far = reverse ? &lower : &upper;
    }

    // Lets the first expired records pass as rows.
    void keep_first_expired() { _expired_kept = steps_per_seek; }

    // After start and advance, the next row may have to be searched for.
    void start()
    {
        _searching = true;
        if (_reverse && _near->empty()) {
            _records.seek_last();
            return;
        }
        if (!_dead->empty() || (bounded() && !precedes(*_near, *_far))) {
            begin_run(*_near);
            _next_move = skip_or_seek;
            return;
        }
        // Most reads begin at a live row, and need no copies of their position.
        seek(*_near);
        if ((_searching = needs_search())) {
            begin_run(*_near);
            _sought = true;
        }
    }

    // It runs for every row, and a call would cost as much as its common path.
    [[gnu::always_inline]] void advance()
    {
        // The key is passed by value: copying it through the stack would stall the processor.
        rocksdb::Slice key = _records.key();
        if (_ahead.known && reaches_ahead(key)) {
            begin_run_behind(key);
            _next_move = skip_or_seek;
            return;
        }
        if (!_records.pinned()) {
            key = _last_copy.assign(key.data(), key.size());
        }
        step();
        if (needs_search()) {
            begin_run_behind(key);
        }
    }

    bool searching() const { return _searching; }

    // Searches for the next row, and gives up for now after about so many steps.
    bool search(uint64_t most_steps)
    {
        for (uint32_t unasked = 0; _searching;) {
            if (_next_move != examine) {
                if (_steps >= most_steps) {
                    end_run(_position);
                    begin_run(_position);
                    return false;
                }
                move();
            } else if (!_records.valid()) {
                end_at_far_bound(_records.status().ok());
            } else if (_records.paused()) {
                _steps += steps_per_seek;
                arrive_before(_records.key());
                _next_move = skip_or_seek;
            } else if (!at_dead_row()) {
                if (_anchored && (_skipped || _steps >= steps_per_seek)) {
                    set_before(&_position, _records.key());
                    end_run(_position);
                }
                _searching = false;
            } else if (unasked++ == steps_per_seek) {
                unasked = 0;
                arrive_before(_records.key());
                _next_move = skip_or_stay;
            } else {
                count_dead_row();
                step();
            }
        }
        return true;
    }

    // The expired records that were stepped over since the last call.
    uint64_t take_expired() { return std::exchange(_expired, 0); }

    // Whether any row so far has had an expiry.
    bool may_expire() const { return _may_expire; }

    // While not searching: whether Merged is at a row. Otherwise its status tells why not.
    bool valid() const { return !_ended && _records.valid(); }

private:
    void step() { _reverse ? _records.prev() : _records.next(); }
    void seek(const std::string &position) { _reverse ? _records.seek_below(position) : _records.seek(position); }

    [[gnu::always_inline]] bool needs_search() { return _records.valid() && (_records.paused() || at_dead_row()); }

    // Readers whose times differ by up to so many seconds can use each other's ranges.
    static constexpr uint64_t expiry_margin = 2;

    [[gnu::always_inline]] bool at_dead_row()
    {
        if (_records.deleted()) {
            return true;
        }
        const rocksdb::Slice value = _records.value();
        const uint32_t expire = expiry_of(_data_version, value);
        if (expire == 0) {
            return false;
        }
        _may_expire = true;
        return is_tombstone(_data_version, value, expire) || (expire + expiry_margin <= _reader.time && ++_expired_met > _expired_kept);
    }

    void count_dead_row()
    {
        _steps++;
        if (!_records.deleted() && !is_tombstone(_data_version, _records.value())) {
            _last_expiry = std::max(_last_expiry, expiry_of(_data_version, _records.value()));
            _expired++;
        }
        if (_records.pinned()) { // RocksDB counts its own rows
            auto counts = rocksdb::get_perf_context();
            ++(_records.deleted() ? counts->internal_delete_skipped_count : counts->internal_key_skipped_count);
        }
    }

    // Reports whether the range that skip has announced starts directly behind a key.
    [[gnu::noinline]] bool reaches_ahead(rocksdb::Slice key)
    {
        const int order = key.compare(_ahead.position);
        _ahead.known = _reverse ? order > 0 : order < 0;
        return _reverse ? order == 0 : follows_directly(key.ToStringView(), _ahead.position);
    }

    // Sets a position at which a walk has not yet passed a key.
    void set_before(std::string *position, const rocksdb::Slice &key) const
    {
        position->assign(key.data(), key.size());
        if (_reverse) {
            position->push_back('\0');
        }
    }

    // Reports whether _far is a position. An empty lower bound is the first one.
    bool bounded() const { return _reverse || !_far->empty(); }

    bool precedes(const std::string &a, const std::string &b) const { return _reverse ? a > b : a < b; }

    void begin_run(const std::string &position)
    {
        _position = _run = position;
        _anchored = true;
        _skipped = _sought = false;
        _steps = _last_expiry = 0;
    }

    [[gnu::noinline]] void begin_run_behind(rocksdb::Slice key)
    {
        _searching = true;
        _position.assign(key.data(), key.size());
        if (!_reverse) {
            _position.push_back('\0');
        }
        begin_run(_position);
    }

    void arrive_before(const rocksdb::Slice &key)
    {
        set_before(&_scratch, key);
        if (!_anchored) {
            begin_run(_scratch);
        } else if (precedes(_position, _scratch)) {
            _position.swap(_scratch);
            _sought = false;
        } else if (_sought && _records.paused()) {
            // RocksDB passes the versions of one key in fewer steps, by seeking.
            throw std::runtime_error("an iterator makes no progress");
        }
    }

    void move()
    {
        const bool skipped = _dead->skip(_reader, _reverse, &_position, &_last_expiry, &_ahead);
        const bool moves = skipped || _next_move == skip_or_seek;
        _next_move = examine;
        if (skipped) {
            _skipped = true;
            _skipped_to = _position;
        }
        if (!moves) {
            return;
        }
        _sought = true;
        if (bounded() && !precedes(_position, *_far)) {
            end_at_far_bound(true);
        } else {
            seek(_position);
        }
    }

    void end_at_far_bound(bool reached)
    {
        end_run(reached && bounded() ? *_far : _position);
        _searching = false;
        _ended = true;
    }

    // Notes a run of dead records if it is long, or extends a known range.
    void end_run(const std::string &end)
    {
        if (_anchored && (_steps >= steps_per_seek || (_skipped && precedes(_skipped_to, end)))) {
            _dead->note(_reader, _reverse ? end : _run, _reverse ? _run : end, _last_expiry, _steps);
        }
    }

    Merged &_records;
    DeadRanges *_dead = nullptr;
    uint32_t _data_version = 0;
    DeadRanges::Moment _reader;
    bool _reverse = false;
    const std::string *_near = nullptr, *_far = nullptr; // the bounds in the order of the walk

    bool _searching = false, _ended = false, _may_expire = false;
    enum { examine, skip_or_stay, skip_or_seek } _next_move = examine;
    DeadRanges::Ahead _ahead;
    std::string _last_copy, _scratch;
    uint64_t _expired_met = 0, _expired_kept = 0, _expired = 0;

    // The current run of dead records reaches from _run at least to _position. A reverse walk
    // without an upper bound has neither at first.
    bool _anchored = false;
    std::string _run, _position;
    bool _sought = false; // the last seek was to _position
    uint64_t _steps = 0;
    uint32_t _last_expiry = 0;
    bool _skipped = false;
    std::string _skipped_to;
};

} // namespace pegasus
