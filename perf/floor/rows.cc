// The store of replica.c, built with -DROWS: a stock RocksDB without its write-ahead log and without
// any other work. Whatever keys a request has, it is executed on random records with the shape of
// the load.
//
//   replica LOG MIB CACHE_MIB FOLDER RECORDS SORT_KEYS TIMES COMPACT
//
// At the start, RECORDS records, SORT_KEYS per hash key, are each written TIMES times. A member
// reads a third of them, as it is the primary of a third.
//
// The Redis commands SET, HSET, ZADD, LPUSH and RPOP write as many records as in a replica, of the
// same sizes and in the same order. There is one sorted set and one list. Their heads and rank
// counts are written once per round. Scores are kept in memory, so that only RPOP reads the store.

#include <rocksdb/cache.h>
#include <rocksdb/db.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/table.h>

#include <cstdio>
#include <cstdlib>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace {

constexpr int hash_key = 2 + 32, sort_key = 8, stored_value = 12 + 100, rows_of_reply = 100;

rocksdb::DB *db;
long hash_keys, sort_keys;
std::mt19937_64 rng;
rocksdb::WriteBatch batch;
std::string reply;

void check(const rocksdb::Status &s)
{
    if (!s.ok()) {
        fprintf(stderr, "%s\n", s.ToString().c_str());
        exit(1);
    }
}

void digits(char *end, long n)
{
    for (; n > 0; n /= 10) {
        *--end = char('0' + n % 10);
    }
}

// The result is valid until the next call.
rocksdb::Slice key(long hash, long sort)
{
    static std::string text;
    text.assign(hash_key + (sort_keys > 1 ? sort_key : 0), '0');
    digits(text.data() + hash_key, hash);
    if (sort_keys > 1) {
        digits(text.data() + text.size(), sort);
    }
    return text;
}

void add(long hash)
{
    static const std::string noise = [] { // incompressible
        std::string s(1 << 20, 0);
        for (char &c : s) {
            c = char(rng());
        }
        return s;
    }();
    for (long i = 0; i < sort_keys; i++) {
        check(batch.Put(key(hash, i), rocksdb::Slice(noise.data() + rng() % (noise.size() - stored_value), stored_value)));
    }
}

long own() { return long(rng() % uint64_t((hash_keys + 2) / 3)); }

// Copies the next rows as for a reply, and returns their number.
int copy(rocksdb::Iterator &it, int most)
{
    int n = 0;
    for (; n < most && it.Valid(); it.Next(), n++) {
        reply.append(it.key().data(), it.key().size()).append(it.value().data(), it.value().size());
    }
    check(it.status());
    return n;
}

using namespace std::literals;

// The sizes of the head and of the counts of a group in a sorted set of 100,000 members, and the
// range of the scores in one group.
constexpr int sorted_head = 110, group_counts = 64, group_scores = 4096;

std::unordered_map<std::string, uint64_t> scores;
std::set<uint64_t> recounted; // groups that this round has changed
uint64_t pushed, popped, read_pops;
std::string board, queue; // the names of the keys
bool queue_changed;

std::string number(uint64_t n)
{
    n = __builtin_bswap64(n);
    return std::string(reinterpret_cast<const char *>(&n), sizeof n);
}

// The result is valid until the next call.
rocksdb::Slice record(std::string_view name, std::string_view a = {}, std::string_view b = {}, std::string_view c = {})
{
    static std::string text;
    return text.assign({char(name.size() >> 8), char(name.size())}).append(name).append(a).append(b).append(c);
}

void put(rocksdb::Slice raw, std::string_view user)
{
    static std::string value;
    check(batch.Put(raw, value.assign(12, 0).append(user)));
}

void set_score(std::string_view member, std::string_view text)
{
    const uint64_t score = strtoull(text.data(), nullptr, 10); // a line end follows
    const auto [old, added] = scores.try_emplace(std::string(member), score);
    if (!added && old->second == score) {
        return;
    }
    if (!added) {
        check(batch.Delete(record(board, "\0s"sv, number(old->second), member)));
        recounted.insert(old->second / group_scores);
    }
    old->second = score;
    put(record(board, member), std::to_string(score));
    put(record(board, "\0s"sv, number(score), member), {});
    recounted.insert(score / group_scores);
}

// Adds the records that sum up the commands of a round.
void put_heads()
{
    for (uint64_t group : recounted) {
        put(record(board, "\0rc"sv, std::string(1, char(group))), std::string(group_counts, 'c'));
    }
    if (!recounted.empty()) {
        put(record(board, "\0h"sv), std::string(sorted_head, 'h'));
    }
    if (queue_changed) {
        put(record(queue, "\0h"sv), "list -" + std::to_string(pushed) + " -" + std::to_string(popped));
    }
    recounted.clear();
    queue_changed = false;
}

// The words of a command that replica.c has found complete.
const std::vector<std::string_view> &words_of(std::string_view command)
{
    static std::vector<std::string_view> words;
    words.clear();
    for (size_t at = command.find('\n') + 1; at < command.size(); at += words.back().size() + 2) {
        const size_t len = strtoul(command.data() + at + 1, nullptr, 10);
        at = command.find('\n', at) + 1;
        words.push_back(command.substr(at, len));
    }
    return words;
}

} // namespace

extern "C" {

void store_put(void) { add(long(rng() % uint64_t(hash_keys))); }

void store_command(const char *command, size_t len)
{
    const auto &w = words_of({command, len});
    if (w[0] == "SET" && w.size() == 3) {
        put(record(w[1]), w[2]);
    } else if (w[0] == "HSET" && w.size() == 4) {
        put(record(w[1], w[2]), w[3]);
    } else if (w[0] == "ZADD" && w.size() == 4) {
        board = w[1];
        set_score(w[3], w[2]);
    } else if (w[0] == "LPUSH" && w.size() > 2) {
        queue = w[1];
        queue_changed = true;
        for (size_t i = 2; i < w.size(); i++) {
            put(record(queue, "\0l"sv, number(~pushed++)), w[i]);
        }
    } else if (w[0] == "RPOP" && popped < pushed) {
        queue_changed = true;
        check(batch.Delete(record(queue, "\0l"sv, number(~popped++))));
    }
}

void store_pop(void)
{
    static rocksdb::PinnableSlice value;
    if (read_pops < pushed) {
        check(db->Get(rocksdb::ReadOptions(), db->DefaultColumnFamily(), record(queue, "\0l"sv, number(~read_pops++)), &value));
        value.Reset();
    }
}

void store_apply(void)
{
    put_heads();
    rocksdb::WriteOptions unlogged;
    unlogged.disableWAL = true;
    check(db->Write(unlogged, &batch));
    batch.Clear();
}

void store_open(int cache_mib, int n, char **args)
{
    if (n != 5) {
        exit(2);
    }
    rocksdb::Options o;
    o.create_if_missing = true;
    o.compression = rocksdb::kNoCompression;
    rocksdb::BlockBasedTableOptions t;
    t.block_cache = rocksdb::NewLRUCache(size_t(cache_mib) << 20, 0);
    t.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
    o.table_factory.reset(rocksdb::NewBlockBasedTableFactory(t));
    check(rocksdb::DB::Open(o, args[0], &db));
    sort_keys = atol(args[2]);
    hash_keys = atol(args[1]) / sort_keys;
    for (int times = atoi(args[3]); times > 0; times--) {
        for (long hash = 0; hash < hash_keys; hash++) {
            add(hash);
            store_apply();
        }
    }
    if (atoi(args[4]) != 0) {
        check(db->CompactRange(rocksdb::CompactRangeOptions(), nullptr, nullptr));
    }
}

void store_get(void)
{
    static rocksdb::PinnableSlice value;
    check(db->Get(rocksdb::ReadOptions(), db->DefaultColumnFamily(), key(own(), 0), &value));
    value.Reset();
}

void store_range(void)
{
    std::unique_ptr<rocksdb::Iterator> it(db->NewIterator(rocksdb::ReadOptions()));
    it->Seek(key(own(), 0));
    reply.clear();
    copy(*it, rows_of_reply);
}

void store_scan(void)
{
    static rocksdb::Iterator *it = db->NewIterator(rocksdb::ReadOptions());
    reply.clear();
    for (int left = rows_of_reply; (left -= copy(*it, left)) > 0;) {
        it->SeekToFirst();
    }
}

} // extern "C"
