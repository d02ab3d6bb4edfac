// The records of the memtable: how their keys are read and ordered, and the nodes that hold them.
// Part of shim_memtable.cc, see shim_skiplist.hh.
#pragma once

#include <algorithm>
#include <cstdlib>
#include <cstring>

#include "shim_internal.hh"

namespace pegasus {
namespace {

using rocksdb::Slice;

const char *varint(const char *p, uint32_t *v)
{
    auto u = reinterpret_cast<const unsigned char *>(p);
    uint32_t result = 0;
    for (int shift = 0;; shift += 7) {
        uint32_t b = *u++;
        result |= (b & 127) << shift;
        if (b < 128 || shift == 28) {
            *v = result;
            return reinterpret_cast<const char *>(u);
        }
    }
}

uint64_t fixed64(const char *p)
{
    uint64_t v;
    std::memcpy(&v, p, sizeof v);
    return v;
}

// The sequence number and type behind the bytes of a user key; of equal keys the newest comes
// first.
constexpr size_t trailer = 8;
// The trailer with which a search finds any version of a key.
constexpr uint64_t newest = UINT64_MAX;

struct Key {
    const char *data;
    size_t len;
    uint64_t version;

    Key(const char *data, size_t len, uint64_t version) : data(data), len(len), version(version) {}
    explicit Key(const Slice &internal)
        : data(internal.data()), len(internal.size() - trailer), version(fixed64(internal.data() + len))
    {
    }
    // entry is the length of the internal key, the internal key, and the rest of RocksDB's entry.
    static Key of(const char *entry)
    {
        uint32_t n;
        const char *p = varint(entry, &n);
        return Key(p, n - trailer, fixed64(p + n - trailer));
    }
    static Key of(const Node *n);
    bool same_row(const Key &k) const { return len == k.len && std::memcmp(data, k.data, len) == 0; }
};

// An entry ends with the length of the value, and the value.
size_t entry_size(const char *entry)
{
    uint32_t n;
    const char *p = varint(entry, &n);
    p = varint(p + n, &n);
    return size_t(p - entry) + n;
}

size_t value_size(const Key &key_of_entry)
{
    uint32_t n;
    varint(key_of_entry.data + key_of_entry.len + trailer, &n);
    return n;
}

int compare(const Key &a, const Key &b)
{
    int c = std::memcmp(a.data, b.data, std::min(a.len, b.len));
    if (c != 0) {
        return c;
    }
    if (a.len != b.len) {
        return a.len < b.len ? -1 : 1;
    }
    return a.version == b.version ? 0 : a.version > b.version ? -1 : 1;
}

} // namespace

// A node is followed by its entry, and preceded by its links above the lowest level.
//
// All versions of a repeatedly overwritten row are adjacent, newest first. A scan needs one of them
// and skips the others in one step: each version points to the oldest, and the oldest to the
// newest. New versions are only inserted in front of the others.
struct Node {
    std::atomic<Node *> lowest;
    std::atomic<uintptr_t> far; // that other version; the lowest bit marks the oldest. 0: the only version

    const char *entry() const { return reinterpret_cast<const char *>(this + 1); }
    std::atomic<Node *> &link(int level) { return *(&lowest - level); }
    Node *next(int level) { return link(level).load(std::memory_order_acquire); }

    Node *oldest()
    {
        uintptr_t to = far.load(std::memory_order_relaxed);
        return to == 0 || (to & 1) != 0 ? this : reinterpret_cast<Node *>(to);
    }
    // Returns the newest version if this is the oldest of several, and nullptr otherwise.
    Node *newest() const
    {
        uintptr_t to = far.load(std::memory_order_acquire);
        return (to & 1) != 0 ? reinterpret_cast<Node *>(to - 1) : nullptr;
    }

    // For the inserting thread: returns the newest version of this row.
    Node *latest()
    {
        Node *other = oldest()->newest();
        return other != nullptr ? other : this;
    }

    // Prefetches the next node and the start of its record while this one is being read.
    void fetch_next()
    {
        auto p = reinterpret_cast<const char *>(next(0));
        __builtin_prefetch(p);
        __builtin_prefetch(p + 64);
        __builtin_prefetch(p + 128);
        __builtin_prefetch(oldest());
        // Rows that were written together are adjacent in the arena, so later nodes can be fetched
        // before their links are known.
        constexpr uintptr_t max_stride = 256, rows_ahead = 4;
        const auto address = reinterpret_cast<uintptr_t>(p);
        const intptr_t stride = intptr_t(address - reinterpret_cast<uintptr_t>(this));
        if (uintptr_t(std::abs(stride)) <= max_stride) {
            for (uintptr_t line = 0; line < max_stride; line += 64) {
                __builtin_prefetch(reinterpret_cast<const char *>(address + rows_ahead * stride + line));
            }
        }
    }

    // Prefetches a link and the key of a node, which may be nullptr. They often span two cache lines.
    static void fetch_for_search(const Node *n, int level)
    {
        const auto address = reinterpret_cast<uintptr_t>(n);
        __builtin_prefetch(reinterpret_cast<const char *>(address - level * sizeof(Node *)));
        __builtin_prefetch(reinterpret_cast<const char *>(address + sizeof(Node)));
        __builtin_prefetch(reinterpret_cast<const char *>(address + sizeof(Node) + 56));
    }
};

namespace {

inline Key Key::of(const Node *n) { return of(n->entry()); }

} // namespace
} // namespace pegasus
