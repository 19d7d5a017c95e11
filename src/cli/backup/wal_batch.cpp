// SPDX-License-Identifier: PostgreSQL
#include "wal_batch.hpp"

#include "client/wait.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/interruption.hpp"
#include "pgbackrest.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <utility>

namespace pg_ha::cli {

namespace {

// Fewer files are not worth the start of the worker's processes.
constexpr std::size_t batch_files_min = 4;

// Two batches are on the disk at a time, and together take at most an eighth of its free space.
std::size_t batch_size_in(const std::string &directory, std::uint64_t segment_bytes) {
    constexpr std::uint64_t bytes_max = 1U << 30U, files_max = 64;
    const std::uint64_t bytes = std::min(bytes_max, os::free_bytes(directory) / 16);
    return std::clamp<std::uint64_t>(bytes / segment_bytes, 1, files_max);
}

// Returns pgBackRest's error, if any. The worker reports that of a single file in the spool directory instead.
std::string run_batch(const Repository &repository, PgBackRestCall call, const std::string &directory) {
    call.command += ":async";
    call.arguments.insert(call.arguments.begin(), {"--archive-async", "--spool-path=" + directory});
    call.lock_directory = directory + "/lock";
    try {
        run_pgbackrest(repository, call);
        return "";
    } catch (const PgBackRestError &error) {
        return error.what();
    }
}

void warn_of_failed_batch(const std::string &error) {
    std::cerr << "WARNING:  a batch of WAL files has failed, so they are copied one at a time" +
                     (error.empty() ? "" : ": " + error) + "\n";
}

void write_unflushed(const std::string &file, std::string_view bytes) {
    if (!(std::ofstream(file, std::ios::binary) << bytes << std::flush))
        fail("write", file);
}

} // namespace

void BackgroundWork::start(std::function<void()> work) {
    wait();
    is_canceled_ = false;
    result_ = std::async(std::launch::async, [this, work = std::move(work)] {
        const os::Interruption interruption([this] { return is_canceled_ ? "canceled" : ""; });
        work();
    });
}

bool BackgroundWork::is_running() const {
    return result_.valid() && result_.wait_for(std::chrono::seconds(0)) != std::future_status::ready;
}

void BackgroundWork::wait() {
    if (result_.valid())
        result_.get();
}

void BackgroundWork::cancel() {
    is_canceled_ = true;
    result_ = {}; // waits for the thread
}

// Among PostgreSQL's temporary files, a batch is in no backup, and the next start removes it.
WalUpload::WalUpload(const Repository &repository, std::string data_directory, std::uint64_t segment_bytes,
                     std::function<void()> before_write)
    : repository_(repository), data_directory_(std::move(data_directory)),
      directory_(data_directory_ + "/base/pgsql_tmp/pgsql_tmp.pg_ha_copy"),
      batch_size_(batch_size_in(data_directory_, segment_bytes)), before_write_(std::move(before_write)) {
    std::filesystem::remove_all(directory_);
}

std::string WalUpload::batch_directory() const { return directory_ + "/" + std::to_string(batches_); }

// A batch grows for as long as the link is busy with the one before it.
void WalUpload::add(const std::string &name, std::string_view bytes) {
    const std::string directory = batch_directory();
    if (names_.empty()) {
        os::make_directory(parent_of(directory_), 0700);
        std::filesystem::create_directories(directory + "/archive_status");
    }
    write_unflushed(directory + "/" + name, bytes);
    write_unflushed(directory + "/archive_status/" + name + ".ready", "");
    names_.push_back(name);
    if (names_.size() >= (work_.is_running() ? batch_size_ : std::min(batch_size_, batch_files_min)))
        send();
}

void WalUpload::finish() {
    if (!names_.empty())
        send();
    work_.wait();
    std::filesystem::remove_all(directory_);
}

void WalUpload::send() {
    work_.wait();
    before_write_();
    work_.start([this, directory = batch_directory(), names = std::exchange(names_, {})] { push(directory, names); });
    batches_++;
}

void WalUpload::push(const std::string &directory, std::vector<std::string> names) const {
    const std::string files = directory + "/", results = files + "archive/" + repository_.stanza() + "/out/";
    const bool is_batch = names.size() >= batch_files_min;
    std::string error;
    if (is_batch) {
        std::filesystem::create_directories(results); // from version 2.59 on, the worker does not
        error = run_batch(repository_, {"archive-push", {"--pg1-path=" + data_directory_, directory}}, directory);
    }
    std::erase_if(names, [&results](const std::string &name) { return os::exists(results + name + ".ok"); });
    for (const std::string &name : names)
        archive_file(repository_, {files + name});
    if (is_batch && !names.empty()) // if the repository had been the cause, the plain command would have failed
        warn_of_failed_batch(error);
    std::filesystem::remove_all(directory);
}

WalPrefetch::WalPrefetch(const Repository &repository, Options options)
    : repository_(repository), options_(std::move(options)) {
    clear();
}

bool WalPrefetch::take(std::uint64_t segment, const std::string &path,
                       const std::function<std::string(std::uint64_t)> &name_of,
                       const std::function<bool()> &fetch_alone) {
    const std::size_t size = batch_size_in(options_.data_directory, options_.segment_bytes);
    next_ = std::max(next_, segment);
    if (!work_.is_running() && next_ <= segment + size) {
        std::vector<std::string> names;
        while (names.size() < size && !name_of(next_ + names.size()).empty())
            names.push_back(name_of(next_ + names.size()));
        if (names.size() >= batch_files_min) {
            next_ += names.size();
            wanted_.insert(names.begin(), names.end());
            work_.start([this, names] { fetch(names); });
        }
    }
    // The worker gives a file its name when it is complete.
    const std::string name = name_of(segment);
    const std::string file = options_.directory + "/archive/" + repository_.stanza() + "/in/" + name;
    const bool was_in_batch = wanted_.erase(name) > 0;
    if (was_in_batch)
        (void)poll_until(no_timeout, [&] { return os::exists(file) || !work_.is_running(); });
    if (!name.empty() && os::exists(file)) {
        if (::rename(file.c_str(), path.c_str()) != 0) // pg_wal may be on another file system
            os::copy_file(file, path);
        std::filesystem::remove(file);
        return true;
    }
    if (!fetch_alone())
        return false;
    if (was_in_batch && !has_warned_) {
        has_warned_ = true;
        warn_of_failed_batch(error_);
    }
    return true;
}

void WalPrefetch::fetch(const std::vector<std::string> &names) {
    PgBackRestCall call = {"archive-get", {"--pg1-path=" + options_.data_directory}};
    if (repository_.option("process-max").empty())
        call.arguments.push_back("--process-max=" + std::to_string(options_.processes));
    call.arguments.insert(call.arguments.end(), names.begin(), names.end());
    std::filesystem::create_directories(options_.directory + "/archive/" + repository_.stanza() + "/in");
    error_ = run_batch(repository_, call, options_.directory);
}

// The worker's processes may still be ending, so a file may stay until the copy's directory is removed.
void WalPrefetch::clear() {
    work_.cancel();
    next_ = 0;
    wanted_.clear();
    std::error_code ignored;
    std::filesystem::remove_all(options_.directory, ignored);
}

} // namespace pg_ha::cli
