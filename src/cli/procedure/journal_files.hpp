// SPDX-License-Identifier: PostgreSQL
//
// The journals and locks of a procedure on one host, in the kept directory DATA.NAME.
#pragma once

#include "os/descriptor.hpp"
#include "stored_record.hpp"

#include <functional>

namespace pg_ha::cli {

struct JournalFiles {
    std::string data_directory;
    std::string procedure;   // its subcommand: "restore"
    std::string manual_page; // that explains how to finish it without a journal

    // Creates nothing.
    [[nodiscard]] std::string directory() const;

    // A missing file gives the record's defaults. Throws Failure for a damaged one, and for one of a later format.
    template <StoredRecord Record> [[nodiscard]] Record read(const std::string &name) const {
        Record record;
        read_map(name, [&record](const nlohmann::json &map) { record = read_record<Record>(map); });
        return record;
    }

    template <StoredRecord Record> void write(const std::string &name, const Record &record) const {
        write_map(name, write_record(record));
    }

    // Throws Failure unless each name in the directory begins with one of these. A procedure removes the directory, and
    // an operator may have used its name for other data.
    void check_has_only(const std::vector<std::string> &prefixes) const;

    // Held by the command on the coordinating host. Throws Failure if another command holds it.
    [[nodiscard]] Fd lock_command() const;

    // Throws Failure if a command holds that lock. A command takes its own lock first, and then has this called on
    // the other hosts. So of two commands, at least one finds the other, and a killed one leaves no stale claim.
    void check_no_command_runs() const;

    // Held by each step on a member. It waits, because a step can outlive the command that has started it.
    [[nodiscard]] Fd lock_step() const;

private:
    void read_map(const std::string &name, const std::function<void(const nlohmann::json &)> &use) const;
    void write_map(const std::string &name, const nlohmann::json &map) const;
};

} // namespace pg_ha::cli
