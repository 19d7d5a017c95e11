// SPDX-License-Identifier: PostgreSQL
#include "wal_batch.hpp"

#include "driver/repository_transfers.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/interruption.hpp"
#include "pgbackrest.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sys/resource.h>
#include <unistd.h>
#include <utility>

namespace pg_ha::cli {

namespace {

// The files on their way take at most an eighth of the free space in that directory, and 2 GB.
auto lanes_in(const std::string &directory, const Repository &repository, std::uint64_t segment_bytes) {
    auto lanes = transfer_lanes(config_text(repository.options));
    const std::uint64_t bytes = std::min<std::uint64_t>(2U << 30U, os::free_bytes(directory) / 8);
    lanes.resize(std::clamp<std::uint64_t>(bytes / segment_bytes, 1, lanes.size()));
    return lanes;
}

} // namespace

BackgroundWork::BackgroundWork(std::function<void()> work)
    : result_(std::async(std::launch::async, [this, work = std::move(work)] {
          const os::Interruption interruption([this] { return is_canceled_ ? "canceled" : ""; });
          work();
      })) {}

// Among PostgreSQL's temporary files, a file is in no backup, and the next start removes it.
WalUpload::WalUpload(const Repository &repository, const std::string &data_directory, std::uint64_t segment_bytes,
                     std::function<void()> before_write)
    : repository_(repository), directory_(data_directory + "/base/pgsql_tmp/pgsql_tmp.pg_ha_copy"),
      lanes_(lanes_in(data_directory, repository, segment_bytes)), before_write_(std::move(before_write)) {
    std::filesystem::remove_all(directory_);
}

void WalUpload::add(const std::string &name, std::string_view bytes) {
    os::make_directory(parent_of(directory_), 0700);
    std::filesystem::create_directory(directory_);
    const std::string file = directory_ + "/" + name;
    if (!(std::ofstream(file, std::ios::binary) << bytes << std::flush))
        fail("write", file);
    if (uploads_.size() == lanes_.size())
        await_oldest();
    before_write_();
    std::vector<std::string> arguments = lanes_[files_ % lanes_.size()];
    arguments.push_back(file);
    files_++;
    uploads_.emplace_back([this, arguments] {
        ::setpriority(PRIO_PROCESS, static_cast<id_t>(::gettid()), upload_niceness); // of this thread and its children
        archive_file(repository_, arguments);
        std::filesystem::remove(arguments.back());
    });
    // A restore waits only for gaps after a timeline's first segment, so no later one may overtake that segment. The
    // ninth character tells it from the history file.
    const std::string series = name.substr(0, 9);
    while (series != series_ && !uploads_.empty())
        await_oldest();
    series_ = series;
}

void WalUpload::finish() {
    while (!uploads_.empty())
        await_oldest();
    std::filesystem::remove_all(directory_);
}

void WalUpload::await_oldest() {
    uploads_.front().wait();
    uploads_.pop_front();
}

WalPrefetch::WalPrefetch(const Repository &repository, Options options)
    : repository_(repository), options_(std::move(options)) {
    clear();
}

bool WalPrefetch::take(std::uint64_t segment, const std::string &path,
                       const std::function<std::string(std::uint64_t)> &name_of,
                       const std::function<bool()> &fetch_alone) {
    const std::size_t count = lanes_in(options_.data_directory, repository_, options_.segment_bytes).size();
    const auto file_of = [this](const std::string &name) { return options_.directory + "/" + name; };
    std::filesystem::create_directories(options_.directory);
    for (std::uint64_t next = segment + 1; next <= segment + count && !name_of(next).empty(); next++) {
        const std::string name = name_of(next);
        const PgBackRestCall call = {"archive-get", {"--pg1-path=" + options_.data_directory, name, file_of(name)}};
        downloads_.try_emplace(name, [this, call] { run_pgbackrest(repository_, call); });
    }
    const auto download = downloads_.extract(name_of(segment));
    if (download.empty())
        return fetch_alone();
    try {
        download.mapped().wait();
    } catch (const PgBackRestError &) {
        return fetch_alone(); // the storage may refuse several requests at once
    }
    const std::string file = file_of(download.key());
    if (::rename(file.c_str(), path.c_str()) != 0) // pg_wal may be on another file system
        os::copy_file(file, path);
    std::filesystem::remove(file);
    return true;
}

void WalPrefetch::clear() {
    downloads_.clear();
    std::error_code ignored;
    std::filesystem::remove_all(options_.directory, ignored);
}

} // namespace pg_ha::cli
