// Part of shim_memtable.cc, see shim_skiplist.hh.
#pragma once

#include <cstdint>
#include <cstring>
#include <functional>
#include <string_view>

#include "shim_nodes.hh"

namespace pegasus {

// Finds the nodes of rows that have been overwritten before, so that the next overwrite touches
// two places in memory instead of searching the list. Only the inserting thread uses it.
//
// Its answers are guesses, which the caller checks. So it may forget any row, and it grows by
// starting anew. A list without overwrites has no table.
class Overwrites
{
public:
    static uint64_t hash_of(const char *key, size_t len) { return std::hash<std::string_view>{}({key, len}); }

    bool empty() const { return _slots == nullptr; }

    void fetch(uint64_t hash) const { __builtin_prefetch(bucket(hash)); }

    // Returns some version of a row that probably has this hash, or nullptr.
    Node *guess(uint64_t hash) const
    {
        const uint64_t *b = bucket(hash);
        for (size_t i = 0; i < ways; i++) {
            if (((b[i] ^ hash) & ~address) == 0) {
                return reinterpret_cast<Node *>(b[i] & address);
            }
        }
        return nullptr;
    }

    // allocate(n) returns n bytes that live as long as the list.
    template <typename F> void note(uint64_t hash, Node *node, F allocate)
    {
        const auto at = reinterpret_cast<uintptr_t>(node);
        if ((at & ~address) != 0) {
            return;
        }
        if (2 * _used >= _size && _size < max_slots) {
            const size_t size = _size == 0 ? min_slots : 4 * _size;
            const auto room = reinterpret_cast<uintptr_t>(allocate(size * sizeof *_slots + bucket_bytes));
            _slots = reinterpret_cast<uint64_t *>((room + bucket_bytes - 1) & ~(bucket_bytes - 1));
            std::memset(_slots, 0, size * sizeof *_slots);
            _size = size;
            _used = 0;
        }
        uint64_t *b = bucket(hash), *slot = b + _victim++ % ways;
        for (size_t i = 0; i < ways; i++) {
            if (b[i] == 0 || ((b[i] ^ hash) & ~address) == 0) {
                slot = b + i;
                break;
            }
        }
        _used += *slot == 0;
        *slot = (hash & ~address) | at;
    }

private:
    static constexpr size_t ways = 4, bucket_bytes = ways * sizeof(uint64_t);
    // The largest table has 512 KiB, which an event loop can afford to clear.
    static constexpr size_t min_slots = 256, max_slots = 64 << 10;
    // A slot has the address of a node, and the upper bits of the hash. 0: free.
    static constexpr uint64_t address = (uint64_t(1) << 48) - 1;

    uint64_t *bucket(uint64_t hash) const { return _slots + (hash * ways & (_size - 1)); }

    uint64_t *_slots = nullptr;
    size_t _size = 0, _used = 0, _victim = 0;
};

} // namespace pegasus
