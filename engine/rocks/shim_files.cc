// Table files that an event loop can read without blocking on storage.
//
// Most blocks that the block cache has evicted are still in the kernel's page cache. Copying one
// costs a microsecond or two, and handing the read to another thread costs twenty times as much. So
// a non-blocking lookup still reads files, using preadv2 with RWF_NOWAIT: cached data is returned
// at once, and anything else fails the lookup with Busy, which the caller treats as "would block".
// RocksDB does not remember read errors: nothing enters the block cache, and the next lookup tries
// again.
//
// Since Linux 5.9 such a read starts fetching the missing pages, so the next attempt, on any
// thread, waits less or not at all. On file systems without RWF_NOWAIT (overlayfs, tmpfs and
// network file systems return EOPNOTSUPP) only the block cache is consulted.

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <map>
#include <mutex>
#include <thread>

#include <rocksdb/env.h>
#include <rocksdb/file_system.h>
#include <rocksdb/threadpool.h>

#include "shim_allowance.hh"
#include "shim_internal.hh"
#include "shim_secret.hh"

namespace pegasus {
namespace {

using rocksdb::FileOptions;
using rocksdb::FileSystem;
using rocksdb::FSReadRequest;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using rocksdb::Slice;

// How many more reads of this thread may block.
thread_local int waits = NoWait::unlimited;

thread_local Scrub *scrub = nullptr;

// See prefetch_listing. Each answer is used once.
thread_local struct Prefetched {
    std::string dir, file; // empty: there is no answer
    std::vector<std::string> children;
    uint64_t size = 0;
} prefetched;

IOStatus failure(const std::string &what, int error)
{
    if (error == ENOENT) {
        return IOStatus::PathNotFound(what, std::strerror(error));
    }
    return IOStatus::IOError(what, std::strerror(error));
}

// Like RocksDB's own random access file, but with non-blocking reads.
class TableFile : public rocksdb::FSRandomAccessFile
{
public:
    TableFile(std::string name, int fd, uint64_t size) : _name(std::move(name)), _fd(fd), _size(size) { open_tables++; }
    // An encrypted file; size includes the header.
    TableFile(std::string name, int fd, uint64_t size, const FileKey &key)
        : _name(std::move(name)), _fd(fd), _size(size - crypt_header), _begin(crypt_header), _key(key)
    {
        open_tables++;
    }
    ~TableFile() override
    {
        if (waits == NoWait::unlimited) {
            close(_fd);
        } else { // closing the last descriptor of a deleted file frees its blocks
            in_background([fd = _fd] { close(fd); });
        }
        open_tables--;
    }
    TableFile(const TableFile &) = delete;
    TableFile &operator=(const TableFile &) = delete;

    IOStatus Read(uint64_t offset, size_t n, const IOOptions &, Slice *result, char *scratch, IODebugContext *) const override
    {
        if (!Allowance::spend(n)) {
            return IOStatus::Busy();
        }
        if (n >= long_read && waits == NoWait::unlimited) {
            // A large read is usually followed by a read of the next bytes.
            readahead(_fd, static_cast<off64_t>(_begin + offset + n), n);
        }
        IOStatus s = read(offset, n, result, scratch, waits == NoWait::unlimited);
        if (s.IsBusy() && waits > 0) {
            waits--;
            s = read(offset, n, result, scratch, true);
        }
        return s.ok() && !Allowance::spend_on_block(result->data(), result->size()) ? IOStatus::Busy() : s;
    }

    // Uncached blocks are all requested before the first is waited for, so that storage fetches
    // them in parallel.
    IOStatus MultiRead(FSReadRequest *requests, size_t n, const IOOptions &, IODebugContext *) override
    {
        for (size_t i = 0; i < n; i++) {
            FSReadRequest &r = requests[i];
            r.status = read(r.offset, r.len, &r.result, r.scratch, waits > 0 && n == 1);
        }
        for (size_t i = 0; waits > 0 && i < n; i++) {
            FSReadRequest &r = requests[i];
            if (r.status.IsBusy()) {
                r.status = read(r.offset, r.len, &r.result, r.scratch, true);
            }
        }
        return IOStatus::OK();
    }

    // Only a hint: a non-blocking thread leaves it to the thread that repeats its read.
    IOStatus Prefetch(uint64_t offset, size_t n, const IOOptions &, IODebugContext *) override
    {
        if (waits == NoWait::unlimited && readahead(_fd, static_cast<off64_t>(_begin + offset), n) != 0) {
            return failure("read ahead in " + _name, errno);
        }
        return IOStatus::OK();
    }

    void Hint(AccessPattern pattern) override
    {
        int advice = pattern == kRandom       ? POSIX_FADV_RANDOM
                     : pattern == kSequential ? POSIX_FADV_SEQUENTIAL
                     : pattern == kWillNeed   ? POSIX_FADV_WILLNEED
                     : pattern == kWontNeed   ? POSIX_FADV_DONTNEED
                                              : POSIX_FADV_NORMAL;
        posix_fadvise(_fd, 0, 0, advice);
    }

    IOStatus InvalidateCache(size_t offset, size_t length) override
    {
        int error = posix_fadvise(_fd, static_cast<off_t>(_begin + offset), static_cast<off_t>(length), POSIX_FADV_DONTNEED);
        return error == 0 ? IOStatus::OK() : failure("drop cached pages of " + _name, error);
    }

protected:
    static constexpr size_t long_read = 64 << 10;

    IOStatus read(uint64_t offset, size_t n, Slice *result, char *scratch, bool wait) const
    {
        *result = Slice();
        size_t done = 0;
        while (done < n && offset + done < _size) {
            if (!wait && _cannot_tell.load(std::memory_order_relaxed)) {
                return IOStatus::Busy();
            }
            iovec part{scratch + done, n - done};
            ssize_t got = preadv2(_fd, &part, 1, static_cast<off_t>(_begin + offset + done), wait ? 0 : RWF_NOWAIT);
            if (got > 0) {
                done += size_t(got);
            } else if (got < 0 && errno == EINTR) {
                continue;
            } else if (!wait) {
                // Usually EAGAIN. Linux 5.9 and 5.10 may return 0 instead, as at the end of a file.
                // Real errors surface in the blocking read.
                if (got < 0 && errno == EOPNOTSUPP) {
                    _cannot_tell = true;
                }
                return IOStatus::Busy();
            } else if (got < 0) {
                return failure("read " + _name, errno);
            } else {
                break; // the file was truncated: RocksDB reports a short block
            }
        }
        if (_begin > 0) {
            crypt(_key, offset, scratch, scratch, done);
        }
        *result = Slice(scratch, done);
        return IOStatus::OK();
    }

    const std::string _name;
    const int _fd;
    const uint64_t _size; // table files do not grow once they are read
    const uint64_t _begin = 0; // offset of the content; if not 0, it is encrypted with _key
    const FileKey _key{};
    mutable std::atomic<bool> _cannot_tell{false};
};

// A table file that a Scrub reads. Direct reads see the disk rather than a good copy in the page
// cache, and evict nothing from it.
class ScrubbedFile : public TableFile
{
public:
    using TableFile::TableFile;

    IOStatus Read(uint64_t offset, size_t n, const IOOptions &, Slice *result, char *scratch, IODebugContext *) const override
    {
        if (!_scrub.pace(n)) {
            return IOStatus::IOError("the scrub was stopped");
        }
        if (_direct && read_direct(offset, n, result, scratch)) {
            return IOStatus::OK();
        }
        if (_direct) { // the ordinary read also reports real errors
            _direct = false;
            fcntl(_fd, F_SETFL, 0);
        }
        return read(offset, n, result, scratch, true);
    }

    IOStatus Prefetch(uint64_t, size_t, const IOOptions &, IODebugContext *) override { return IOStatus::OK(); }

private:
    static constexpr uint64_t sector = 4096;

    bool read_direct(uint64_t offset, size_t n, Slice *result, char *scratch) const
    {
        n = offset < _size ? std::min<uint64_t>(n, _size - offset) : 0;
        const uint64_t skip = (_begin + offset) % sector, span = (skip + n + sector - 1) / sector * sector;
        std::unique_ptr<char, decltype(&std::free)> aligned(static_cast<char *>(std::aligned_alloc(sector, span + sector)), &std::free);
        if (aligned == nullptr || pread(_fd, aligned.get(), span, static_cast<off_t>(_begin + offset - skip)) < ssize_t(skip + n)) {
            return false;
        }
        std::memcpy(scratch, aligned.get() + skip, n);
        if (_begin > 0) {
            crypt(_key, offset, scratch, scratch, n);
        }
        *result = Slice(scratch, n);
        return true;
    }

    Scrub &_scrub = *scrub;
    mutable bool _direct = _scrub.direct && fcntl(_fd, F_SETFL, O_DIRECT) == 0;
};

class Files : public rocksdb::FileSystemWrapper
{
public:
    Files(const std::shared_ptr<FileSystem> &below, std::unique_ptr<const ServerKey> &&server, bool encrypt)
        : rocksdb::FileSystemWrapper(below), _server(std::move(server)), _encrypt(encrypt)
    {
    }

    static const char *kClassName() { return "PegasusFiles"; }
    const char *Name() const override { return kClassName(); }

    IOStatus NewRandomAccessFile(const std::string &name, const FileOptions &options,
                                 std::unique_ptr<rocksdb::FSRandomAccessFile> *file, IODebugContext *context) override
    {
        if ((options.use_direct_reads || options.use_mmap_reads) && _server == nullptr) {
            return FileSystemWrapper::NewRandomAccessFile(name, options, file, context);
        }
        if (waits == 0) {
            return IOStatus::Busy(); // its inode may have to be read; files stay open, so this is rare
        }
        int fd;
        do {
            fd = open(name.c_str(), O_RDONLY | O_CLOEXEC);
        } while (fd < 0 && errno == EINTR);
        struct stat st;
        if (fd < 0 || fstat(fd, &st) != 0) {
            IOStatus failed = failure("open " + name, errno);
            if (fd >= 0) {
                close(fd);
            }
            return failed;
        }
        bool encrypted;
        FileKey key;
        IOStatus s = look(name, &encrypted, &key);
        if (!s.ok()) {
            close(fd);
            return s;
        }
        if (scrub != nullptr) {
            file->reset(encrypted ? new ScrubbedFile(name, fd, uint64_t(st.st_size), key) : new ScrubbedFile(name, fd, uint64_t(st.st_size)));
            return IOStatus::OK();
        }
        file->reset(encrypted ? new TableFile(name, fd, uint64_t(st.st_size), key) : new TableFile(name, fd, uint64_t(st.st_size)));
        return IOStatus::OK();
    }

    IOStatus NewSequentialFile(const std::string &name, const FileOptions &options, std::unique_ptr<rocksdb::FSSequentialFile> *file,
                               IODebugContext *context) override
    {
        bool encrypted;
        FileKey key;
        IOStatus s = look(name, &encrypted, &key);
        if (s.ok()) {
            s = FileSystemWrapper::NewSequentialFile(name, options, file, context);
        }
        return s.ok() && encrypted ? unseal(key, file) : s;
    }

    IOStatus NewWritableFile(const std::string &name, const FileOptions &options, std::unique_ptr<rocksdb::FSWritableFile> *file,
                             IODebugContext *context) override
    {
        IOStatus s = FileSystemWrapper::NewWritableFile(name, options, file, context);
        if (s.ok() && _encrypt && is_secret(name)) {
            FileKey key;
            std::string header = _server->new_header(&key);
            return seal_new(header, key, file);
        }
        return s;
    }

    IOStatus ReopenWritableFile(const std::string &name, const FileOptions &options, std::unique_ptr<rocksdb::FSWritableFile> *file,
                                IODebugContext *context) override
    {
        bool encrypted = false;
        FileKey key;
        uint64_t size = 0;
        IOStatus s = look(name, &encrypted, &key);
        if (s.ok() && encrypted) {
            s = GetFileSize(name, IOOptions(), &size, context);
        }
        if (s.IsPathNotFound()) {
            return NewWritableFile(name, options, file, context);
        }
        if (s.ok()) {
            s = FileSystemWrapper::ReopenWritableFile(name, options, file, context);
        }
        if (s.ok() && encrypted) {
            seal_more(key, size, file);
        }
        return s;
    }

    // A rewritten file needs a new key, so the old file cannot be reused.
    IOStatus ReuseWritableFile(const std::string &name, const std::string &old, const FileOptions &options,
                               std::unique_ptr<rocksdb::FSWritableFile> *file, IODebugContext *context) override
    {
        if (_server == nullptr) {
            return FileSystemWrapper::ReuseWritableFile(name, old, options, file, context);
        }
        IOStatus s = RenameFile(old, name, IOOptions(), context);
        return s.ok() ? NewWritableFile(name, options, file, context) : s;
    }

    // RocksDB modifies files in place only when it ingests foreign files with options that no store
    // uses.
    IOStatus NewRandomRWFile(const std::string &name, const FileOptions &options, std::unique_ptr<rocksdb::FSRandomRWFile> *file,
                             IODebugContext *context) override
    {
        return _server == nullptr ? FileSystemWrapper::NewRandomRWFile(name, options, file, context)
                                  : IOStatus::NotSupported("changing an encrypted file", name);
    }

    IOStatus GetChildren(const std::string &dir, const IOOptions &options, std::vector<std::string> *names, IODebugContext *context) override
    {
        if (dir.empty() || dir != prefetched.dir) {
            return FileSystemWrapper::GetChildren(dir, options, names, context);
        }
        prefetched.dir.clear();
        *names = std::move(prefetched.children);
        return IOStatus::OK();
    }

    IOStatus GetFileSize(const std::string &name, const IOOptions &options, uint64_t *size, IODebugContext *context) override
    {
        if (!name.empty() && name == prefetched.file) {
            prefetched.file.clear();
            *size = prefetched.size;
            return IOStatus::OK();
        }
        bool encrypted;
        FileKey key;
        IOStatus s = look(name, &encrypted, &key);
        if (s.ok()) {
            s = FileSystemWrapper::GetFileSize(name, options, size, context);
        }
        if (s.ok() && encrypted) {
            *size -= std::min<uint64_t>(*size, crypt_header);
        }
        return s;
    }

    IOStatus GetChildrenFileAttributes(const std::string &dir, const IOOptions &options, std::vector<rocksdb::Env::FileAttributes> *files,
                                       IODebugContext *context) override
    {
        return FileSystem::GetChildrenFileAttributes(dir, options, files, context); // which asks GetFileSize
    }

    // RocksDB 9 would open the directory for each compaction, under its mutex, to limit the readahead.
    // A store applies that limit when it opens: see readaheadLimit.
    FileOptions OptimizeForCompactionTableRead(const FileOptions &options, const rocksdb::ImmutableDBOptions &db) const override
    {
        return FileSystem::OptimizeForCompactionTableRead(options, db);
    }

private:
    IOStatus look(const std::string &name, bool *encrypted, FileKey *key) const
    {
        *encrypted = false;
        return _server == nullptr || !is_secret(name) ? IOStatus::OK() : look_at(*_server, name, encrypted, key);
    }

    const std::unique_ptr<const ServerKey> _server; // nullptr: no file is encrypted
    const bool _encrypt; // whether new files are encrypted
};

} // namespace

std::atomic<size_t> open_tables{0};

void in_background(std::function<void()> job)
{
    static rocksdb::ThreadPool *const thread = rocksdb::NewThreadPool(1);
    thread->SubmitJob(std::move(job));
}

// An older listing is safe: it can only miss an obsolete file, since file numbers are not reused.
void prefetch_listing(FileSystem &files, const std::string &dir)
{
    discard_prefetched();
    if (files.GetChildren(dir, IOOptions(), &prefetched.children, nullptr).ok()) {
        prefetched.dir = dir;
    }
}

void prefetch_size(FileSystem &files, const std::string &name)
{
    discard_prefetched();
    if (files.GetFileSize(name, IOOptions(), &prefetched.size, nullptr).ok()) {
        prefetched.file = name;
    }
}

void discard_prefetched() { prefetched = {}; }

NoWait::NoWait(int few) : _before(waits) { waits = std::min(_before, few); }
NoWait::~NoWait() { waits = _before; }

Scrub::Scrub(int64_t bytes_per_second, bool direct, const int32_t *stop) : direct(direct), _rate(bytes_per_second), _stop(stop) { scrub = this; }
Scrub::~Scrub() { scrub = nullptr; }

bool Scrub::pace(size_t n)
{
    using namespace std::chrono;
    // A small read costs a disk as much as one of this size.
    constexpr size_t least = 16 << 10;
    if (_rate > 0) {
        // Time lost to a slow disk is not made up for with a burst.
        const nanoseconds cost(int64_t(1e9 * double(std::max(n, least)) / double(_rate)));
        _next = std::max(_next + cost, steady_clock::now());
        while (!stopped() && steady_clock::now() < _next) {
            std::this_thread::sleep_until(std::min(_next, steady_clock::now() + milliseconds(50)));
        }
    }
    return !stopped();
}

rocksdb::Env *table_env(const char *key, bool encrypt)
{
    // An Env lives as long as the process, like the default Env whose threads it uses.
    static std::mutex mu;
    static std::map<std::string, rocksdb::Env *> &envs = *new std::map<std::string, rocksdb::Env *>;
    std::lock_guard<std::mutex> lock(mu);
    FileKey server;
    std::string name;
    if (key != nullptr) {
        std::copy_n(key, server.size(), server.begin());
        name.assign(key, server.size()).push_back(encrypt ? 1 : 0);
    }
    rocksdb::Env *&env = envs[name];
    if (env == nullptr) {
        env = rocksdb::NewCompositeEnv(std::make_shared<Files>(rocksdb::FileSystem::Default(),
                                                               key != nullptr ? std::make_unique<const ServerKey>(server) : nullptr,
                                                               key != nullptr && encrypt))
                  .release();
    }
    return env;
}

} // namespace pegasus
