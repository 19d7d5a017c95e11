// SPDX-License-Identifier: PostgreSQL
#include "control_data.hpp"

#include "os/process.hpp"
#include "wal_files.hpp"

#include <algorithm>
#include <cstdlib>
#include <stdexcept>

namespace pg_ha {
inline namespace member_files {

namespace {

std::string field(const std::string &output, const std::string &name) {
    const std::size_t begin = output.find(name + ":");
    if (begin == std::string::npos)
        throw std::runtime_error("pg_controldata did not report \"" + name + "\"");
    const std::size_t value = output.find_first_not_of(' ', begin + name.size() + 1);
    return output.substr(value, output.find('\n', value) - value);
}

} // namespace

ControlData read_control_data(const std::string &program_directory, const std::string &data_directory) {
    const os::Ran ran = os::query({program_directory + "/pg_controldata", "-D", data_directory});
    if (ran.status != 0)
        throw std::runtime_error("pg_controldata failed: " + os::last_lines(ran.output));
    ControlData data;
    data.system_identifier = std::strtoull(field(ran.output, "Database system identifier").c_str(), nullptr, 10);
    data.checksums = field(ran.output, "Data page checksum version");
    data.state = field(ran.output, "Database cluster state");
    data.segment_bytes = std::strtoull(field(ran.output, "Bytes per WAL segment").c_str(), nullptr, 10);
    const auto number = [&](const char *name) { return std::strtoul(field(ran.output, name).c_str(), nullptr, 10); };
    data.recovery_timeline = static_cast<Timeline>(
        std::max(number("Latest checkpoint's TimeLineID"), number("Min recovery ending loc's timeline")));
    const auto lsn = [&](const char *name) { return parse_lsn(field(ran.output, name)).value_or(Lsn::none); };
    data.redo = {static_cast<Timeline>(number("Latest checkpoint's TimeLineID")), lsn("Latest checkpoint's REDO location")};
    data.in_backup = lsn("Backup start location") != Lsn::none || lsn("Backup end location") != Lsn::none;
    for (const char *name : {"Latest checkpoint location", "Minimum recovery ending location"})
        data.end = std::max(data.end, lsn(name));
    data.settings = {{"max_connections", field(ran.output, "max_connections setting")},
                     {"max_prepared_transactions", field(ran.output, "max_prepared_xacts setting")},
                     {"max_locks_per_transaction", field(ran.output, "max_locks_per_xact setting")},
                     {"track_commit_timestamp", field(ran.output, "track_commit_timestamp setting")}};
    if (data.segment_bytes == 0)
        throw std::runtime_error("pg_controldata did not report the size of WAL segments");
    return data;
}

} // namespace member_files
} // namespace pg_ha
