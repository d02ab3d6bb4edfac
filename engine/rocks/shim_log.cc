// The info log of a store, with the file names and format of RocksDB's own logger. That logger
// cannot be used in 7.8: after a failed write, as on a full disk, the next write trips an
// assertion. Here, lines that cannot be written are dropped.
//
// RocksDB logs on event loops, and while it holds mutexes that they need. So a caller only appends
// to a buffer, which a background thread writes.

#include <rocksdb/env.h>

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>

#include <cstdarg>
#include <cstdio>
#include <cstring>
#include <ctime>
#include <mutex>
#include <string>

#include "shim_internal.hh"

namespace pegasus {
namespace {

// The file LOG with its unwritten lines.
class LogFile : public std::enable_shared_from_this<LogFile>
{
public:
    explicit LogFile(std::string dir) : _dir(std::move(dir))
    {
        mkdir(_dir.c_str(), 0755); // a new store has none yet
        begin();
    }

    // Adds a line, or drops it if the disk is too far behind. It does not block.
    void append(const std::string &line, time_t now)
    {
        std::lock_guard<std::mutex> lock(_text_mu);
        if (_text.size() < max_unwritten) {
            _text.append(line);
        }
        if (_text.size() >= buffer || now - _written >= delay) {
            _written = now;
            schedule();
        }
    }

    // Has the lines written soon. It does not block.
    void flush()
    {
        std::lock_guard<std::mutex> lock(_text_mu);
        schedule();
    }

    // Writes the remaining lines. The directory is not touched afterwards.
    void close()
    {
        std::lock_guard<std::mutex> lock(_file_mu);
        write_out();
        if (_fd >= 0) {
            ::close(_fd);
        }
        _fd = -1;
    }

    size_t size() const { return _size; }

private:
    static constexpr size_t max_size = 4 << 20; // of a file; there are two at most
    static constexpr size_t buffer = 4 << 10;
    static constexpr size_t max_unwritten = 256 << 10;
    static constexpr time_t delay = 5; // seconds

    // Requires _text_mu.
    void schedule()
    {
        if (!_scheduled && !_text.empty()) {
            _scheduled = true;
            in_background([file = shared_from_this()] {
                std::lock_guard<std::mutex> lock(file->_file_mu);
                file->write_out();
            });
        }
    }

    // Requires _file_mu. Lines that cannot be written are dropped, so that they do not pile up.
    void write_out()
    {
        std::string text;
        {
            std::lock_guard<std::mutex> lock(_text_mu);
            text.swap(_text);
            _scheduled = false;
        }
        size_t done = 0;
        while (_fd >= 0 && done < text.size()) {
            ssize_t n = write(_fd, text.data() + done, text.size() - done);
            if (n <= 0) {
                break;
            }
            done += size_t(n);
        }
        _size += done;
        if (_size >= max_size) {
            begin();
        }
    }

    // Starts a new file, and renames the previous one with a timestamp as RocksDB does.
    void begin()
    {
        std::string name = _dir + "/LOG";
        struct stat st;
        if (stat(name.c_str(), &st) == 0) {
            remove_old();
            timeval now;
            gettimeofday(&now, nullptr);
            std::string old = name + ".old." + std::to_string(int64_t(now.tv_sec) * 1000000 + now.tv_usec);
            rename(name.c_str(), old.c_str());
        }
        int fd = open(name.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
        if (fd >= 0) {
            if (_fd >= 0) {
                ::close(_fd);
            }
            _fd = fd;
        }
        _size = 0; // also if the old file stays open: rotation is retried after as many bytes
    }

    void remove_old()
    {
        DIR *d = opendir(_dir.c_str());
        if (d == nullptr) {
            return;
        }
        while (dirent *e = readdir(d)) {
            if (std::strncmp(e->d_name, "LOG.old.", 8) == 0) {
                unlink((_dir + "/" + e->d_name).c_str());
            }
        }
        closedir(d);
    }

    const std::string _dir;

    std::mutex _text_mu; // never held during I/O
    std::string _text;
    time_t _written = 0;
    bool _scheduled = false;

    std::mutex _file_mu;
    std::atomic<size_t> _size{0};
    int _fd = -1;
};

class FileLogger : public rocksdb::Logger
{
public:
    explicit FileLogger(std::string dir)
        : rocksdb::Logger(rocksdb::InfoLogLevel::INFO_LEVEL), _file(std::make_shared<LogFile>(std::move(dir)))
    {
    }

    ~FileLogger() override { _file->close(); }

    using rocksdb::Logger::Logv;
    void Logv(const char *format, va_list args) override
    {
        char line[1024];
        timeval now;
        gettimeofday(&now, nullptr);
        tm t;
        localtime_r(&now.tv_sec, &t);
        size_t n = strftime(line, sizeof line, "%Y/%m/%d-%H:%M:%S", &t);
        n += size_t(snprintf(line + n, sizeof line - n, ".%06ld %ld ", long(now.tv_usec), syscall(SYS_gettid)));
        va_list again;
        va_copy(again, args);
        int len = vsnprintf(line + n, sizeof line - n, format, args);
        std::string longer;
        if (len >= int(sizeof line - n)) {
            longer.resize(size_t(len) + 1);
            vsnprintf(&longer[0], longer.size(), format, again);
            longer.pop_back();
        }
        va_end(again);
        if (std::strstr(longer.empty() ? line + n : longer.c_str(), with_keys) != nullptr) {
            return;
        }

        std::string text(line, longer.empty() ? n + size_t(std::max(len, 0)) : n);
        if (text.append(longer).back() != '\n') {
            text.push_back('\n');
        }
        _file->append(text, now.tv_sec);
    }

    void Flush() override { _file->flush(); }

    size_t GetLogFileSize() const override { return _file->size(); }

private:
    // The only message of a healthy store that contains record keys. Keys do not belong in a text
    // log, least of all when records are encrypted.
    static constexpr char with_keys[] = "Manual compaction from level-";

    const std::shared_ptr<LogFile> _file;
};

class NullLogger : public rocksdb::Logger
{
public:
    using rocksdb::Logger::Logv;
    void Logv(const char *, va_list) override {}
};

} // namespace

std::shared_ptr<rocksdb::Logger> new_logger(const char *dir, size_t len)
{
    if (len == 0) {
        return std::make_shared<NullLogger>();
    }
    return std::make_shared<FileLogger>(std::string(dir, len));
}

} // namespace pegasus
