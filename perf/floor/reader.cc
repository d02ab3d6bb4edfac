// The lower bound for reads from storage: one thread per request that a load has in flight gets
// random records from the stores of a server, without any other work. Indexes and filters are on
// the heap, and the block cache has a single shard.
//
//   reader THREADS SECONDS OPS CACHE_MIB STORE ...
//
// prints gets per second, CPU microseconds per get, and the p99 latency in microseconds. With 0
// threads it reads all records in order, repeatedly, and copies them into batches of 100 as a scan
// does. It runs for SECONDS or, if OPS is not 0, for that many gets or batches.
//
// Built with -DPART it is the store of replica.c instead, which gets a record at random for every
// request that it answers.

#include <rocksdb/cache.h>
#include <rocksdb/db.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/table.h>
#include <sys/resource.h>
#include <time.h>

#include <algorithm>
#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <memory>
#include <random>
#include <string>
#include <thread>
#include <vector>

static void check(const rocksdb::Status &s)
{
    if (!s.ok()) {
        fprintf(stderr, "%s\n", s.ToString().c_str());
        exit(1);
    }
}

static double seconds(clockid_t clock)
{
    timespec t;
    clock_gettime(clock, &t);
    return double(t.tv_sec) + double(t.tv_nsec) / 1e9;
}

struct record {
    rocksdb::DB *db;
    std::string key;
};

static std::vector<record> records; // one of 16
static std::vector<rocksdb::DB *> dbs;

static void read_record(std::mt19937_64 &rng, rocksdb::PinnableSlice &value)
{
    const record &r = records[rng() % records.size()];
    check(r.db->Get(rocksdb::ReadOptions(), r.db->DefaultColumnFamily(), r.key, &value));
    value.Reset();
}

// open_stores never closes them: they go with the process.
static void open_stores(int cache_mib, int n, char **stores)
{
    rocksdb::Options o;
    o.max_open_files = -1;
    rocksdb::BlockBasedTableOptions t;
    t.block_cache = rocksdb::NewLRUCache(size_t(cache_mib) << 20, 0);
    t.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
    o.table_factory.reset(rocksdb::NewBlockBasedTableFactory(t));

    rocksdb::ReadOptions once;
    once.fill_cache = false;
    for (int i = 0; i < n; i++) {
        rocksdb::DB *db = nullptr;
        check(rocksdb::DB::OpenForReadOnly(o, stores[i], &db));
        dbs.push_back(db);
        std::unique_ptr<rocksdb::Iterator> it(db->NewIterator(once));
        int seen = 0;
        for (it->SeekToFirst(); it->Valid(); it->Next()) {
            if (seen++ % 16 == 0) {
                records.push_back({db, it->key().ToString()});
            }
        }
        check(it->status());
    }
    if (records.empty()) {
        fprintf(stderr, "no records\n");
        exit(1);
    }
}

#ifdef PART

extern "C" void store_open(int cache_mib, int n, char **stores) { open_stores(cache_mib, n, stores); }

extern "C" void store_get(void)
{
    static std::mt19937_64 rng;
    static rocksdb::PinnableSlice value;
    read_record(rng, value);
}

#else

static long ops;
static std::atomic<long> started;

// more tells whether another operation is to start. A run by time shares no counter.
static bool more(double now, double end) { return ops > 0 ? started++ < ops : now < end; }

// scan reads records in order until the run is over and returns how many there were.
static size_t scan(double end)
{
    size_t n = 0;
    std::string batch;
    for (;;) {
        for (rocksdb::DB *db : dbs) {
            std::unique_ptr<rocksdb::Iterator> it(db->NewIterator(rocksdb::ReadOptions()));
            for (it->SeekToFirst(); it->Valid(); it->Next()) {
                if (n++ % 100 == 0) {
                    if (!more(seconds(CLOCK_MONOTONIC), end)) {
                        return n;
                    }
                    batch.clear();
                }
                batch.append(it->key().data(), it->key().size());
                batch.append(it->value().data(), it->value().size());
            }
            check(it->status());
        }
    }
}

int main(int argc, char **argv)
{
    if (argc < 6) {
        return 2;
    }
    const int threads = atoi(argv[1]);
    const double duration = atof(argv[2]);
    ops = atol(argv[3]);
    open_stores(atoi(argv[4]), argc - 5, argv + 5);
    printf("ready\n");
    fflush(stdout);
    getchar(); // the files are to be forgotten first

    std::vector<std::vector<float>> took(threads);
    std::vector<std::thread> workers;
    const double begin = seconds(CLOCK_MONOTONIC), cpu = seconds(CLOCK_PROCESS_CPUTIME_ID);
    if (threads == 0) {
        const double n = double(scan(begin + duration));
        printf("%.0f %.2f 0\n", n / (seconds(CLOCK_MONOTONIC) - begin), (seconds(CLOCK_PROCESS_CPUTIME_ID) - cpu) / n * 1e6);
        return 0;
    }
    for (int i = 0; i < threads; i++) {
        workers.emplace_back([&, i] {
            std::mt19937_64 rng(i);
            rocksdb::PinnableSlice value;
            for (double now = seconds(CLOCK_MONOTONIC); more(now, begin + duration);) {
                read_record(rng, value);
                const double end = seconds(CLOCK_MONOTONIC);
                took[i].push_back(float(end - now));
                now = end;
            }
        });
    }
    for (auto &w : workers) {
        w.join();
    }
    const double used = seconds(CLOCK_PROCESS_CPUTIME_ID) - cpu, elapsed = seconds(CLOCK_MONOTONIC) - begin;
    std::vector<float> all;
    for (auto &list : took) {
        all.insert(all.end(), list.begin(), list.end());
    }
    auto late = all.begin() + ptrdiff_t(all.size() * 99 / 100);
    std::nth_element(all.begin(), late, all.end());
    printf("%.0f %.2f %.0f\n", double(all.size()) / elapsed, used / double(all.size()) * 1e6, double(*late) * 1e6);
    return 0;
}

#endif
