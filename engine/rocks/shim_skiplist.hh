// The skip list of the memtable: inserts, replacements, searches and cursors. Only shim_memtable.cc
// includes it, which sets the thread-local hints below and inlines the searches.
#pragma once

#include <rocksdb/memtablerep.h>

#include <algorithm>
#include <cstring>
#include <new>
#include <thread>

#include "shim_allowance.hh"
#include "shim_merge.hh"
#include "shim_nodes.hh"
#include "shim_overwrites.hh"

namespace pegasus {
namespace {

using rocksdb::KeyHandle;
using rocksdb::MemTableRep;

constexpr uint32_t branching = 4;

std::atomic<uint64_t> lists{0}; // number of lists ever created

// Of this thread, see Ahead and Plan.
thread_local const Trail *ahead_of_get = nullptr;
thread_local Plan *ahead_of_batch = nullptr;

// RocksDB looks a key up through an iterator that it does not free, see SkipList::Get.
thread_local bool for_get = false;

// See Alone.
thread_local bool alone = false;
constexpr uint32_t writer = 1u << 31; // in ActiveList::readers

// The size of the buffer in which a thread that is Alone drafts an entry, which may need no node.
// Larger entries skip it, to avoid a second copy.
constexpr size_t max_draft = 4 << 10;
thread_local char draft[max_draft];

// A record that replaces another in place is charged this fraction of its size. The store must
// flush eventually, or its log and with it the startup time would grow.
constexpr size_t replaced_share = 4;
constexpr size_t replaced_piece = 8 << 10; // allocated from the arena for that charge, and never touched

// See Sees.
thread_local uint64_t seen = 0;

// See Fresh::Apart.
thread_local Fresh *apart = nullptr;

// Gives access to arena memory. An arena is an allocator, whose memory is reachable only through a
// memtable; neither is declared in a public header.
class Arenas : public MemTableRep
{
public:
    static void *take(rocksdb::Arena *arena, size_t n)
    {
        char *p = nullptr;
        Arenas(reinterpret_cast<rocksdb::Allocator *>(arena)).Allocate(n + sizeof(void *), &p);
        return aligned(p);
    }
    // The first pointer-aligned address after p.
    static char *aligned(char *p)
    {
        auto at = reinterpret_cast<uintptr_t>(p);
        return p + (-at & (alignof(void *) - 1));
    }
    void Insert(KeyHandle) override {}
    bool Contains(const char *) const override { return false; }
    size_t ApproximateMemoryUsage() override { return 0; }
    Iterator *GetIterator(rocksdb::Arena *) override { return nullptr; }

private:
    explicit Arenas(rocksdb::Allocator *a) : MemTableRep(a) {}
};

} // namespace

class Walk;

class SkipList : public MemTableRep
{
public:
    SkipList(rocksdb::Allocator *allocator, std::shared_ptr<ActiveList> active)
        : MemTableRep(allocator), _active(std::move(active))
    {
        char *unused;
        _head = allocate(max_height, 0, &unused);
        for (int i = 0; i < max_height; i++) {
            _head->link(i).store(nullptr, std::memory_order_relaxed);
            _before[i] = _head;
        }
        _active->list.store(this);
    }

    ~SkipList() override
    {
        SkipList *self = this;
        _active->list.compare_exchange_strong(self, nullptr);
        while (_active->users.load() != 0) {
            std::this_thread::yield(); // a walk is over in microseconds
        }
    }

    KeyHandle Allocate(const size_t len, char **buf) override
    {
        if (alone && len <= max_draft) {
            _drafted = len;
            return *buf = draft;
        }
        return new_node(len, buf);
    }

    void Insert(KeyHandle handle) override { InsertKey(handle); }

    bool InsertKey(KeyHandle handle) override
    {
        const bool drafted = handle == draft;
        const Key key = drafted ? Key::of(draft) : Key::of(static_cast<Node *>(handle));
        const Plan::Step step = ahead_of_batch == nullptr ? Plan::Step{} : ahead_of_batch->next(Slice(key.data, key.len), this);
        if (step.row != nullptr && drafted) {
            Node *latest = step.row->latest(); // the batch may have written the row already
            if (Key::of(latest).version < key.version && _drafted <= entry_size(latest->entry())) {
                replace(latest);
                return true;
            }
        }
        Node *next = place(key, step), *oldest = nullptr;
        if (next != nullptr && Key::of(next).same_row(key)) {
            if (Key::of(next).version == key.version) {
                return false;
            }
            if (drafted && _drafted <= entry_size(next->entry())) {
                replace(next);
                _before[0] = next;
                if (step.trail != nullptr && value_size(key) > 0) { // a deleted row rarely returns
                    note_overwrite(key, next);
                }
                return true;
            }
            oldest = next->oldest();
        }
        auto node = static_cast<Node *>(handle);
        if (drafted) {
            char *entry;
            node = new_node(_drafted, &entry);
            std::memcpy(entry, draft, _drafted);
        }
        int height = int(reinterpret_cast<uintptr_t>(node->lowest.load(std::memory_order_relaxed)));
        node->far.store(reinterpret_cast<uintptr_t>(oldest), std::memory_order_relaxed);
        if (height > _height.load(std::memory_order_relaxed)) {
            // A reader that has the new height already finds no links up there, and goes down.
            _height.store(height, std::memory_order_relaxed);
        }
        for (int i = 0; i < height; i++) {
            if (i > 0) {
                next = pass(&_before[i], key, i);
            }
            node->link(i).store(next, std::memory_order_relaxed);
            _before[i]->link(i).store(node, std::memory_order_release);
            _before[i] = node;
        }
        if (oldest != nullptr) {
            oldest->far.store(reinterpret_cast<uintptr_t>(node) + 1, std::memory_order_release);
        }
        return true;
    }

    bool Contains(const char *entry) const override
    {
        const Key key = Key::of(entry);
        Node *n = find(key, nullptr);
        return n != nullptr && compare(Key::of(n), key) == 0;
    }

    size_t ApproximateMemoryUsage() override { return 0; } // in addition to the allocator's memory

    void Get(const rocksdb::LookupKey &k, void *arg, bool (*callback)(void *arg, const char *entry)) override
    {
        struct Flag { // reset even if the callback runs out of memory
            Flag() { for_get = true; }
            ~Flag() { for_get = false; }
        } flag;
        MemTableRep::Get(k, arg, callback);
    }

    Iterator *GetIterator(rocksdb::Arena *arena) override
    {
        if (apart != nullptr && arena != nullptr && _active->list.load() == this) {
            apart->_list = this;
            return new (Arenas::take(arena, sizeof(Hidden))) Hidden(this);
        }
        return arena == nullptr ? new Cursor(this) : new (Arenas::take(arena, sizeof(Cursor))) Cursor(this);
    }

    Iterator *GetDynamicPrefixIterator(rocksdb::Arena *arena) override
    {
        alignas(Cursor) static thread_local char own[sizeof(Cursor)];
        static_assert(sizeof(Lookup) == sizeof(Cursor));
        return for_get ? new (own) Lookup(this) : GetIterator(arena);
    }

    // For the inserting thread: reports whether the sorted keys from first to last come directly
    // after the last inserted record.
    bool all_follow(const Slice &first, const Slice &last) const
    {
        if (!follows(Key(first.data(), first.size(), newest))) {
            return false;
        }
        Node *next = _before[0]->next(0);
        return next == nullptr || compare(Key::of(next), Key(last.data(), last.size(), newest)) > 0;
    }

private:
    friend class Plan;
    friend class Walk;
    friend class Fresh;

    class Cursor : public Iterator
    {
    public:
        explicit Cursor(const SkipList *list) : _list(list), _seen(seen) {}
        bool Valid() const override { return _node != nullptr; }
        const char *key() const override { return _node->entry(); }
        void Next() override
        {
            Node *oldest = _node->oldest();
            if (oldest != _node && Key::of(_node).version <= _seen) {
                _node = oldest;
            }
            _node = _node->next(0);
            if (_node != nullptr) {
                _node->fetch_next();
            }
        }
        void Prev() override
        {
            _node = _list->last_before(Key::of(_node));
            Node *newest = _node == nullptr ? nullptr : _node->newest();
            if (newest != nullptr && Key::of(newest).version <= _seen) {
                _node = newest;
            }
        }
        void Seek(const Slice &internal, const char *) override { _node = _list->find(Key(internal), nullptr); }
        void SeekForPrev(const Slice &internal, const char *) override
        {
            const Key key(internal);
            _node = _list->find(key, nullptr);
            if (_node == nullptr || compare(Key::of(_node), key) != 0) {
                _node = _list->last_before(key);
            }
        }
        void SeekToFirst() override { _node = _list->_head->next(0); }
        void SeekToLast() override { _node = _list->last(); }

    protected:
        const SkipList *_list;
        const uint64_t _seen; // the newest sequence number that the reader certainly sees; older versions are hidden
        Node *_node = nullptr;
    };

    class Lookup final : public Cursor
    {
    public:
        using Cursor::Cursor;
        void Seek(const Slice &internal, const char *) override
        {
            const Key key(internal);
            if (ahead_of_get != nullptr && ahead_of_get->list == _list->_number) {
                Node *before = ahead_of_get->before[0];
                _node = pass(&before, key, 0);
            } else {
                _node = _list->find(key, nullptr);
            }
            // RocksDB would copy the value. After a refusal cached_gets discards the result.
            if (_node != nullptr && Key::of(_node).same_row(key) && !Allowance::covers(value_size(Key::of(_node)))) {
                _node = nullptr;
            }
        }
    };

    // RocksDB's view of a list that is read through Fresh.
    class Hidden final : public Cursor
    {
    public:
        using Cursor::Cursor;
        void Seek(const Slice &, const char *) override {}
        void SeekForPrev(const Slice &, const char *) override {}
        void SeekToFirst() override {}
        void SeekToLast() override {}
    };

    Node *allocate(int height, size_t len, char **buf)
    {
        size_t links = (height - 1) * sizeof(Node *);
        char *p = nullptr;
        MemTableRep::Allocate(links + sizeof(Node) + len + alignof(Node), &p);
        auto node = reinterpret_cast<Node *>(Arenas::aligned(p) + links);
        *buf = const_cast<char *>(node->entry());
        return node;
    }

    Node *new_node(size_t len, char **buf)
    {
        int height = 1;
        while (height < max_height && random() % branching == 0) {
            height++;
        }
        Node *node = allocate(height, len, buf);
        node->lowest.store(reinterpret_cast<Node *>(uintptr_t(height)), std::memory_order_relaxed); // until it is inserted
        return node;
    }

    // Replaces the newest version of a row with the draft. The key is unchanged, so concurrent
    // searches are not affected.
    void replace(Node *node)
    {
        const Key key = Key::of(node);
        const size_t same = size_t(key.data + key.len - node->entry());
        std::memcpy(const_cast<char *>(node->entry()) + same, draft + same, _drafted - same);
        if ((_replaced += _drafted) >= replaced_share * replaced_piece) {
            char *unused;
            MemTableRep::Allocate(replaced_piece, &unused);
            _replaced -= replaced_share * replaced_piece;
        }
    }

    void note_overwrite(const Key &key, Node *node)
    {
        _overwrites.note(Overwrites::hash_of(key.data, key.len), node, [this](size_t n) {
            char *p = nullptr;
            MemTableRep::Allocate(n, &p);
            return p;
        });
    }

    // Moves _before to the position of a key, exactly on the lowest level, and returns the
    // following node.
    Node *place(const Key &key, const Plan::Step &step)
    {
        if (follows(key)) {
            return _before[0]->next(0);
        }
        if (step.trail != nullptr) {
            std::copy_n(step.trail->before, max_height, _before);
            go_on(key); // the batch may have inserted many records here since the walk
        } else if (step.near && _before[0] != _head && compare(Key::of(_before[0]), key) < 0) {
            go_on(key);
        } else {
            find(key, _before);
        }
        return pass(&_before[0], key, 0);
    }

    // Like find for a key after _before, at a cost that depends on the distance between the two.
    void go_on(const Key &key)
    {
        int top = 0;
        for (Node *next; top + 1 < max_height && (next = _before[top + 1]->next(top + 1)) != nullptr && compare(Key::of(next), key) < 0;) {
            top++;
        }
        bool moved = false;
        for (int level = top; level > 0; level--) {
            Node *from = _before[level];
            pass(&_before[level], key, level);
            if ((moved = moved || _before[level] != from)) {
                _before[level - 1] = _before[level];
            }
        }
    }

    uint32_t random() // xorshift32 of Marsaglia
    {
        _random ^= _random << 13;
        _random ^= _random >> 17;
        _random ^= _random << 5;
        return _random >> 8;
    }

    // Reports whether key belongs directly after the last inserted record: sorted inserts need no
    // search.
    bool follows(const Key &key) const
    {
        Node *last = _before[0];
        if (last == _head || compare(Key::of(last), key) >= 0) {
            return false;
        }
        Node *next = last->next(0);
        return next == nullptr || compare(Key::of(next), key) > 0;
    }

    // Advances *at, which is before key, to the last such node of the level, and returns the
    // following node.
    static Node *pass(Node **at, const Key &key, int level)
    {
        Node *next;
        while ((next = (*at)->next(level)) != nullptr && compare(Key::of(next), key) < 0) {
            *at = next;
        }
        return next;
    }

    // Returns the first node that is not before key, or nullptr, and stores the last node before
    // key of every level.
    Node *find(const Key &key, Node **before) const
    {
        Node *at = _head, *next = nullptr, *beyond = nullptr;
        for (int level = _height.load(std::memory_order_relaxed) - 1; level >= 0; level--) {
            while ((next = at->next(level)) != nullptr && next != beyond) {
                Node::fetch_for_search(next, level);
                if (level > 0) {
                    // Two searches in five descend here; prefetching overlaps the two cache misses.
                    Node::fetch_for_search(at->next(level - 1), level - 1);
                }
                if (compare(Key::of(next), key) >= 0) {
                    break;
                }
                at = next;
            }
            beyond = next;
            if (before != nullptr) {
                before[level] = at;
            }
        }
        return next;
    }

    Node *last_before(const Key &key) const
    {
        Node *before[max_height];
        find(key, before);
        return before[0] == _head ? nullptr : before[0];
    }

    Node *last() const
    {
        Node *at = _head;
        for (int level = _height.load(std::memory_order_relaxed) - 1; level >= 0; level--) {
            while (Node *next = at->next(level)) {
                at = next;
            }
        }
        return at == _head ? nullptr : at;
    }

    std::shared_ptr<ActiveList> _active;
    Node *_head;
    const uint64_t _number = lists.fetch_add(1, std::memory_order_relaxed) + 1;
    // For each level, the last inserted node or a node shortly before it; the head for empty
    // levels.
    Node *_before[max_height];
    std::atomic<int> _height{1};
    Overwrites _overwrites;
    uint32_t _random = 2463534242;
    size_t _drafted = 0;  // bytes of the draft
    size_t _replaced = 0; // bytes that have not been counted yet
};

} // namespace pegasus
