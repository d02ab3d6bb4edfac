// The time by which records expire and files age. The system's wall clock is never read.
#pragma once

#include <rocksdb/env.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>

namespace pegasus {

constexpr int64_t epoch_offset = 1451606400; // engine.EpochOffset
constexpr uint32_t no_time = 0;              // engine.NoTime

// The confirmed cluster time of a server, carried forward on the steady clock.
class ClusterTime
{
public:
    void set(int64_t unix_micros, bool confirmed) { _offset = confirmed ? unix_micros - steady_micros() : unknown; }

    // 0 without a confirmed time.
    int64_t unix_micros() const
    {
        const int64_t offset = _offset.load(std::memory_order_relaxed);
        return offset == unknown ? 0 : steady_micros() + offset;
    }

    // engine.FilterTime of the present.
    uint32_t filter_time() const
    {
        const int64_t seconds = unix_micros() / 1000000 - epoch_offset;
        return seconds > 0 && seconds < int64_t(UINT32_MAX) ? uint32_t(seconds) : no_time;
    }

private:
    static constexpr int64_t unknown = INT64_MIN;

    static int64_t steady_micros()
    {
        using namespace std::chrono;
        return duration_cast<microseconds>(steady_clock::now().time_since_epoch()).count();
    }

    std::atomic<int64_t> _offset{unknown};
};

// Returns base with the cluster time as the date of table files. RocksDB compacts files that are 30
// days old (ttl, periodic_compaction_seconds). With a clock far ahead it would rewrite all files at
// once, and after the correction leave them alone until that date.
std::unique_ptr<rocksdb::Env> new_store_env(rocksdb::Env *base, std::shared_ptr<const ClusterTime> time);

} // namespace pegasus
