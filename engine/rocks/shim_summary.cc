// Collects the summary of each table file, as one of its properties. Programs that do not know the
// property ignore it.

#include "shim_summary.h"

#include <rocksdb/options.h>
#include <rocksdb/table_properties.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <set>

#include "shim_filter.hh"
#include "shim_internal.hh"

// As in db/c.cc.
struct rocksdb_options_t {
    rocksdb::Options rep;
};

namespace pegasus {
namespace {

using rocksdb::Slice;
using rocksdb::Status;

const char summary_property[] = "pegasus.summary";
static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__ && sizeof(pg_summary) == 912);

// Files are compared by these hashes, so the function must not change.
uint32_t sketch_hash(const Slice &key)
{
    constexpr uint64_t odd = 0x9e3779b97f4a7c15;
    uint64_t hash = key.size() * odd;
    for (size_t at = 0; at < key.size(); at += 8) {
        uint64_t word = 0;
        std::memcpy(&word, key.data() + at, std::min<size_t>(8, key.size() - at));
        hash = (hash ^ word) * odd;
        hash ^= hash >> 32;
    }
    return uint32_t(hash * odd >> 32);
}

class Summarizer : public rocksdb::TablePropertiesCollector
{
public:
    explicit Summarizer(uint32_t data_version) : _version(data_version) {}

    const char *Name() const override { return summary_property; }
    rocksdb::UserCollectedProperties GetReadableProperties() const override { return {}; }

    Status AddUserKey(const Slice &key, const Slice &value, rocksdb::EntryType type, rocksdb::SequenceNumber, uint64_t) override
    {
        if (const uint32_t hash = sketch_hash(key); hash < _key_limit) {
            _keys.insert(hash);
            if (_keys.size() > PG_SUMMARY_KEYS) {
                _key_limit = *_keys.rbegin();
                _keys.erase(_key_limit);
            }
        }
        uint32_t expire = 0; // reclaim.Tombstone
        bool tombstone = true;
        if (type == rocksdb::kEntryPut && (expire = drop_time(_version, value, &tombstone)) == 0) {
            expire = UINT32_MAX;
        }
        _deletions += tombstone;
        const size_t size = key.size() + value.size();
        if (_bytes += size; _bytes > _samples.size() * _stride) {
            const size_t part = hash_key_part(key);
            sample({expire, uint32_t(size), uint16_t(part > 0 ? partition_hash(key, part) : 0)});
        }
        return Status::OK();
    }

    Status Finish(rocksdb::UserCollectedProperties *properties) override
    {
        if (_samples.empty()) {
            return Status::OK();
        }
        pg_summary s{};
        s.deletions = _deletions;
        s.keys = uint32_t(_keys.size());
        std::copy(_keys.begin(), _keys.end(), s.key);
        std::sort(_samples.begin(), _samples.end(), [](const Sample &a, const Sample &b) { return a.size < b.size; });
        s.typical_bytes = _samples[_samples.size() / 2].size;
        std::sort(_samples.begin(), _samples.end(), [](const Sample &a, const Sample &b) { return a.expire < b.expire; });
        for (size_t i = 0; i < PG_SUMMARY_SAMPLES; i++) {
            // The last of each share, so that a share never counts as expired too early.
            const Sample &last = _samples[((i + 1) * _samples.size() - 1) / PG_SUMMARY_SAMPLES];
            s.expire[i] = last.expire;
            s.partition[i] = last.partition;
        }
        (*properties)[summary_property].assign(reinterpret_cast<const char *>(&s), sizeof s);
        return Status::OK();
    }

private:
    struct Sample {
        uint32_t expire, size;
        uint16_t partition;
    };
    static constexpr size_t max_samples = 1024;

    // Sample i is the record that holds byte i * _stride of the file's keys and values.
    void sample(const Sample &record)
    {
        while (_bytes > _samples.size() * _stride) {
            _samples.push_back(record);
            if (_samples.size() == max_samples) {
                for (size_t i = 0; i < max_samples / 2; i++) {
                    _samples[i] = _samples[2 * i];
                }
                _samples.resize(max_samples / 2);
                _stride *= 2;
            }
        }
    }

    const uint32_t _version;
    uint64_t _deletions = 0, _bytes = 0;
    uint64_t _stride = 61; // a prime, so that records of equal size do not fall into step with it
    std::vector<Sample> _samples;
    std::set<uint32_t> _keys;
    uint32_t _key_limit = UINT32_MAX;
};

class SummarizerFactory : public rocksdb::TablePropertiesCollectorFactory
{
public:
    explicit SummarizerFactory(std::shared_ptr<const State> state) : _state(std::move(state)) {}
    const char *Name() const override { return summary_property; }
    rocksdb::TablePropertiesCollector *CreateTablePropertiesCollector(Context) override { return new Summarizer(_state->data_version); }

private:
    const std::shared_ptr<const State> _state;
};

pg_file describe(const std::string &path, const rocksdb::TableProperties &p)
{
    pg_file f{};
    f.number = std::strtoull(path.c_str() + path.rfind('/') + 1, nullptr, 10);
    f.raw_bytes = p.raw_key_size + p.raw_value_size;
    f.entries = p.num_entries;
    p.compression_name.copy(f.codec, sizeof f.codec - 1);
    f.summary.deletions = p.num_deletions;
    const auto found = p.user_collected_properties.find(summary_property);
    if (found != p.user_collected_properties.end() && found->second.size() == sizeof f.summary) {
        std::memcpy(&f.summary, found->second.data(), sizeof f.summary);
    }
    return f;
}

} // namespace
} // namespace pegasus

extern "C" {

void pg_options_summaries(void *opts, const pg_state *state)
{
    rocksdb::Options &o = static_cast<rocksdb_options_t *>(opts)->rep;
    o.table_properties_collector_factories.push_back(std::make_shared<pegasus::SummarizerFactory>(state->s));
}

size_t pg_files(pg_store *s, pg_file *files, size_t cap, pg_status *st)
{
    return pegasus::guarded(st, [&]() -> size_t {
        rocksdb::TablePropertiesCollection all;
        pegasus::set_status(st, s->db->GetPropertiesOfAllTables(s->data, &all));
        size_t n = 0;
        for (auto file = all.begin(); file != all.end() && n < cap; ++file) {
            files[n++] = pegasus::describe(file->first, *file->second);
        }
        return all.size();
    });
}

pg_filter_settings pg_state_filter(const pg_state *s)
{
    const uint64_t partition = s->s->partition;
    return {s->s->time->filter_time(), int32_t(partition >> 32), int32_t(uint32_t(partition))};
}

} // extern "C"
