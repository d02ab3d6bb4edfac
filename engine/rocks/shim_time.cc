#include "shim_time.hh"

#include <rocksdb/system_clock.h>

namespace pegasus {
namespace {

class FileClock : public rocksdb::SystemClockWrapper
{
public:
    FileClock(const std::shared_ptr<rocksdb::SystemClock> &base, std::shared_ptr<const ClusterTime> time)
        : SystemClockWrapper(base), _time(std::move(time))
    {
    }

    const char *Name() const override { return "pegasus.FileClock"; }

    // After an error RocksDB picks no file by age, and gives new files no date.
    rocksdb::Status GetCurrentTime(int64_t *unix_seconds) override
    {
        *unix_seconds = _time->unix_micros() / 1000000;
        return *unix_seconds > 0 ? rocksdb::Status::OK() : rocksdb::Status::TryAgain("no confirmed cluster time");
    }

private:
    const std::shared_ptr<const ClusterTime> _time;
};

class StoreEnv : public rocksdb::EnvWrapper
{
public:
    StoreEnv(rocksdb::Env *base, std::shared_ptr<const ClusterTime> time) : EnvWrapper(base)
    {
        file_system_ = base->GetFileSystem(); // by default, files would pass through Env's old API
        system_clock_ = std::make_shared<FileClock>(base->GetSystemClock(), std::move(time));
    }
};

} // namespace

std::unique_ptr<rocksdb::Env> new_store_env(rocksdb::Env *base, std::shared_ptr<const ClusterTime> time)
{
    return std::make_unique<StoreEnv>(base, std::move(time));
}

} // namespace pegasus
