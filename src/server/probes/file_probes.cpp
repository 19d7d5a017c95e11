// SPDX-License-Identifier: PostgreSQL
#include "file_probes.hpp"

#include "process_state.hpp"
#include "shared/child.hpp"
#include "shared/entry.hpp"
#include "shared/shmem.hpp"
#include "storage.hpp"

extern "C" {
#include "access/xlog.h"
#include "catalog/catversion.h"
#include "common/relpath.h"
#include "miscadmin.h"
#include "storage/pg_shmem.h"
#include "utils/ps_status.h"
}

#include <algorithm>
#include <atomic>
#include <csignal>
#include <sys/mman.h>
#include <sys/wait.h>
#include <system_error>
#include <thread>
#include <unistd.h>

namespace pg_ha {

// Memory that only the node worker and this child share.
struct FileProbeExchange {
    // One for each kind of defect is enough for the verdict.
    struct Findings {
        int count;
        Defect defects[2];
        Text details[2];
    };

    struct Results {
        Findings storage;
        bool data_directory_fails;
        std::uint32_t flushed_in_stall;
    };

    Versioned<Results> results; // Writer: child
    Versioned<Text> access;     // The place that the child is accessing, or empty. Writer: child

    // The number of the primary's current stall, or 0. The child flushes its writes meanwhile. Writer: node worker
    std::atomic<std::uint32_t> stall;
};

namespace {

constexpr auto storage_interval = std::chrono::milliseconds(800);

FileProbeExchange::Findings pack_findings(const std::vector<Finding> &findings) {
    FileProbeExchange::Findings packed = {};
    for (const Finding &finding : findings) {
        const bool known = std::count(packed.defects, packed.defects + packed.count, finding.defect) > 0;
        if (known || packed.count == static_cast<int>(std::size(packed.defects)))
            continue;
        packed.defects[packed.count] = finding.defect;
        strlcpy(packed.details[packed.count++], finding.detail.c_str(), sizeof(Text));
    }
    return packed;
}

std::vector<Finding> unpack_findings(const FileProbeExchange::Findings &packed) {
    std::vector<Finding> findings;
    findings.reserve(packed.count);
    for (int i = 0; i < packed.count; i++)
        findings.push_back({packed.defects[i], packed.details[i]});
    return findings;
}

[[noreturn]] void probe_files_forever(FileProbeExchange &exchange) {
    const auto entering = [&exchange](const std::string &place) {
        Text text = {};
        strlcpy(text, place.c_str(), sizeof(text));
        exchange.access.write(text);
    };
    StorageProbe storage({".", TABLESPACE_VERSION_DIRECTORY, static_cast<std::uint64_t>(wal_segment_size)});
    FileProbeExchange::Results results = {};
    for (;;) {
        results.flushed_in_stall = exchange.stall;
        results.storage = pack_findings(storage.run(entering, results.flushed_in_stall != 0));
        results.data_directory_fails = storage.data_directory_fails();
        entering("");
        exchange.results.write(results);
        std::this_thread::sleep_for(storage_interval);
    }
}

// It exits with status 0 in any case: a postmaster that has adopted it would take another status for a crash.
[[noreturn]] void run_probe_child(FileProbeExchange &exchange) {
    close_range(0, ~0U, 0);
    PGSharedMemoryDetach();
    init_ps_display("pg_ha probes");
    (void)run_cpp([&exchange] { probe_files_forever(exchange); });
    _exit(0);
}

} // namespace

FileProbes::FileProbes() {
    void *memory = mmap(nullptr, sizeof(FileProbeExchange), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED)
        throw std::system_error(errno, std::generic_category(), "could not map memory");
    exchange_ = static_cast<FileProbeExchange *>(memory);
    child_ = fork_child();
    if (child_ == 0)
        run_probe_child(*exchange_);
    if (child_ < 0) {
        const int error = errno;
        munmap(exchange_, sizeof(FileProbeExchange));
        throw std::system_error(error, std::generic_category(), "could not fork");
    }
}

FileProbes::~FileProbes() {
    if (child_ > 0)
        kill(child_, SIGQUIT);
    munmap(exchange_, sizeof(FileProbeExchange));
}

bool FileProbes::update(Duration elapsed) {
    if (waitpid(child_, nullptr, WNOHANG) != 0) {
        child_ = 0;
        return false;
    }
    collect_results();
    watch_disk_access(elapsed);
    return true;
}

// An odd version means that the child is writing. A read would wait for it.
void FileProbes::collect_results() {
    FileProbeExchange::Results results;
    const std::uint32_t version = exchange_->results.version();
    if (version == results_version_ || version % 2 != 0 || exchange_->results.read(&results) == 0)
        return;
    results_version_ = version;
    storage_findings_ = unpack_findings(results.storage);
    data_directory_fails_ = results.data_directory_fails;
    flushed_in_stall_ = results.flushed_in_stall;
}

void FileProbes::watch_disk_access(Duration elapsed) {
    if (const std::uint32_t version = exchange_->access.version(); version != access_version_) {
        Text place = {};
        access_version_ = version % 2 == 0 ? exchange_->access.read(&place) : 0;
        place_ = access_version_ != 0 ? place : "";
        access_time_ = Duration{0};
        return;
    }
    if (place_.empty())
        return;
    // A child that waits for a CPU says nothing about the disk.
    if (read_process_state(child_).value_or(ProcessState{}).activity != Activity::runnable)
        access_time_ += elapsed;
}

void FileProbes::test_flushes(bool primary_stalls) {
    if (primary_stalls && exchange_->stall == 0)
        stalls_++;
    exchange_->stall = primary_stalls ? stalls_ : 0;
}

bool FileProbes::has_flushed() const { return exchange_->stall != 0 && flushed_in_stall_ == stalls_; }

bool FileProbes::data_directory_fails() const {
    return data_directory_fails_ || (access_time_ >= disk_timeout && place_ == data_directory_place);
}

std::vector<Finding> FileProbes::storage_findings() const {
    std::vector<Finding> findings = storage_findings_;
    if (access_time_ >= disk_timeout)
        findings.push_back({Defect::disk_hangs, "cannot write to " + place_ + ": the disk does not respond"});
    return findings;
}

} // namespace pg_ha
