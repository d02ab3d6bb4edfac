// Hold points for tests: flushes or compactions wait at their next write through a rate limiter.

#pragma once

#include <pthread.h>

#include <condition_variable>
#include <mutex>
#include <string>

namespace pegasus {

class WriteHold
{
public:
    // Holds the threads with this name, and releases all others. The empty name holds none.
    void set(std::string thread_name)
    {
        std::lock_guard<std::mutex> lock(_mu);
        _thread_name = std::move(thread_name);
        _changed.notify_all();
    }

    int waiting()
    {
        std::lock_guard<std::mutex> lock(_mu);
        return _waiting;
    }

    // The thread identifies the job, because flushes and compactions have the same I/O priority
    // during a write stall.
    void pass()
    {
        std::unique_lock<std::mutex> lock(_mu);
        char name[16];
        if (_thread_name.empty() || pthread_getname_np(pthread_self(), name, sizeof name) != 0) {
            return;
        }
        _waiting++;
        _changed.wait(lock, [&] { return _thread_name.empty() || _thread_name != name; });
        _waiting--;
    }

private:
    std::mutex _mu;
    std::condition_variable _changed;
    std::string _thread_name;
    int _waiting = 0;
};

} // namespace pegasus
