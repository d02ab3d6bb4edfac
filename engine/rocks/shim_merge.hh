// Forward scans read the active memtable directly, and only older data through RocksDB.
//
// A row from RocksDB's iterator passes some fifteen virtual calls, and its key is parsed, copied
// and compared three times. The skip list is this project's own and knows where the versions of a
// row end. Its content is newer than anything else in the store, so it wins when both have a key. A
// multi_get of 100 recently written rows costs the server a fifth less.
#pragma once

#include <rocksdb/perf_context.h>

#include "shim_internal.hh"

namespace pegasus {

// The rows of the active memtable, each in the newest version visible to the reader. Implemented in
// shim_memtable.cc.
class Fresh
{
public:
    // An iterator that this thread creates during this object's lifetime excludes the active
    // memtable and pins it. If the store has another kind of memtable, or has just switched to a
    // new one, nothing is excluded and there are no fresh rows.
    class Apart
    {
    public:
        explicit Apart(Fresh *rows);
        ~Apart();
        Apart(const Apart &) = delete;
        Apart &operator=(const Apart &) = delete;
    };

    // Restricts the rows to sequence numbers up to sequence and to keys before upper (empty: no
    // bound).
    void bound(uint64_t sequence, const rocksdb::Slice &upper)
    {
        _seen = sequence << 8 | 0xff;
        _upper = upper;
    }
    // Both throw at a record that is neither a value nor a deletion.
    void seek(const rocksdb::Slice &lower);
    void next();
    void end() { _node = nullptr; }
    bool valid() const { return _node != nullptr; }

    // The current row, while valid. Both point into the memtable, which the iterator pins.
    rocksdb::Slice key, value;
    bool deleted = false;

private:
    friend class SkipList;
    void arrive(Node *n);

    const SkipList *_list = nullptr;
    Node *_node = nullptr;
    uint64_t _seen = 0;
    rocksdb::Slice _upper;
};

// A snapshot of a store: the fresh rows merged over a RocksDB iterator. Without fresh rows, which
// includes all reverse scans, it is just that iterator.
//
// The iterator is positioned on its next live record, however far beyond the fresh rows that is. A
// read that ends among the fresh rows has then skipped tombstones needlessly. So the memtable is
// read directly only if skipping is bounded (most_skipped) or everything is read anyway.
class Merged
{
public:
    // The bounds in options must outlive it. With pausing it also stops at the deletions among the
    // fresh rows, and where RocksDB has skipped max_skippable_internal_keys.
    void open(pg_store *s, const rocksdb::ReadOptions &options, bool apart, bool pausing)
    {
        _pausing = pausing;
        _most_skipped = options.max_skippable_internal_keys;
        {
            // Without a snapshot in the options, RocksDB takes one later.
            Sees sees(options.snapshot ? options.snapshot->GetSequenceNumber() : s->db->GetLatestSequenceNumber());
            Fresh::Apart scope(apart ? &_fresh : nullptr);
            _older.reset(s->db->NewIterator(options, s->data));
        }
        // Like RocksDB, pin the data first and take the sequence number second. A write in between
        // is in this memtable, or after all of it in the next one.
        auto upper = options.iterate_upper_bound;
        _fresh.bound(s->db->GetLatestSequenceNumber(), upper ? *upper : rocksdb::Slice());
    }

    // lower is empty for the first record.
    void seek(const rocksdb::Slice &lower)
    {
        lower.empty() ? _older->SeekToFirst() : _older->Seek(lower);
        _fresh.seek(lower);
        _order = 1;
        moved();
        choose();
    }
    void next()
    {
        pass();
        if (_fresh.valid()) {
            choose();
        }
    }
    void seek_last()
    {
        _older->SeekToLast();
        moved();
    }
    void seek_below(const rocksdb::Slice &upper)
    {
        // The versions of one more key could use up the steps that RocksDB may take.
        _older->SeekForPrev({upper.data(), upper.size() - upper.ends_with({"", 1})});
        if (_older->Valid() && _older->key() == upper) {
            _older->Prev();
        }
        moved();
    }
    void prev()
    {
        _older->Prev();
        moved();
    }

    bool valid() const { return _order <= 0 || _has_older; }
    rocksdb::Slice key() const { return _order <= 0 ? _fresh.key : _older_key; }
    rocksdb::Slice value() const { return _order <= 0 ? _fresh.value : _older->value(); }
    rocksdb::Status status() const
    {
        if (_paused) {
            return rocksdb::Status::OK();
        }
        return _tired ? rocksdb::Status::Incomplete("too many deleted records") : _older->status();
    }

    // While valid: all records before key were deleted, and only a seek can go on from there.
    bool paused() const { return _paused && _order >= 0; }
    // While valid: the record is a deletion.
    bool deleted() const { return _order <= 0 && _fresh.deleted; }
    // While valid: key stays readable after the next move.
    bool pinned() const { return _order <= 0; }

    // The key up to which tombstones were skipped; nullptr: the end.
    const rocksdb::Slice *reached() const { return _has_older ? &_older_key : nullptr; }

private:
    // Advances past the current record and the older one that it shadows.
    void pass()
    {
        const int order = _order;
        _order = 1;
        if (order <= 0) {
            _fresh.next();
        }
        if (order >= 0) {
            _older->Next();
            moved();
        }
    }

    void moved()
    {
        _paused = false;
        if ((_has_older = _older->Valid())) {
            _older_key = _older->key();
            return;
        }
        const rocksdb::Status status = _older->status();
        if (_pausing && status.IsIncomplete() && _older->GetProperty("rocksdb.iterator.internal-key", &_paused_at).ok()) {
            _has_older = _paused = true;
            _older_key = _paused_at;
        } else if (!status.ok()) {
            _fresh.end(); // the order of the remaining fresh rows is unknown
        }
    }

    // Picks the source of the next record, skipping records that fresh rows delete.
    void choose()
    {
        uint64_t *skipped = nullptr, before = 0;
        while (_fresh.valid()) {
            _order = _has_older ? _fresh.key.compare(_older_key) : -1;
            if (_order > 0 || !_fresh.deleted || _pausing) {
                return;
            }
            if (skipped == nullptr) { // counted together with the tombstones that RocksDB skips
                skipped = &rocksdb::get_perf_context()->internal_delete_skipped_count;
                before = *skipped;
            }
            pass();
            if (++*skipped - before > _most_skipped && _most_skipped > 0) {
                _fresh.end();
                _has_older = false;
                _tired = true;
            }
        }
    }

    std::unique_ptr<rocksdb::Iterator> _older;
    Fresh _fresh;
    rocksdb::Slice _older_key;
    bool _has_older = false;
    int _order = 1; // of the fresh row against the older one; 1 also when there is no fresh one
    uint64_t _most_skipped = 0; // in one step; 0: any number
    bool _tired = false; // _most_skipped was exceeded
    bool _pausing = false, _paused = false;
    std::string _paused_at;
};

} // namespace pegasus
