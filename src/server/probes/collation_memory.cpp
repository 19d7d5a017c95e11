// SPDX-License-Identifier: PostgreSQL
//
// Each line of the file has the key and the outcome of one result, as decimal numbers.
#include "collation_memory.hpp"

#include "os/files.hpp"
#include "os/signals_blocked.hpp"
#include "shared/guc.hpp"
#include "shared/marks.hpp"

#include <sstream>
#include <thread>

namespace pg_ha {

namespace {

constexpr Duration collations_retry_delay = std::chrono::seconds(5);

std::string collations_path() { return std::string(state_directory()) + "/" + collations_mark; }

} // namespace

std::set<SchemaResult> CollationMemory::read() {
    stored_ = os::read_text(collations_path());
    std::istringstream lines(stored_);
    std::set<SchemaResult> results;
    for (SchemaResult result{}; lines >> result.key >> result.outcome;)
        results.insert(result);
    return results;
}

void CollationMemory::keep(const std::set<SchemaResult> &results, Instant now) try {
    if (write_.valid() && write_.wait_for(Duration{0}) == std::future_status::ready)
        stored_ = write_.get();
    std::string text;
    for (const auto [key, outcome] : results)
        text += std::to_string(key) + " " + std::to_string(outcome) + "\n";
    if (text == stored_ || write_.valid() || now < retry_at_)
        return;
    std::packaged_task<std::string()> task([path = collations_path(), text] {
        os::write_file(path, text);
        return text;
    });
    write_ = task.get_future();
    const os::SignalsBlocked blocked;
    std::thread(std::move(task)).detach();
} catch (const std::exception &) {
    retry_at_ = now + collations_retry_delay;
}

} // namespace pg_ha
