// The memtable of the data family: a skip list that can fetch the memory of many searches side by side.
//
// A search in a memtable of a hundred thousand records goes through some twenty nodes, and all but the upper few lie in no cache of the
// processor. It waits for one after the other, 0.1 to 0.2 us each, and does next to nothing meanwhile: more than half of the time
// of an apply, and with it a sixth of what a replicated put costs all servers, was this waiting. The keys of a batch are
// known in advance, though. So while a batch is written, and before the gets of a turn are answered, the searches of up to 16 keys
// walk down their lists in step: each takes one step and asks for the memory of its next one, and by the time that its turn comes
// again, that has arrived. The real searches after them go on from where they ended. A batch whose keys come in order behind what was
// inserted last needs no search, and one search by itself, or a scan, asks for the nodes that it may need next.
//
// Rows that are written again and again would fill it with versions that nobody can ask for: stores
// have no snapshots but those of iterators and lookups under way. So while there is none of these
// (Alone), a record that fits takes the place of the one before it.
//
// RocksDB's own list does not let anybody look at its nodes, hence this one, of the same kind: one writer, readers
// without locks, nothing is removed. It knows that keys are compared by their bytes, so that a comparison is no chain of virtual calls.
//
// Rejected: a memtable with another order of growth (a B-tree with readers beside the writer needs versions in its nodes
// and reads again; a hash table cannot be scanned in order); sorting the keys of a batch (neighbours in it have the upper nodes in
// common, which are in the caches anyway); threads.

#include <rocksdb/memtablerep.h>

#include <algorithm>
#include <cstring>
#include <optional>
#include <stdexcept>
#include <thread>

#include "shim_skiplist.hh"

namespace pegasus {

// A search that goes along with others.
class Walk
{
public:
    Walk() : _key(nullptr, 0, 0) {}
    Walk(const SkipList *list, const Slice &key, Trail *trail)
        : _at(list->_head), _level(list->_height.load(std::memory_order_relaxed) - 1), _key(key.data(), key.size(), newest), _trail(trail)
    {
        _next = _at->next(_level);
        trail->list = list->_number;
        std::fill(trail->before + _level + 1, trail->before + max_height, _at);
    }

    // Asks for the memory that the start of a search needs.
    static void fetch_start(const SkipList *list)
    {
        __builtin_prefetch(&list->_head->link(list->_height.load(std::memory_order_relaxed) - 1));
    }

    // Takes the steps for which the memory is there and asks for that of the next; false at the end.
    bool step()
    {
        for (;;) {
            if (_next != nullptr && _next != _beyond && compare(Key::of(_next), _key) < 0) {
                _at = _next;
            } else {
                _beyond = _next;
                _trail->before[_level] = _at;
                if (_level-- == 0) {
                    return false;
                }
            }
            _next = _at->next(_level);
            if (_next != nullptr && _next != _beyond) {
                Node::fetch_for_search(_next, _level);
                return true;
            }
        }
    }

    // Takes the steps that n new searches in one list have in common only once. For the rows of a
    // hash key that is most of the way. Only the lowest level of their trails is then valid.
    static void share_start(Walk *w, int n)
    {
        const auto [first, last] = std::minmax_element(w, w + n, [](const Walk &a, const Walk &b) { return compare(a._key, b._key) < 0; });
        Node *at = w->_at, *beyond = nullptr;
        int level = w->_level;
        while (level > 0) {
            Node *next = at->next(level);
            if (next != nullptr && next != beyond) {
                Node::fetch_for_search(next, level);
                Node::fetch_for_search(at->next(level - 1), level - 1);
                const Key key = Key::of(next);
                if (compare(key, first->_key) < 0) {
                    at = next;
                    continue;
                }
                if (compare(key, last->_key) < 0) {
                    break;
                }
            }
            beyond = next;
            level--;
        }
        for (int i = 0; i < n; i++) {
            w[i]._at = at;
            w[i]._level = level;
            w[i]._next = at->next(level);
            w[i]._beyond = beyond;
        }
    }

    // Goes n ways in step.
    static void all(Walk *w, int n)
    {
        while (n > 0) {
            for (int i = 0; i < n;) {
                if (w[i].step()) {
                    i++;
                } else {
                    w[i] = w[--n];
                }
            }
        }
    }

private:
    Node *_at = nullptr, *_next = nullptr, *_beyond = nullptr;
    int _level = 0;
    Key _key;
    Trail *_trail = nullptr;
};

namespace {

class SkipListFactory : public rocksdb::MemTableRepFactory
{
public:
    explicit SkipListFactory(std::shared_ptr<ActiveList> active) : _active(std::move(active)) {}
    // The name goes into the options file of the store, which other programs read: it is a skip list to them.
    const char *Name() const override { return rocksdb::SkipListFactory::kClassName(); }
    using MemTableRepFactory::CreateMemTableRep;
    MemTableRep *CreateMemTableRep(const MemTableRep::KeyComparator &, rocksdb::Allocator *allocator,
                                   const rocksdb::SliceTransform *, rocksdb::Logger *) override
    {
        return new SkipList(allocator, _active);
    }
    bool CanHandleDuplicatedKey() const override { return true; }

private:
    std::shared_ptr<ActiveList> _active;
};

} // namespace

std::shared_ptr<rocksdb::MemTableRepFactory> new_memtable_factory(std::shared_ptr<ActiveList> active)
{
    return std::make_shared<SkipListFactory>(std::move(active));
}

Plan::Plan(const char *rep, size_t len) : _rest(rep + header), _end(rep + len)
{
    uint32_t records = 0;
    std::memcpy(&records, _rest - sizeof records, sizeof records);
    if (records >= 3) { // fewer searches gain nothing from overlapping
        ahead_of_batch = this;
    }
}

Plan::~Plan() { ahead_of_batch = nullptr; }

// A record is a tag, a key and, for a put, a value. Store.compose has validated them.
bool Plan::read_window()
{
    constexpr char tag_put = 1;
    // After the keys of a hash key were out of order, as the members of a sorted set are, so many
    // must ascend before they count as neighbours again.
    constexpr int min_run = 8;
    auto take = [&] {
        uint32_t len;
        const char *data = varint(_rest, &len);
        _rest = data + len;
        return Slice(data, len);
    };
    bool ascending = true;
    int run = min_run;
    Slice before;
    for (_n = _at = 0; _n < max_ahead && _rest < _end; _n++) {
        const bool put = *_rest++ == tag_put;
        const Slice key = take();
        _records[_n].value_len = put ? take().size() : 0;
        _records[_n].row = nullptr;
        const bool behind = _n > 0 && key.compare(before) > 0;
        const size_t hash_key = hash_key_part(key);
        const bool same_hash_key = hash_key > 0 && before.starts_with(Slice(key.data(), hash_key));
        ascending = ascending && (_n == 0 || behind);
        run = !same_hash_key ? min_run : behind ? run + 1 : 0;
        _records[_n].near = same_hash_key && run >= min_run;
        _records[_n].data = key.data();
        _records[_n].len = key.size();
        before = key;
    }
    return ascending;
}

// Each pass asks for the memory that the next one needs.
void Plan::find_overwrites(const SkipList *list)
{
    const Overwrites &known = list->_overwrites;
    uint64_t hashes[max_ahead];
    // A record with a neighbour is searched, so that the neighbour can start from there.
    auto single = [&](int i) { return !_records[i].near && (i + 1 == _n || !_records[i + 1].near); };
    for (int i = 0; i < _n; i++) {
        if (single(i)) {
            known.fetch(hashes[i] = Overwrites::hash_of(_records[i].data, _records[i].len));
        }
    }
    for (int i = 0; i < _n; i++) {
        if (single(i) && (_records[i].row = known.guess(hashes[i])) != nullptr) {
            for (int line = 0; line < 3; line++) {
                __builtin_prefetch(reinterpret_cast<const char *>(_records[i].row) + 64 * line, 1);
            }
        }
    }
    for (int i = 0; i < _n; i++) {
        if (auto &r = _records[i]; r.row != nullptr) {
            const Key stored = Key::of(r.row->latest());
            r.trail.list = list->_number;
            if (!stored.same_row(Key(r.data, r.len, newest)) || value_size(stored) < r.value_len || r.len + r.value_len > max_draft) {
                r.row = nullptr;
            }
        }
    }
}

void Plan::walk_window(const SkipList *list)
{
    const bool appended = read_window() && _n > 0 && list->all_follow(key_at(0), key_at(_n - 1));
    if (alone && !appended && !list->_overwrites.empty()) {
        find_overwrites(list);
    }
    for (int i = 0; i < _n;) {
        Walk w[walk_group];
        int k = 0;
        for (; i < _n && k < walk_group; i++) {
            auto &r = _records[i];
            r.near = r.near || appended;
            if (!r.near && r.row == nullptr) {
                w[k++] = Walk(list, key_at(i), &r.trail);
            }
        }
        Walk::all(w, k);
    }
}

Plan::Step Plan::next(const Slice &key, const SkipList *list)
{
    if (_at == _n) {
        walk_window(list);
    }
    if (_at == _n || key_at(_at) != key || (!_records[_at].near && _records[_at].trail.list != list->_number)) {
        ahead_of_batch = nullptr; // the record is not from this batch
        return {};
    }
    auto &r = _records[_at++];
    return {r.near || r.row != nullptr ? nullptr : &r.trail, r.row, r.near};
}

Reader::Reader(ActiveList &a) : _active(a)
{
    for (uint32_t now = a.readers.fetch_add(1, std::memory_order_acquire); (now & writer) != 0;
         now = a.readers.load(std::memory_order_acquire)) {
        std::this_thread::yield(); // a write is over in microseconds, and the next one finds a reader
    }
}

Alone::Alone(ActiveList &a) : _active(a)
{
    uint32_t none = 0;
    alone = a.readers.compare_exchange_strong(none, writer, std::memory_order_acquire);
}

bool Alone::achieved() const { return alone; }

Alone::~Alone()
{
    if (alone) {
        _active.readers.fetch_sub(writer, std::memory_order_release);
    }
    alone = false;
}

Ahead::Ahead(const Trail *trail) { ahead_of_get = trail; }
Ahead::~Ahead() { ahead_of_get = nullptr; }

Sees::Sees(uint64_t sequence) { seen = sequence << 8 | 0xff; }
Sees::~Sees() { seen = 0; }

Fresh::Apart::Apart(Fresh *rows) { apart = rows; }
Fresh::Apart::~Apart() { apart = nullptr; }

void Fresh::seek(const Slice &lower)
{
    if (_list != nullptr) {
        arrive(_list->find(Key(lower.data(), lower.size(), _seen), nullptr));
    }
}

void Fresh::next() { arrive(_node->oldest()->next(0)); }

void Fresh::arrive(Node *n)
{
    // RocksDB's types of records, which are part of its file format.
    constexpr uint8_t deletion = 0, plain = 1, single_deletion = 7;
    // A row may have any number of versions that are too new: after so many, a search is quicker.
    constexpr int most_steps = 8;
    _node = nullptr;
    for (int steps = 1; n != nullptr; steps++) {
        const Key k = Key::of(n);
        key = Slice(k.data, k.len);
        if (!_upper.empty() && key.compare(_upper) >= 0) {
            return;
        }
        if (k.version > _seen) {
            n = steps % most_steps != 0 ? n->next(0) : _list->find(Key(k.data, k.len, _seen), nullptr);
            continue;
        }
        n->fetch_next();
        const auto type = uint8_t(k.version);
        deleted = type == deletion || type == single_deletion;
        if (!deleted && type != plain) {
            throw std::runtime_error("the memtable has a record of type " + std::to_string(type));
        }
        uint32_t len;
        const char *at = varint(k.data + k.len + trailer, &len);
        value = Slice(at, len);
        _node = n;
        return;
    }
}

// With many stores all of the way to the first node of a list is in no cache either, so that is gone in step as well.
void fetch_for_gets(pg_store *const *stores, const Slice *keys, int n, Trail *trails)
{
    std::optional<Pinned> pins[walk_group];
    int of[walk_group]; // the keys that have a list
    int k = 0;
    for (int i = 0; i < n; i++) {
        trails[i].list = 0;
        if (stores[i] != nullptr) {
            __builtin_prefetch(stores[i]->memtable.get(), 1);
        }
    }
    for (int i = 0; i < n; i++) {
        if (stores[i] != nullptr && pins[k].emplace(*stores[i]->memtable).list() != nullptr) {
            __builtin_prefetch(pins[k]->list());
            of[k++] = i;
        }
    }
    if (k < 2) {
        return;
    }
    for (int j = 0; j < k; j++) {
        Walk::fetch_start(pins[j]->list());
    }
    Walk w[walk_group];
    bool same_list = true;
    for (int j = 0; j < k; j++) {
        w[j] = Walk(pins[j]->list(), keys[of[j]], &trails[of[j]]);
        same_list = same_list && pins[j]->list() == pins[0]->list();
    }
    if (same_list) {
        Walk::share_start(w, k);
    }
    Walk::all(w, k);
}

} // namespace pegasus
