// SPDX-License-Identifier: PostgreSQL
//
// A data directory's control file, as pg_controldata tells it.
#pragma once

#include "core/types.hpp"

#include <map>
#include <string>

namespace pg_ha {
inline namespace member_files {

struct ControlData {
    std::uint64_t system_identifier = 0;
    std::string state;
    std::uint64_t segment_bytes = 0;
    Timeline recovery_timeline = Timeline::none;   // that crash recovery would read to its end
    Lsn end = Lsn::none;                           // of the WAL that the data files need at least
    std::string checksums{};                       // their version; "0": none
    Position redo{};                               // where replay would begin
    bool in_backup = false;                        // a copy whose files need more WAL than `end` says
    std::map<std::string, std::string> settings{}; // with which its WAL was written, by their names in postgresql.conf
    bool consistent_standby() const { return state.find("recovery") != std::string::npos && state != "in crash recovery" && !in_backup; }
    // Recovery has ended cleanly at that position. Before version 16, pg_rewind knows only the checkpoint's timeline.
    bool shut_down_in_recovery_at(Position position, unsigned major) const {
        return state == "shut down in recovery" && !in_backup && end == position.lsn && (major >= 16 ? recovery_timeline : redo.timeline) == position.timeline;
    }
    bool shut_down() const { return state == "shut down"; }
};

ControlData read_control_data(const std::string &program_directory, const std::string &data_directory);

} // namespace member_files
} // namespace pg_ha
