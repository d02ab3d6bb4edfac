// Persists the decree of a store after its records are flushed.

#include "shim_watch.hh"

#if __has_include(<rocksdb/advanced_cache.h>) // where the cache is defined since version 8.0
#include <rocksdb/advanced_cache.h>
#endif
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <cstring>

#include "shim_internal.hh"

using rocksdb::DB;
using rocksdb::Status;

namespace pegasus {

const char data_cf[] = "default";

std::shared_ptr<Watch> new_watch() { return std::make_shared<Watch>(); }

namespace {

const char decree_key[] = "pegasus_last_flushed_decree";
const char checksum_key[] = "pegasus_history_checksum"; // see checksum.go
const char redis_key[] = "pegasus_redis_keys";          // see rediskeys.go

std::atomic<uint64_t> follows{0}; // of all stores of the process

// Nice increments relative to the main thread of the process.
constexpr int flush_nicer = 5, compact_nicer = 10;

// Flushes and compactions yield to event loops: with few processors, a get would otherwise wait
// milliseconds for such a thread's time slice to end. They still get a tenth to a quarter of a
// processor that loops saturate, because stores that cannot flush stop their writes. RocksDB owns
// the threads, so each sets its own priority when a job begins.
void give_way(int nicer)
{
    thread_local int now = 0;
    if (now == nicer) {
        return;
    }
    int nice = std::min(19, getpriority(PRIO_PROCESS, static_cast<id_t>(getpid())) + nicer);
    if (setpriority(PRIO_PROCESS, static_cast<id_t>(syscall(SYS_gettid)), nice) == 0) {
        now = nicer;
    }
}

} // namespace

rocksdb::WriteOptions unlogged()
{
    rocksdb::WriteOptions wo;
    wo.disableWAL = true;
    wo.no_slowdown = true;
    return wo;
}

// RocksDB leaves the number of the first record in the header of the batch.
uint64_t last_sequence(const rocksdb::WriteBatch &batch)
{
    uint64_t first;
    std::memcpy(&first, batch.Data().data(), sizeof first);
    return first + uint64_t(batch.Count()) - 1;
}

void Watch::open(DB *db, rocksdb::ColumnFamilyHandle *data, rocksdb::ColumnFamilyHandle *meta)
{
    std::lock_guard<std::mutex> lock(_open_mu);
    _db = db;
    _data.handle = data;
    _meta.handle = meta;
}

void Watch::close()
{
    std::lock_guard<std::mutex> lock(_open_mu);
    _db = nullptr;
}

void Watch::begin(int64_t decree)
{
    flushed = decree;
    _applied.decree = _noted = _covered.decree = decree;
}

pg_position Watch::applied()
{
    std::lock_guard<std::mutex> lock(_applied_mu);
    return _applied;
}

Status Watch::put(const rocksdb::Slice &key, const rocksdb::Slice &value)
{
    rocksdb::WriteBatch batch;
    Status s = batch.Put(_meta.handle, key, value);
    return s.ok() ? write_meta(batch) : s;
}

Status Watch::write_meta(rocksdb::WriteBatch &batch)
{
    Status s = _db->Write(unlogged(), &batch);
    if (s.ok()) {
        uint64_t last = last_sequence(batch), old = _meta.last.load();
        while (old < last && !_meta.last.compare_exchange_weak(old, last)) {
        }
    }
    return s;
}

Status Watch::note()
{
    std::lock_guard<std::mutex> lock(_note_mu);
    const pg_position at = covered();
    if (at.decree <= _noted) {
        return Status::OK();
    }
    const std::string decree = std::to_string(at.decree);
    rocksdb::WriteBatch batch;
    Status s = batch.Put(_meta.handle, decree_key, decree);
    if (s.ok() && at.ballot != 0) {
        s = batch.Put(_meta.handle, checksum_key, decree + " " + std::to_string(at.ballot) + " " + std::to_string(at.sum));
    }
    if (const int known = redis.load(); s.ok() && known != PG_REDIS_UNKNOWN) {
        s = batch.Put(_meta.handle, redis_key, known == PG_REDIS_FOUND ? "found" : decree);
    }
    if (s.ok()) {
        s = write_meta(batch);
    }
    if (s.ok()) {
        _noted = at.decree;
    }
    return s;
}

pg_position Watch::covered()
{
    std::lock_guard<std::mutex> lock(_progress_mu);
    const pg_position at = applied();
    if (_data.last.load(std::memory_order_acquire) <= _data.written) {
        raise(_covered, at);
    }
    return _covered;
}

// The result of Flush is not enough: after recovering from a full disk, 7.8 reports every flush as
// complete at once.
Status Watch::flush(Family &f)
{
    const uint64_t last = f.last.load();
    for (;;) {
        rocksdb::FlushOptions fo;
        // Flush would wait too, but even for a compaction that has run out of space.
        while (!stopping && !fo.allow_write_stall && needs_compaction_first(f)) {
            if (reached(f, last, std::chrono::milliseconds(10))) {
                return Status::OK();
            }
            if (Status error = background_error(); !error.ok()) {
                return error;
            }
            // 7.8 may not schedule a failed compaction again until the next flush.
            fo.allow_write_stall = number(f, DB::Properties::kCompactionPending) == 0 && number(f, DB::Properties::kNumRunningCompactions) == 0;
        }
        uint64_t errors = number(f, DB::Properties::kBackgroundErrors);
        Status s = hard_error();
        if (s.ok()) {
            s = _db->Flush(fo, f.handle);
        }
        if (!s.ok()) {
            return s;
        }
        do {
            if (reached(f, last, std::chrono::seconds(1))) {
                return s;
            }
            if (drained(f)) {
                written(f, last);
            } else if (stopping) { // RocksDB no longer reports flushes
                return Status::ShutdownInProgress();
            }
        } while (number(f, DB::Properties::kBackgroundErrors) == errors);
    }
}

// Reports whether flushing all memtables would delay writes until a compaction ends.
bool Watch::needs_compaction_first(const Family &f)
{
    const rocksdb::Options o = _db->GetOptions(f.handle);
    // In this order, a memtable that is flushed meanwhile is not missed.
    uint64_t files = number(f, DB::Properties::kNumImmutableMemTable);
    files += level0_files(f);
    if (o.disable_auto_compactions || files < uint64_t(o.level0_file_num_compaction_trigger)) {
        return false;
    }
    const uint64_t max_debt = o.soft_pending_compaction_bytes_limit;
    return files + 1 >= uint64_t(o.level0_slowdown_writes_trigger) ||
           (max_debt > 0 && number(f, DB::Properties::kEstimatePendingCompactionBytes) >= max_debt);
}

// Waits until a record is on storage. Returns false after the timeout.
bool Watch::reached(Family &f, uint64_t last_record, std::chrono::milliseconds timeout)
{
    std::unique_lock<std::mutex> lock(_progress_mu);
    return _progress.wait_for(lock, timeout, [&] { return f.written >= last_record; });
}

// Reports whether a column family has empty memtables. A record that moves between the two queries
// was written after the first.
bool Watch::drained(const Family &f)
{
    return number(f, DB::Properties::kNumEntriesActiveMemTable) == 0 && number(f, DB::Properties::kNumImmutableMemTable) == 0;
}

uint64_t Watch::number(const Family &f, const std::string &property)
{
    uint64_t value = 0;
    _db->GetIntProperty(f.handle, property, &value);
    return value;
}

uint64_t Watch::level0_files(const Family &f)
{
    std::string files;
    _db->GetProperty(f.handle, DB::Properties::kNumFilesAtLevelPrefix + "0", &files);
    return std::strtoull(files.c_str(), nullptr, 10);
}

int64_t Watch::persisted(Status *s)
{
    rocksdb::ReadOptions ro;
    ro.read_tier = rocksdb::kPersistedTier;
    std::string value;
    *s = _db->Get(ro, _meta.handle, decree_key, &value);
    if (!s->ok()) {
        return 0;
    }
    int64_t decree = 0;
    for (char c : value) {
        if (c < '0' || c > '9' || decree > (INT64_MAX - 9) / 10) {
            *s = Status::Corruption("flushed decree is not a number", value);
            return 0;
        }
        decree = decree * 10 + (c - '0');
    }
    int64_t old = flushed.load();
    while (old < decree && !flushed.compare_exchange_weak(old, decree)) {
    }
    return decree;
}

// A memtable is sealed between two batches, by the thread that holds the write queue. So it and its
// predecessors hold all records of the last applied decree.
void Watch::sealed(uint64_t first_record)
{
    const pg_position at = applied();
    std::lock_guard<std::mutex> lock(_progress_mu);
    _sealed.push_back({first_record, at});
    advance(); // the flush may have been quicker than this call
}

void Watch::written(Family &f, uint64_t last_record)
{
    std::lock_guard<std::mutex> lock(_progress_mu);
    f.written = std::max(f.written, last_record);
    advance();
    _progress.notify_all();
}

// Memtables are flushed whole and in order, one or several per file.
void Watch::advance()
{
    while (!_sealed.empty() && _sealed.front().first_record <= _data.written) {
        raise(_covered, _sealed.front().applied);
        _sealed.pop_front();
    }
    stall(memtables, _sealed.size() >= max_memtables.load());
}

// Polls the write stall state: RocksDB reports changes, but not always in order.
void Watch::look()
{
    stall(by_rocksdb, number(_data, DB::Properties::kIsWriteStopped) != 0 || number(_data, DB::Properties::kActualDelayedWriteRate) != 0);
    stall(level0, level0_files(_data) >= max_level0.load());
}

// Persists the decree of the flushed records. That fails while writes are stopped; the event that
// ends the stall calls this again.
void Watch::follow()
{
    std::lock_guard<std::mutex> lock(_open_mu);
    if (_db == nullptr) {
        return;
    }
    look();
    if (!hard_error().ok() || !note().ok()) {
        return;
    }
    rocksdb::FlushOptions fo;
    fo.wait = false;
    fo.allow_write_stall = true; // or it would wait for this very thread
    _db->Flush(fo, _meta.handle).PermitUncheckedError();
}

Status Watch::background_error()
{
    std::lock_guard<std::mutex> lock(_error_mu);
    return _error;
}

Status Watch::hard_error()
{
    Status error = background_error();
    return error.severity() >= Status::Severity::kHardError ? error : Status::OK();
}

void Watch::failed(const Status &error)
{
    std::lock_guard<std::mutex> lock(_error_mu);
    if (error.severity() > _error.severity()) {
        _error = error;
    }
}

// A more severe error is newer than this notification, and stays.
void Watch::recovered(const Status &from)
{
    std::lock_guard<std::mutex> lock(_error_mu);
    if (_error.severity() <= from.severity()) {
        _error = Status::OK();
    }
}

// The cache keeps at least half of the limit, however many files are open.
void CacheLimit::keep() { _cache->SetCapacity(_bytes - std::min(_bytes / 2, open_tables.load() * table_memory)); }

// The methods run on RocksDB's threads, without its mutex and after the new files are installed.
// They may read, and may write if the write does not wait for such a thread.
class Listener : public rocksdb::EventListener
{
public:
    Listener(std::shared_ptr<Watch> watch, std::shared_ptr<CacheLimit> cache) : _watch(std::move(watch)), _cache(std::move(cache)) {}

    void OnFlushBegin(DB *, const rocksdb::FlushJobInfo &) override { give_way(flush_nicer); }
    void OnCompactionBegin(DB *, const rocksdb::CompactionJobInfo &) override { give_way(compact_nicer); }

    void OnStallConditionsChanged(const rocksdb::WriteStallInfo &info) override
    {
        if (info.cf_name == data_cf) {
            _watch->stall(Watch::by_rocksdb, info.condition.cur != rocksdb::WriteStallCondition::kNormal);
        }
    }

    void OnMemTableSealed(const rocksdb::MemTableInfo &info) override
    {
        if (info.cf_name == data_cf) {
            _watch->sealed(info.first_seqno);
        }
    }

    void OnFlushCompleted(DB *db, const rocksdb::FlushJobInfo &info) override
    {
        prefetch_size(*db->GetFileSystem(), info.file_path);
        _cache->keep();
        if (info.cf_name == data_cf) {
            _watch->written(_watch->_data, info.largest_seqno);
            _watch->follow();
            return;
        }
        std::lock_guard<std::mutex> lock(_watch->_open_mu);
        if (_watch->_db != nullptr) {
            Status s;
            _watch->persisted(&s);
            follows.fetch_add(1);
        }
        _watch->written(_watch->_meta, info.largest_seqno);
    }

    void OnCompactionCompleted(DB *, const rocksdb::CompactionJobInfo &info) override
    {
        _cache->keep();
        if (info.cf_name == data_cf) {
            _watch->follow();
        }
    }

    // RocksDB would refuse all further writes, although a failed compaction changes nothing and this
    // store may be the last copy. Its owner suspends compactions instead.
    void OnBackgroundError(rocksdb::BackgroundErrorReason reason, Status *error) override
    {
        if (reason == rocksdb::BackgroundErrorReason::kCompaction && error->IsCorruption()) {
            _watch->corruption = true;
            *error = Status::OK();
            return;
        }
        _watch->failed(*error);
    }

    void OnErrorRecoveryEnd(const rocksdb::BackgroundErrorRecoveryInfo &info) override
    {
        // In 7.8, new_bg_error may be a later error although this recovery succeeded.
        if (info.old_bg_error.IsNoSpace() || info.new_bg_error.ok()) {
            _watch->recovered(info.old_bg_error);
        }
        if (info.new_bg_error.ok()) {
            _watch->follow();
        }
    }

private:
    std::shared_ptr<Watch> _watch;
    std::shared_ptr<CacheLimit> _cache;
};

std::shared_ptr<rocksdb::EventListener> new_listener(std::shared_ptr<Watch> watch, std::shared_ptr<CacheLimit> cache)
{
    return std::make_shared<Listener>(std::move(watch), std::move(cache));
}

} // namespace pegasus

extern "C" uint64_t pg_flushes(void) { return pegasus::follows.load(); }
