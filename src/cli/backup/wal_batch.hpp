// SPDX-License-Identifier: PostgreSQL
//
// Transfers many WAL files over the same connections, while the caller prepares or replays others. A distant
// repository would otherwise cost several round trips and TCP's slow start for each file.
//
// A batch runs the worker of pgBackRest's asynchronous archiving directly, because the documented way starts a daemon
// that would outlive pg_hactl. Only speed may depend on that worker: the plain command gets each file that it leaves.
#pragma once

#include "repository.hpp"

#include <atomic>
#include <functional>
#include <future>
#include <set>

namespace pg_ha::cli {

// One function at a time in another thread. The destructor ends the program that it runs.
class BackgroundWork {
public:
    BackgroundWork() = default;
    ~BackgroundWork() { cancel(); }
    BackgroundWork(const BackgroundWork &) = delete;
    BackgroundWork &operator=(const BackgroundWork &) = delete;
    BackgroundWork(BackgroundWork &&) = delete;
    BackgroundWork &operator=(BackgroundWork &&) = delete;

    void start(std::function<void()> work);
    [[nodiscard]] bool is_running() const;
    void wait(); // throws what the function has thrown
    void cancel();

private:
    std::atomic<bool> is_canceled_ = false;
    std::future<void> result_;
};

// Archives files. Only one upload may use a data directory at a time. All methods throw Failure.
class WalUpload {
public:
    // `before_write` is called before each batch.
    WalUpload(const Repository &repository, std::string data_directory, std::uint64_t segment_bytes,
              std::function<void()> before_write);

    void add(const std::string &name, std::string_view bytes);
    void finish(); // returns when the repository has all files

private:
    [[nodiscard]] std::string batch_directory() const;
    void send();
    void push(const std::string &directory, std::vector<std::string> names) const;

    const Repository &repository_;
    std::string data_directory_, directory_;
    std::size_t batch_size_;
    std::function<void()> before_write_;
    unsigned batches_ = 0;
    std::vector<std::string> names_; // of the next batch
    BackgroundWork work_;
};

// Fetches WAL segments before a recovery asks for them.
class WalPrefetch {
public:
    struct Options {
        std::string directory; // is made and removed
        std::string data_directory;
        std::uint64_t segment_bytes = 0;
        unsigned processes = 1; // unless the repository has process-max
    };

    WalPrefetch(const Repository &repository, Options options);

    // Moves the segment to `path`. If no batch has it, returns the result of `fetch_alone`. `name_of` is empty for a
    // segment that is not wanted.
    bool take(std::uint64_t segment, const std::string &path, const std::function<std::string(std::uint64_t)> &name_of,
              const std::function<bool()> &fetch_alone);

    void clear();

private:
    void fetch(const std::vector<std::string> &names);

    const Repository &repository_;
    Options options_;
    std::uint64_t next_ = 0;       // the first segment that no batch has had
    std::set<std::string> wanted_; // the names in the batches that are not taken yet
    std::string error_;            // of the last batch; only for the thread while that runs
    bool has_warned_ = false;
    BackgroundWork work_;
};

} // namespace pg_ha::cli
