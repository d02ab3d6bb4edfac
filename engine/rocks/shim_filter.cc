// The compaction filter and the prefix extractor: what RocksDB's background work must know of keys and values.
// The filter states in C++ what engine.Filter states in Go, and is tested against it.

#include <rocksdb/compaction_filter.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <string_view>

#include "shim_filter.hh"
#include "shim_internal.hh"
#include "shim_watch.hh"

namespace pegasus {
namespace {

// Records that are filtered with one reading of the clock.
constexpr uint32_t records_per_clock = 1024;

// See engine.IsTransactionKey.
constexpr std::string_view transaction_hash_key{"\0pegasus:transactions\0", 22};

// engine.TombstoneLife in seconds.
constexpr uint64_t tombstone_life = 7 * 24 * 3600;

// CRC-64/NVME, a byte at a time: it runs only in stores of a table that was split, and there behind decompression.
struct Crc64 {
    std::array<uint64_t, 256> table;
    Crc64()
    {
        for (uint64_t i = 0; i < 256; i++) {
            uint64_t crc = i;
            for (int bit = 0; bit < 8; bit++) {
                crc = crc & 1 ? crc >> 1 ^ 0x9a6c9329ac4bc9b5ULL : crc >> 1;
            }
            table[i] = crc;
        }
    }
    uint64_t of(const char *p, size_t n) const
    {
        uint64_t crc = ~0ULL;
        for (size_t i = 0; i < n; i++) {
            crc = table[uint8_t(crc) ^ uint8_t(p[i])] ^ crc >> 8;
        }
        return ~crc;
    }
};

const Crc64 crc64;

size_t header_size(uint32_t data_version) { return data_version == 0 ? 4 : data_version == 1 ? 12 : 13; }

uint32_t big_endian32(const char *at)
{
    auto p = reinterpret_cast<const unsigned char *>(at);
    return uint32_t(p[0]) << 24 | uint32_t(p[1]) << 16 | uint32_t(p[2]) << 8 | p[3];
}

// The Unix time until which a tombstone is kept.
uint64_t tombstone_end(const rocksdb::Slice &value, size_t header)
{
    auto p = reinterpret_cast<const unsigned char *>(value.data()) + header - 8;
    uint64_t timestamp = 0; // microseconds since 1970, the first 56 bits
    const bool weak = value.size() == header + 8; // its value has the time of the write
    for (int i = weak ? 8 : 0; i < (weak ? 16 : 7); i++) {
        timestamp = timestamp << 8 | p[i];
    }
    return timestamp / 1000000 + tombstone_life;
}

bool contains(const rocksdb::Slice &key, const std::string &pattern)
{
    return std::string_view(key.data(), key.size()).find(pattern) != std::string_view::npos;
}

bool matches_key(const Rule &r, const rocksdb::Slice &key)
{
    if (r.pattern.empty()) {
        return false;
    }
    switch (r.match) {
    case 1:
        return key.starts_with(r.pattern);
    case 2:
        return key.ends_with(r.pattern);
    default:
        return contains(key, r.pattern);
    }
}

bool matches(const Operation &op, uint32_t now, uint32_t expire, const rocksdb::Slice &hash_key, const rocksdb::Slice &sort_key)
{
    for (const Rule &r : op.rules) {
        bool ok = r.kind == 0   ? matches_key(r, hash_key)
                  : r.kind == 1 ? matches_key(r, sort_key)
                                : (expire == 0 && r.start == 0 && r.stop == 0) ||
                                      (expire >= now + r.start && expire <= now + r.stop);
        if (!ok) {
            return false;
        }
    }
    return !op.rules.empty();
}

// Adds seconds to an expiry, up to engine.LastExpiry.
uint32_t postponed(uint32_t expire, uint32_t seconds)
{
    return std::max(expire, uint32_t(std::min<uint64_t>(uint64_t(expire) + seconds, UINT32_MAX - 2)));
}

// The following functions repeat engine/rediskeys.go.
using namespace std::string_view_literals;
constexpr auto redis_head = "\0h"sv, redis_stage = "\0d"sv, redis_generation = "\0g"sv;

bool starts_with(std::string_view text, std::string_view prefix) { return text.substr(0, prefix.size()) == prefix; }

bool consists_of(std::string_view text, const char *bytes) { return text.find_first_not_of(bytes) == std::string_view::npos; }

bool is_redis_head(std::string_view user)
{
    if (user.size() >= 2 && user[0] == 2) {
        for (size_t at = 2; at < user.size();) {
            uint64_t size = 0;
            at++; // the tag
            for (int shift = 0;; shift += 7) {
                if (at == user.size() || shift > 56) {
                    return false;
                }
                size |= uint64_t(user[at] & 0x7f) << shift;
                if ((user[at++] & 0x80) == 0) {
                    break;
                }
            }
            if (size > user.size() - at) {
                return false;
            }
            at += size;
        }
        return uint8_t(user[1]) <= 6;
    }
    for (std::string_view word : {"set "sv, "zset "sv, "list "sv}) {
        if (starts_with(user, word)) {
            return user.size() > word.size() && consists_of(user.substr(word.size()), "-0123456789 ");
        }
    }
    return user == "hash"sv;
}

bool is_redis_stage(std::string_view user)
{
    constexpr auto suffix = "stage"sv;
    return user.size() >= suffix.size() && user.substr(user.size() - suffix.size()) == suffix;
}

bool is_redis_upkeep(std::string_view hash_key, std::string_view sort_key)
{
    constexpr auto due = "\0redis:due"sv;
    if (sort_key.size() == 42 && starts_with(sort_key, "\0L"sv)) {
        return consists_of(sort_key.substr(2), "0123456789abcdef");
    }
    return hash_key.size() == due.size() + 16 && starts_with(hash_key, due);
}

// Looks up the heads or the stage records of Redis keys, and remembers the last result.
class Anchors
{
public:
    Anchors(std::string_view mark, bool (*valid)(std::string_view)) : _mark(mark), _valid(valid) {}

    // A record that cannot be read counts as present, so that a later compaction decides.
    bool has(const State &state, std::string_view prefix, size_t header)
    {
        if (_key.size() == prefix.size() + _mark.size() && starts_with(_key, prefix)) {
            return _present;
        }
        _key.assign(prefix).append(_mark);
        std::shared_lock<std::shared_mutex> lock(state.store_mu);
        if (state.store == nullptr) {
            return _present = true;
        }
        Reader reader(*state.memtable);
        rocksdb::ReadOptions ro;
        ro.fill_cache = false;
        rocksdb::PinnableSlice value;
        rocksdb::Status status = state.store->db->Get(ro, state.store->data, _key, &value);
        if (!status.ok()) {
            return _present = !status.IsNotFound();
        }
        return _present = value.size() >= header && _valid({value.data() + header, value.size() - header});
    }

private:
    const std::string_view _mark;
    bool (*const _valid)(std::string_view);
    std::string _key;
    bool _present = false;
};

class RecordFilter : public rocksdb::CompactionFilter
{
public:
    explicit RecordFilter(const State &s)
        : _state(s),
          _time(s.time),
          _version(s.data_version.load()),
          _partition(s.partition.load()),
          _partition_version(int32_t(_partition >> 32)),
          _partition_index(int32_t(uint32_t(_partition))),
          _expire_at(_version == 2 ? 1 : 0),
          _header(header_size(_version))
    {
    }

    const char *Name() const override { return "pegasus.Filter"; }

    bool Filter(int,
                const rocksdb::Slice &key,
                const rocksdb::Slice &value,
                std::string *new_value,
                bool *changed) const override
    {
        if (key.size() < 2 || value.size() < _header) {
            return false;
        }
        if (_records++ % records_per_clock == 0) {
            _now = _time->filter_time();
        }
        if (_now == no_time) {
            return stale(key);
        }
        uint32_t expire = big_endian32(value.data() + _expire_at);
        if (live_tombstone(value, expire)) {
            return stale(key);
        }
        const bool was_expired = expired(expire, _now);
        if (was_expired) {
            note_dropped(expire);
        }
        // Both settings are read for each record, so that removing a wrong one stops the damage.
        const uint32_t default_ttl = _state.default_ttl.load();
        refresh_rules();
        bool set = expire == 0 && default_ttl != 0;
        if (set) {
            expire = _now + default_ttl;
        }
        const bool deleted = _rules != nullptr && apply_rules(key, &expire, &set);
        if ((set || deleted) && spared(key, was_expired)) {
            return was_expired || stale(key);
        }
        if (deleted || expired(expire, _now) || stale(key)) {
            return true;
        }
        if (set) {
            new_value->assign(value.data(), value.size());
            for (int i = 0; i < 4; i++) {
                (*new_value)[_expire_at + i] = char(expire >> (24 - 8 * i));
            }
            *changed = true;
        }
        return false;
    }

private:
    void note_dropped(uint32_t expire) const
    {
        uint32_t latest = _state.dropped_expiry.load();
        while (latest < expire && !_state.dropped_expiry.compare_exchange_weak(latest, expire)) {
        }
    }

    void refresh_rules() const
    {
        if (_state.rules_version.load() != _rules_version) {
            std::lock_guard<std::mutex> lock(_state.rules_mu);
            _rules = _state.rules;
            _rules_version = _state.rules_version.load();
        }
    }

    bool live_tombstone(const rocksdb::Slice &value, uint32_t expire) const
    {
        return is_tombstone(_version, value, expire) && tombstone_end(value, _header) > uint64_t(_now) + epoch_offset;
    }

    // Tells whether the default TTL and the rules leave a record alone; see TableOptions.Sparing.
    bool spared(const rocksdb::Slice &key, bool was_expired) const
    {
        const std::string_view raw(key.data(), key.size());
        size_t part = hash_key_part(key);
        if (part == 0) {
            return false;
        }
        if (is_redis_upkeep(raw.substr(2, part - 2), raw.substr(part))) {
            return true;
        }
        if (_state.watch->redis.load() == PG_REDIS_NONE) {
            return false;
        }
        if (starts_with(raw.substr(part), "\0{"sv)) {
            size_t name = hash_key_part(rocksdb::Slice(key.data() + part + 2, key.size() - part - 2));
            part += name > 0 ? 2 + name : 0;
        }
        const std::string_view prefix = raw.substr(0, part), rest = raw.substr(part);
        if (was_expired || rest.empty()) {
            return was_expired;
        }
        const bool staged = rest == redis_stage || starts_with(rest, redis_generation);
        return _heads.has(_state, prefix, _header) || (staged && _stages.has(_state, prefix, _header));
    }

    // Runs the operations on a record; true: one of them deletes it.
    bool apply_rules(const rocksdb::Slice &key, uint32_t *expire, bool *set) const
    {
        size_t part = hash_key_part(key);
        if (part == 0) {
            return false;
        }
        rocksdb::Slice hash_key(key.data() + 2, part - 2), sort_key(key.data() + part, key.size() - part);
        for (const Operation &op : *_rules) {
            if (!matches(op, _now, *expire, hash_key, sort_key)) {
                continue;
            }
            switch (op.op) {
            case 0:
                return true;
            case 1:
                *expire = postponed(_now, op.value);
                *set = true;
                break;
            case 2:
                if (*expire != 0) {
                    *expire = postponed(*expire, op.value);
                    *set = true;
                }
                break;
            case 3:
                *expire = op.value - uint32_t(epoch_offset);
                *set = true;
                break;
            }
        }
        return false;
    }

    bool stale(const rocksdb::Slice &key) const
    {
        if (_partition_version < 0 || _partition_index > _partition_version) {
            return false;
        }
        size_t part = hash_key_part(key);
        if (part == 0 || (key.size() == part + 4 && std::string_view(key.data() + 2, part - 2) == transaction_hash_key)) {
            return false;
        }
        return (partition_hash(key, part) & uint64_t(_partition_version)) != uint64_t(_partition_index);
    }

    const State &_state; // kept by the factory, which outlives its compactions
    const std::shared_ptr<const ClusterTime> _time;
    const uint32_t _version;
    const uint64_t _partition;
    const int32_t _partition_version;
    const int32_t _partition_index;
    const size_t _expire_at;
    const size_t _header;
    // One filter serves one thread of one compaction.
    mutable std::shared_ptr<const Rules> _rules;
    mutable uint64_t _rules_version = 0;
    mutable uint32_t _records = 0;
    mutable uint32_t _now = 0;
    mutable Anchors _heads{redis_head, is_redis_head}, _stages{redis_stage, is_redis_stage};
};

// A factory, because a compaction must see the partition version of its own start, and its threads must not share a filter.
class FilterFactory : public rocksdb::CompactionFilterFactory
{
public:
    explicit FilterFactory(std::shared_ptr<State> state) : _state(std::move(state)) {}
    const char *Name() const override { return "pegasus.FilterFactory"; }
    std::unique_ptr<rocksdb::CompactionFilter>
    CreateCompactionFilter(const rocksdb::CompactionFilter::Context &) override
    {
        return std::make_unique<RecordFilter>(*_state);
    }

private:
    std::shared_ptr<State> _state;
};

// The prefix of a key is its hash key with the length before it. The name is the one of Apache Pegasus, whose filters
// are built over the same prefixes: it makes the filters of its backups usable.
class HashKeyTransform : public rocksdb::SliceTransform
{
public:
    const char *Name() const override { return "pegasus.HashkeyTransform"; }
    rocksdb::Slice Transform(const rocksdb::Slice &key) const override
    {
        return rocksdb::Slice(key.data(), hash_key_part(key));
    }
    bool InDomain(const rocksdb::Slice &key) const override { return hash_key_part(key) > 0; }
};

} // namespace

uint64_t partition_hash(const rocksdb::Slice &key, size_t part) { return crc64.of(key.data() + 2, (part > 2 ? part : key.size()) - 2); }

uint32_t drop_time(uint32_t data_version, const rocksdb::Slice &value, bool *tombstone)
{
    const size_t header = header_size(data_version);
    const uint32_t expire = value.size() < header ? 0 : big_endian32(value.data() + (data_version == 2 ? 1 : 0));
    if (*tombstone = is_tombstone(data_version, value, expire); !*tombstone) {
        return expire;
    }
    return uint32_t(std::clamp<int64_t>(int64_t(tombstone_end(value, header)) - epoch_offset, 1, UINT32_MAX));
}

std::shared_ptr<const Rules> parse_rules(const char *p, size_t len)
{
    const char *end = p + len;
    bool ok = len > 0;
    auto take = [&](void *to, size_t n) {
        ok = ok && size_t(end - p) >= n;
        if (ok) {
            std::memcpy(to, p, n);
            p += n;
        }
    };
    auto rules = std::make_shared<Rules>();
    uint32_t operations = 0;
    take(&operations, 4);
    for (uint32_t i = 0; ok && i < operations; i++) {
        Operation op;
        uint32_t conditions = 0;
        take(&op.op, 1);
        take(&op.value, 4);
        take(&conditions, 4);
        for (uint32_t j = 0; ok && j < conditions; j++) {
            Rule r;
            uint32_t pattern = 0;
            take(&r.kind, 1);
            take(&r.match, 1);
            take(&r.start, 4);
            take(&r.stop, 4);
            take(&pattern, 4);
            ok = ok && size_t(end - p) >= pattern;
            if (ok) {
                r.pattern.assign(p, pattern);
                p += pattern;
                op.rules.push_back(std::move(r));
            }
        }
        rules->push_back(std::move(op));
    }
    if (!ok || p != end || rules->empty()) {
        return nullptr;
    }
    return rules;
}

std::shared_ptr<const rocksdb::SliceTransform> new_hash_key_transform()
{
    return std::make_shared<HashKeyTransform>();
}

std::shared_ptr<rocksdb::CompactionFilterFactory> new_filter_factory(std::shared_ptr<State> state)
{
    return std::make_shared<FilterFactory>(std::move(state));
}

} // namespace pegasus
