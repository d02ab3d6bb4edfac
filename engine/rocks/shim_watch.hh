// Tracks the events of RocksDB's threads and the flushed decree that follows from them; see the
// package comment.
#pragma once

#include <rocksdb/cache.h>
#include <rocksdb/db.h>
#include <rocksdb/listener.h>

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>

#include "shim.h"

namespace pegasus {

extern const char data_cf[];

// The options of all writes. A write never sleeps: a flush thread that writes would otherwise wait
// behind a writer that waits for a flush.
rocksdb::WriteOptions unlogged();

// The sequence number of the last record of a batch that was written.
uint64_t last_sequence(const rocksdb::WriteBatch &batch);

class Watch
{
public:
    // Marks the store as open. Before open and after close, only the listener calls.
    void open(rocksdb::DB *db, rocksdb::ColumnFamilyHandle *data, rocksdb::ColumnFamilyHandle *meta);
    void close();

    // Sets the durable decree that the store was opened with.
    void begin(int64_t decree);

    // Called by the only writer of records after a batch is in the memtable. last_record is 0 for
    // an empty batch.
    void applied_up_to(const pg_position &to, uint64_t last_record)
    {
        if (last_record != 0) {
            _data.last.store(last_record, std::memory_order_release);
        }
        std::lock_guard<std::mutex> lock(_applied_mu);
        raise(_applied, to);
    }

    // Write to the meta family. note writes the decree up to which all records are durable, if it
    // has advanced.
    rocksdb::Status put(const rocksdb::Slice &key, const rocksdb::Slice &value);
    rocksdb::Status note();

    // Return when all earlier writes are durable.
    rocksdb::Status flush_data() { return flush(_data); }
    rocksdb::Status flush_meta() { return flush(_meta); }

    // Reads the decree that is on storage and remembers it in flushed.
    int64_t persisted(rocksdb::Status *s);

    // The most severe error of a flush or compaction from which RocksDB has not recovered, or OK.
    rocksdb::Status background_error();

    // The background error if it stops flushes, or OK. No flush may be requested meanwhile: 9.10 queues
    // one request per column family, so ours would displace that of its recovery. It then discards
    // ours, and the recovery waits forever.
    rocksdb::Status hard_error();

    // The decree that a crash now would come back to.
    std::atomic<int64_t> flushed{0};

    // The store is being closed, and its compactions are cancelled.
    std::atomic<bool> stopping{false};

    // A compaction has found a corrupt file.
    std::atomic<bool> corruption{false};

    // Why writes are delayed or stopped, or soon may be; 0: they run freely.
    enum Reason : uint32_t { by_rocksdb = 1, memtables = 2, level0 = 4 };
    std::atomic<uint32_t> stalled{0};
    // The numbers of unflushed memtables and of level 0 files from which stalled is set.
    std::atomic<size_t> max_memtables{SIZE_MAX};
    std::atomic<size_t> max_level0{SIZE_MAX};
    // The size of the last batch that was refused because writes were delayed or stopped.
    std::atomic<size_t> refused{0};

    // Whether the store has Redis collections. It is set before their records are written.
    std::atomic<int> redis{PG_REDIS_UNKNOWN};

private:
    friend class Listener;

    struct Family {
        rocksdb::ColumnFamilyHandle *handle = nullptr;
        std::atomic<uint64_t> last{0}; // sequence number of the last record
        uint64_t written = 0;          // and of the last on storage; guarded by _progress_mu
    };

    // A sealed memtable: its first sequence number, and the applied decree when it was sealed.
    struct Sealed {
        uint64_t first_record;
        pg_position applied;
    };

    static void raise(pg_position &p, const pg_position &to)
    {
        if (to.decree > p.decree) {
            p = to;
        }
    }
    pg_position applied();
    rocksdb::Status write_meta(rocksdb::WriteBatch &batch);
    rocksdb::Status flush(Family &f);
    bool needs_compaction_first(const Family &f);
    bool reached(Family &f, uint64_t last_record, std::chrono::milliseconds timeout);
    bool drained(const Family &f);
    uint64_t number(const Family &f, const std::string &property);
    uint64_t level0_files(const Family &f);
    void sealed(uint64_t first_record);
    void written(Family &f, uint64_t last_record);
    void advance();
    pg_position covered();
    void stall(Reason why, bool on) { on ? stalled.fetch_or(why) : stalled.fetch_and(~uint32_t(why)); }
    void look();
    void follow();
    void failed(const rocksdb::Status &error);
    void recovered(const rocksdb::Status &from);

    // Held during a callback that uses the store, so that it is not closed meanwhile.
    std::mutex _open_mu;
    rocksdb::DB *_db = nullptr;
    Family _data, _meta;

    // The last sequence number is stored before the decree and loaded after it, so it is never the
    // older of the two.
    std::mutex _applied_mu;
    pg_position _applied{};

    std::mutex _progress_mu;
    std::condition_variable _progress;
    std::deque<Sealed> _sealed; // memtables that are not on storage, oldest first
    pg_position _covered{};     // the decree up to which all records are on storage

    std::mutex _note_mu;
    int64_t _noted = 0;

    std::mutex _error_mu;
    rocksdb::Status _error;
};

// Keeps the block cache plus the memory of open table files below a limit.
class CacheLimit
{
public:
    CacheLimit(std::shared_ptr<rocksdb::Cache> cache, size_t bytes) : _cache(std::move(cache)), _bytes(bytes) {}
    void keep(); // to be called when files were opened

private:
    const std::shared_ptr<rocksdb::Cache> _cache;
    const size_t _bytes;
};

std::shared_ptr<rocksdb::EventListener> new_listener(std::shared_ptr<Watch> watch, std::shared_ptr<CacheLimit> cache);

// Returns a logger that writes RocksDB's log into dir, or nowhere if dir is empty.
std::shared_ptr<rocksdb::Logger> new_logger(const char *dir, size_t len);

} // namespace pegasus
