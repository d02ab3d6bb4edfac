// Rate limiter for the bytes that flushes and compactions write to a disk. RocksDB's own limiter
// cannot be used: in 7.8 a waiting thread may not be woken until another one arrives, and then no
// store of the process is flushed any more.

#include <rocksdb/rate_limiter.h>

#include <algorithm>
#include <thread>

#include "shim_hold.hh"
#include "shim_internal.hh"

namespace pegasus {
namespace {

using Clock = std::chrono::steady_clock;

// Callers never wait for each other: each is told at once how long to sleep.
class Limiter : public rocksdb::RateLimiter
{
public:
    Limiter(int64_t bytes_per_second, std::shared_ptr<WriteHold> hold) : _rate(bytes_per_second), _hold(std::move(hold)) {}

    void SetBytesPerSecond(int64_t bytes_per_second) override { _rate = bytes_per_second; }
    int64_t GetBytesPerSecond() const override { return _rate; }
    int64_t GetSingleBurstBytes() const override { return std::max<int64_t>(1, _rate / bursts); }

    using rocksdb::RateLimiter::Request;
    void Request(const int64_t bytes, const rocksdb::Env::IOPriority priority, rocksdb::Statistics *) override
    {
        _hold->pass();
        std::this_thread::sleep_until(book(bytes, priority) - std::chrono::seconds(1) / bursts);
    }

    int64_t GetTotalBytesThrough(const rocksdb::Env::IOPriority priority) const override { return sum(_bytes, priority); }
    int64_t GetTotalRequests(const rocksdb::Env::IOPriority priority) const override { return sum(_requests, priority); }

private:
    static constexpr int bursts = 10; // per second; one burst may be written ahead of schedule

    // Returns the time by which the bytes are paid for at the allowed rate. Flushes wait only for
    // other flushes; their bytes are deducted from the share of compactions.
    Clock::time_point book(int64_t bytes, rocksdb::Env::IOPriority priority)
    {
        std::lock_guard<std::mutex> lock(_mu);
        _bytes[priority] += bytes;
        _requests[priority]++;
        const auto takes = std::chrono::duration_cast<Clock::duration>(std::chrono::duration<double>(double(bytes) / double(_rate)));
        const auto now = Clock::now();
        _all = std::max(_all, now) + takes;
        if (priority < rocksdb::Env::IO_HIGH) {
            return _all;
        }
        return _urgent = std::max(_urgent, now) + takes;
    }

    int64_t sum(const int64_t (&numbers)[rocksdb::Env::IO_TOTAL], rocksdb::Env::IOPriority priority) const
    {
        std::lock_guard<std::mutex> lock(_mu);
        int64_t n = 0;
        for (int i = 0; i < rocksdb::Env::IO_TOTAL; i++) {
            n += priority == rocksdb::Env::IO_TOTAL || priority == i ? numbers[i] : 0;
        }
        return n;
    }

    std::atomic<int64_t> _rate;
    const std::shared_ptr<WriteHold> _hold;
    mutable std::mutex _mu;
    Clock::time_point _all, _urgent; // until when the disk is booked by all writers, and by flushes alone
    int64_t _bytes[rocksdb::Env::IO_TOTAL] = {};
    int64_t _requests[rocksdb::Env::IO_TOTAL] = {};
};

} // namespace

std::shared_ptr<rocksdb::RateLimiter> new_limiter(int64_t bytes_per_second, std::shared_ptr<WriteHold> hold)
{
    return std::make_shared<Limiter>(bytes_per_second, std::move(hold));
}

} // namespace pegasus
