// The key ranges of a store that are known to hold only deleted or expired records.
//
// A busy key leaves a deleted record for every element that it has had: one of RocksDB until a
// compaction, and in a duplicated table a tombstone for seven days. A read that has stepped over
// many of them notes their range here, and later reads seek past it (shim_live.hh). A put divides
// the range around its key, and a deletion joins the ranges next to its key, so the ranges stay
// true. They are a cache: nothing is stored, and a forgotten range costs one read its length.
//
// Expired records are treated alike, but their range serves only readers whose time is as late.
//
// The ranges describe the present state, but a reader sees an earlier one. So writes are numbered,
// and while there are readers, the keys of recent writes are logged. A reader neither skips nor
// notes a key that has changed since it began.
//
// Rejected: storing tombstones apart from the records, or bounds in the heads of Redis keys. Both
// change the format, and help neither existing data nor deletions between live records.
#pragma once

#include <rocksdb/slice.h>

#include <atomic>
#include <cstdint>
#include <list>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

namespace pegasus {

// A seek costs about as much as so many steps.
constexpr uint32_t steps_per_seek = 32;

// Reports whether a position lies directly behind a key.
inline bool follows_directly(std::string_view key, std::string_view position)
{
    return position.size() == key.size() + 1 && position.back() == '\0' && position.substr(0, key.size()) == key;
}

// The keys of recent writes, within a fixed amount of memory.
class ChangeLog
{
public:
    void add(uint64_t write, std::string_view key);
    // Gives up the writes up to this one.
    void drop(uint64_t write);
    // Reports whether the log has all writes after this one.
    bool reaches(uint64_t write) const { return write >= _dropped; }
    // Visits the keys of the writes after one that the log reaches.
    template <typename Visit>
    void each_after(uint64_t write, Visit visit) const;

private:
    struct Half {
        std::string entries;
        uint64_t last = 0; // the write of the last entry
    };
    Half _older, _newer;
    uint64_t _dropped = 0;
};

class DeadRanges
{
public:
    DeadRanges() = default;
    ~DeadRanges() { clear(); }
    DeadRanges(const DeadRanges &) = delete;
    DeadRanges &operator=(const DeadRanges &) = delete;

    // Brackets a write to the store. Writes do not overlap.
    class Write
    {
    public:
        // batch comes from Store.compose. alone: the store has no Reader until this is destroyed.
        Write(DeadRanges &ranges, std::string_view batch, bool alone);
        // A write whose keys are unknown.
        explicit Write(DeadRanges &ranges);
        ~Write() { _ranges._writes.store(_number, std::memory_order_release); }
        Write(const Write &) = delete;
        Write &operator=(const Write &) = delete;

        void succeeded();

    private:
        template <typename Visit>
        void each_record(Visit visit);

        DeadRanges &_ranges;
        const uint64_t _number;
        const std::string_view _batch;
        const bool _alone;
    };

    // A state of the store at a time.
    struct Moment {
        uint64_t writes = 0; // for a reader: writes() before its snapshot was taken
        uint32_t time = 0;   // an expiry; 0: no record counts as expired
    };

    // Only a thread that has a Reader may call the following methods. A position lies before the
    // key with the same bytes, so a range is a pair of positions.

    uint64_t writes() const { return _writes.load(std::memory_order_acquire); }
    bool empty() const { return _count.load(std::memory_order_relaxed) == 0; }

    // The start of the next range in a reader's direction, if it is worth a seek at once.
    struct Ahead {
        bool known = false;
        std::string position;
    };

    // Moves a position to the far end of the range that it is in, and reports whether it has moved.
    // It then raises last_expiry to that of the range's records.
    bool skip(Moment reader, bool reverse, std::string *position, uint32_t *last_expiry, Ahead *ahead);

    // Notes a range in which the reader has found no live record, and stepped over so many others.
    void note(Moment reader, std::string_view lower, std::string_view upper, uint32_t last_expiry, uint64_t steps);

private:
    struct Range;
    using Entry = std::pair<const std::string, Range>; // under its lower bound
    struct Range {
        std::string upper;
        Moment since; // from which on it is dead
        // An estimate of its records, which both parts of a divided range share. It decreases with
        // use, so that a reader checks now and then whether compactions have left any.
        uint32_t weight;
        bool probation; // which of the queues has it
        std::list<Entry *>::iterator place;
    };
    using Map = std::map<std::string, Range, std::less<>>;

    // Ranges in the order of their last use.
    struct Queue {
        std::list<Entry *> entries;
        size_t bytes = 0;
    };

    void put(std::string_view key);
    void deleted(std::string_view key, uint64_t write);
    void join(std::string lower, std::string upper, Moment since, uint64_t weight, uint32_t now);
    void insert(std::string lower, std::string upper, Moment since, uint64_t weight);
    Map::iterator erase(Map::iterator at);
    void evict();
    void clear();

    std::atomic<uint64_t> _writes{0}; // that have ended
    std::atomic<size_t> _count{0};    // of _ranges

    std::mutex _mu;
    Map _ranges; // they neither overlap nor touch
    // Keys that are inserted in order cut off any number of empty ranges. Those have a queue of
    // their own, so that they do not evict the others.
    Queue _established, _probation;
    ChangeLog _changes;
};

} // namespace pegasus
