// Forward walks read the memtable that is being written by themselves, and only what is older
// through RocksDB.
//
// A row that comes through RocksDB's iterator passes some fifteen virtual calls, and its key is
// parsed, copied and compared three times. The list is this project's own and knows where the
// versions of a row end, and all that it has is newer than anything else in the store: where both
// have a key, it decides. A multi_get of 100 rows that were written lately costs a server a fifth
// less.
#pragma once

#include <rocksdb/perf_context.h>

#include "shim_internal.hh"

namespace pegasus {

// The rows of the memtable that is being written, each in the newest version that a reader sees.
// Implemented in shim_memtable.cc.
class Fresh
{
public:
    // An iterator that the thread makes while this lives leaves that memtable out, and keeps it
    // from going away. Where a store has another kind of memtable, or has just begun a new one,
    // nothing is left out and there are no fresh rows.
    class Apart
    {
    public:
        explicit Apart(Fresh *rows);
        ~Apart();
        Apart(const Apart &) = delete;
        Apart &operator=(const Apart &) = delete;
    };

    // The rows are those that a sequence number and all below it have written, before upper (empty:
    // all).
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

    // Of the present row, while valid. They lie in the memtable, which the iterator keeps.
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

// The records of a store, as one moment has them: the fresh rows over those of an iterator. Without
// fresh rows, as always backwards, it is that iterator.
//
// The iterator stands on the next live record that it has, however far behind the fresh rows that
// is. A read that ends among those has then passed deleted records for nothing, so the memtable is
// set apart only where that is bounded (most_skipped), or all will be read anyway.
class Merged
{
public:
    // The bounds in options must outlive it.
    void open(pg_store *s, const rocksdb::ReadOptions &options, bool apart)
    {
        _most_skipped = options.max_skippable_internal_keys;
        {
            Sees sees(s->db->GetLatestSequenceNumber()); // RocksDB takes the snapshot later
            Fresh::Apart scope(apart ? &_fresh : nullptr);
            _older.reset(s->db->NewIterator(options, s->data));
        }
        // As RocksDB does it: first what is to be read, then the moment. Whatever was written in
        // between is in this memtable, or behind all of it in the next.
        auto upper = options.iterate_upper_bound;
        _fresh.bound(s->db->GetLatestSequenceNumber(), upper ? *upper : rocksdb::Slice());
    }

    // lower is empty for the first record.
    void seek(const rocksdb::Slice &lower)
    {
        lower.empty() ? _older->SeekToFirst() : _older->Seek(lower);
        _fresh.seek(lower);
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
        return _tired ? rocksdb::Status::Incomplete("too many deleted records") : _older->status();
    }

    // Up to where deleted records have been passed; nullptr: to the end.
    const rocksdb::Slice *reached() const { return _has_older ? &_older_key : nullptr; }

private:
    // Goes past the present record, and past the one that it hides.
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
        if ((_has_older = _older->Valid())) {
            _older_key = _older->key();
        } else if (!_older->status().ok()) {
            _fresh.end(); // nobody knows what comes before the next of them
        }
    }

    // Finds whose record is the next, past those that fresh rows delete.
    void choose()
    {
        uint64_t *skipped = nullptr, before = 0;
        while (_fresh.valid()) {
            _order = _has_older ? _fresh.key.compare(_older_key) : -1;
            if (_order > 0 || !_fresh.deleted) {
                return;
            }
            if (skipped == nullptr) { // they count with those that RocksDB passes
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
    bool _tired = false;        // that was passed
};

} // namespace pegasus
