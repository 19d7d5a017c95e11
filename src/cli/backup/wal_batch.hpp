// SPDX-License-Identifier: PostgreSQL
//
// Transfers several WAL files at once, while the caller prepares or replays others. A distant repository costs several
// round trips and TCP's slow start for each file. No transfer outlives its object, or pg_hactl.
#pragma once

#include "repository.hpp"

#include <atomic>
#include <deque>
#include <functional>
#include <future>
#include <map>

namespace pg_ha::cli {

// Runs a function in another thread. The destructor ends the program that it runs.
class BackgroundWork {
public:
    explicit BackgroundWork(std::function<void()> work);
    ~BackgroundWork() { is_canceled_ = true; } // result_ then waits for the thread
    BackgroundWork(const BackgroundWork &) = delete;
    BackgroundWork &operator=(const BackgroundWork &) = delete;
    BackgroundWork(BackgroundWork &&) = delete;
    BackgroundWork &operator=(BackgroundWork &&) = delete;

    void wait() { result_.get(); } // only once; throws what the function has thrown

private:
    std::atomic<bool> is_canceled_ = false;
    std::future<void> result_;
};

// Archives files. Only one upload may use a data directory at a time. All methods throw Failure.
class WalUpload {
public:
    // `before_write` is called before each file.
    WalUpload(const Repository &repository, const std::string &data_directory, std::uint64_t segment_bytes,
              std::function<void()> before_write);

    void add(const std::string &name, std::string_view bytes);
    void finish(); // returns when the repository has all files

private:
    void await_oldest();

    const Repository &repository_;
    std::string directory_;
    std::vector<std::vector<std::string>> lanes_;
    std::function<void()> before_write_;
    std::size_t files_ = 0;
    std::string series_; // the beginning of the last name
    std::deque<BackgroundWork> uploads_;
};

// Fetches WAL segments before a recovery asks for them.
class WalPrefetch {
public:
    struct Options {
        std::string directory; // is made and removed
        std::string data_directory;
        std::uint64_t segment_bytes = 0;
    };

    WalPrefetch(const Repository &repository, Options options);

    // Moves the segment to `path`. If it was not fetched ahead, returns the result of `fetch_alone`. `name_of` is empty
    // for a segment that is not wanted.
    bool take(std::uint64_t segment, const std::string &path, const std::function<std::string(std::uint64_t)> &name_of,
              const std::function<bool()> &fetch_alone);

    void clear();

private:
    const Repository &repository_;
    Options options_;
    std::map<std::string, BackgroundWork> downloads_; // by the file's name
};

} // namespace pg_ha::cli
