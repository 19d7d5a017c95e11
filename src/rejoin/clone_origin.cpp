// SPDX-License-Identifier: PostgreSQL
#include "clone_origin.hpp"

#include "driver/state_file.hpp"

namespace pg_ha::rejoin {

std::string clone_label(const std::string &source) { return "pg_ha_rejoin from " + source; }

bool is_copy_of_elected_primary(const std::string &backup_label, const RejoinJournal &journal,
                                const std::string &state_directory) {
    const auto has_line = [&backup_label](const std::string &line) {
        return backup_label.find("\n" + line + "\n") != std::string::npos;
    };
    const auto is_copy_of = [&has_line](const std::string &primary, Timeline timeline) {
        return has_line("BACKUP FROM: primary") && has_line("LABEL: " + clone_label(primary)) &&
               has_line("START TIMELINE: " + std::to_string(raw(timeline)));
    };
    if (is_copy_of(journal.primary, journal.timeline))
        return true;
    // Only the winner of a term writes a configuration of that term. The voter has stored it during the copy.
    const Configuration newest = read_state(state_directory).state.configuration;
    const Member *winner = newest.find(newest.recorded_by);
    return winner != nullptr && newest.version.term > journal.term &&
           is_copy_of(winner->name, timeline_of(newest.version.term));
}

} // namespace pg_ha::rejoin
