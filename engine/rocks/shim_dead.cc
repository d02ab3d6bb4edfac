// See shim_dead.hh.

#include "shim_dead.hh"

#include <algorithm>
#include <cstring>
#include <vector>

#include "shim_internal.hh"

namespace pegasus {
namespace {

// Each half of a ChangeLog has room for some thousand keys.
constexpr size_t half_log_bytes = 128 << 10;

// A range that has lost its records to a compaction causes at most so many needless seeks.
constexpr uint64_t max_weight = 1024;
// A lighter range is on probation.
constexpr uint32_t established_weight = 8;

// The memory of a store's ranges. Beyond process_bytes for all stores, each gets only a share.
constexpr size_t established_bytes = 8 << 20, probation_bytes = 1 << 20;
constexpr size_t process_bytes = 64 << 20, crowded_share = 64;
constexpr size_t range_overhead = 192; // its nodes in the map and the queue

std::atomic<size_t> total_bytes{0};

struct Change {
    uint64_t write;
    uint64_t size; // of the key that follows
};

std::string after(std::string_view key)
{
    std::string position;
    position.reserve(key.size() + 1);
    position.append(key).push_back('\0');
    return position;
}

} // namespace

void ChangeLog::add(uint64_t write, std::string_view key)
{
    const Change change{write, key.size()};
    const size_t size = sizeof change + key.size();
    if (size > half_log_bytes) {
        drop(write);
    }
    if (write <= _dropped) {
        return;
    }
    if (_newer.entries.size() + size > half_log_bytes) {
        _dropped = std::max(_dropped, _older.last);
        std::swap(_older, _newer);
        _newer.entries.clear();
    }
    _newer.entries.append(reinterpret_cast<const char *>(&change), sizeof change).append(key);
    _newer.last = write;
}

void ChangeLog::drop(uint64_t write)
{
    _dropped = write;
    if (!_older.entries.empty()) { // the next readers will hardly need that much
        std::string().swap(_older.entries);
        std::string().swap(_newer.entries);
    }
    _newer.entries.clear();
}

template <typename Visit>
void ChangeLog::each_after(uint64_t write, Visit visit) const
{
    for (const Half *half : {&_older, &_newer}) {
        for (size_t at = 0; half->last > write && at < half->entries.size();) {
            Change change;
            std::memcpy(&change, half->entries.data() + at, sizeof change);
            at += sizeof change;
            if (change.write > write) {
                visit(std::string_view(half->entries.data() + at, change.size));
            }
            at += change.size;
        }
    }
}

// Locks for each record, so that a large batch does not hold up readers.
template <typename Visit>
void DeadRanges::Write::each_record(Visit visit)
{
    constexpr size_t header = 12;
    constexpr char tag_put = 1;
    const char *rest = _batch.data() + header, *end = _batch.data() + _batch.size();
    auto take = [&] {
        size_t len = 0;
        for (int shift = 0, byte = 0x80; byte & 0x80; shift += 7) {
            byte = uint8_t(*rest++);
            len |= size_t(byte & 0x7f) << shift;
        }
        rest += len;
        return std::string_view(rest - len, len);
    };
    while (rest < end) {
        const bool put = *rest++ == tag_put;
        const std::string_view key = take();
        const bool live = put && !is_tombstone(1, take());
        std::unique_lock<std::mutex> lock(_ranges._mu, std::defer_lock);
        if (!_alone) {
            lock.lock();
        }
        try {
            visit(key, live);
        } catch (const std::bad_alloc &) {
            _ranges.clear();
            _ranges._changes.drop(_number);
        }
    }
}

DeadRanges::Write::Write(DeadRanges &ranges, std::string_view batch, bool alone)
    : _ranges(ranges), _number(ranges.writes() + 1), _batch(batch), _alone(alone)
{
    if (alone) {
        ranges._changes.drop(_number);
        return;
    }
    // A reader may see the records before the write has ended.
    each_record([&](std::string_view key, bool live) {
        ranges._changes.add(_number, key);
        if (live) {
            ranges.put(key);
        }
    });
}

DeadRanges::Write::Write(DeadRanges &ranges) : _ranges(ranges), _number(ranges.writes() + 1), _alone(false)
{
    std::lock_guard<std::mutex> lock(ranges._mu);
    ranges.clear();
    ranges._changes.drop(_number);
}

// Puts are repeated here, because one may follow a deletion of its key.
void DeadRanges::Write::succeeded()
{
    if (!_ranges.empty()) {
        each_record([&](std::string_view key, bool live) { live ? _ranges.put(key) : _ranges.deleted(key, _number); });
    }
}

bool DeadRanges::skip(Moment reader, bool reverse, std::string *position, uint32_t *last_expiry, Ahead *ahead)
{
    ahead->known = false;
    if (empty()) {
        return false;
    }
    std::lock_guard<std::mutex> lock(_mu);
    const auto none = _ranges.end();
    auto before = [&](Map::iterator at) { return at == _ranges.begin() ? none : std::prev(at); };
    const auto above = reverse ? _ranges.lower_bound(*position) : _ranges.upper_bound(*position);
    const auto at = before(above);
    const bool inside = at != none && (reverse ? *position <= at->second.upper : *position < at->second.upper);
    const auto next = !reverse ? above : inside ? before(at) : at;
    if (next != none && next->second.weight >= steps_per_seek) {
        ahead->known = true;
        ahead->position = reverse ? next->second.upper : next->first;
    }
    if (!inside || at->second.since.time > reader.time) {
        return false;
    }
    Range &range = at->second;
    std::string_view to = reverse ? at->first : range.upper;
    std::string changed;
    if (range.since.writes > reader.writes) {
        if (!_changes.reaches(reader.writes)) {
            return false;
        }
        _changes.each_after(reader.writes, [&](std::string_view key) {
            if (reverse ? key >= to && key < *position : key < to && key >= *position) {
                to = changed = reverse ? after(key) : std::string(key);
            }
        });
    }
    if (to == *position) {
        return false;
    }
    position->assign(to);
    *last_expiry = std::max(*last_expiry, range.since.time);
    range.weight -= range.weight >= steps_per_seek;
    auto &entries = (range.probation ? _probation : _established).entries;
    entries.splice(entries.end(), entries, range.place);
    return true;
}

void DeadRanges::note(Moment reader, std::string_view lower, std::string_view upper, uint32_t last_expiry, uint64_t steps)
{
    std::lock_guard<std::mutex> lock(_mu);
    if (!_changes.reaches(reader.writes)) {
        return;
    }
    std::vector<std::string_view> changed;
    _changes.each_after(reader.writes, [&](std::string_view key) {
        if (key >= lower && key < upper) {
            changed.push_back(key);
        }
    });
    std::sort(changed.begin(), changed.end());
    const uint64_t weight = steps / (changed.size() + 1);
    const Moment since{reader.writes, last_expiry};
    std::string from(lower);
    for (std::string_view key : changed) {
        join(std::move(from), std::string(key), since, weight, reader.time);
        from = after(key);
    }
    join(std::move(from), std::string(upper), since, weight, reader.time);
    evict();
}

void DeadRanges::put(std::string_view key)
{
    auto at = _ranges.upper_bound(key);
    if (at == _ranges.begin() || key >= (--at)->second.upper) {
        return;
    }
    std::string lower = at->first, upper = at->second.upper;
    const Moment since = at->second.since;
    const uint64_t weight = at->second.weight;
    erase(at);
    std::string next = after(key);
    const uint64_t share = lower == key || next == upper ? weight : weight / 2;
    insert(std::move(lower), std::string(key), since, share);
    insert(std::move(next), std::move(upper), since, share);
    evict();
}

void DeadRanges::deleted(std::string_view key, uint64_t write)
{
    const auto above = _ranges.upper_bound(key);
    const bool ends_here = above != _ranges.begin() && std::prev(above)->second.upper == key;
    if (ends_here || (above != _ranges.end() && follows_directly(key, above->first))) {
        join(std::string(key), after(key), {write, 0}, 1, UINT32_MAX);
        evict();
    }
}

// Adds a range, which absorbs those that it overlaps or touches. It replaces those whose time is
// after now, because a time that was wrong would otherwise keep it from use.
void DeadRanges::join(std::string lower, std::string upper, Moment since, uint64_t weight, uint32_t now)
{
    if (lower >= upper) {
        return;
    }
    auto at = _ranges.upper_bound(lower);
    if (at != _ranges.begin() && std::prev(at)->second.upper >= lower) {
        --at;
    }
    for (; at != _ranges.end() && at->first <= upper; at = erase(at)) {
        const Range &other = at->second;
        if (other.since.time > now) {
            continue;
        }
        if (at->first < lower) {
            lower = at->first;
        }
        if (other.upper > upper) {
            upper = other.upper;
        }
        since = {std::max(since.writes, other.since.writes), std::max(since.time, other.since.time)};
        weight += other.weight;
    }
    insert(std::move(lower), std::move(upper), since, weight);
}

void DeadRanges::insert(std::string lower, std::string upper, Moment since, uint64_t weight)
{
    if (lower >= upper) {
        return;
    }
    const size_t bytes = range_overhead + lower.size() + upper.size();
    std::list<Entry *> place(1); // allocated first, so that a failure leaves no entry without one
    Range range{std::move(upper), since, uint32_t(std::min(weight, max_weight)), weight < established_weight, place.begin()};
    Queue &queue = range.probation ? _probation : _established;
    place.front() = &*_ranges.emplace(std::move(lower), std::move(range)).first;
    queue.entries.splice(queue.entries.end(), place);
    queue.bytes += bytes;
    total_bytes.fetch_add(bytes, std::memory_order_relaxed);
    _count.store(_ranges.size(), std::memory_order_relaxed);
}

DeadRanges::Map::iterator DeadRanges::erase(Map::iterator at)
{
    const size_t bytes = range_overhead + at->first.size() + at->second.upper.size();
    Queue &queue = at->second.probation ? _probation : _established;
    queue.entries.erase(at->second.place);
    queue.bytes -= bytes;
    total_bytes.fetch_sub(bytes, std::memory_order_relaxed);
    at = _ranges.erase(at);
    _count.store(_ranges.size(), std::memory_order_relaxed);
    return at;
}

void DeadRanges::evict()
{
    auto shrink = [&](Queue &queue, size_t most) {
        while (queue.bytes > (total_bytes.load(std::memory_order_relaxed) > process_bytes ? most / crowded_share : most)) {
            erase(_ranges.find(queue.entries.front()->first));
        }
    };
    shrink(_probation, probation_bytes);
    shrink(_established, established_bytes);
}

void DeadRanges::clear()
{
    while (!_ranges.empty()) {
        erase(_ranges.begin());
    }
}

} // namespace pegasus
