// SPDX-License-Identifier: PostgreSQL
//
// Compares the objects, roles and stored settings of the old server with their trial restore. It reads the system
// catalogs and no dump, so that it also finds what pg_dump leaves out.
#pragma once

#include "trial_restore.hpp"

#include <unordered_set>

namespace pg_ha::cli {

// All methods throw Failure.
class SchemaComparison {
public:
    // Call it before the dump, with a running trial server. Objects that change from then on are not compared.
    SchemaComparison(LocalServer old_server, const NewCluster &trial);

    // One line for each object that the restored trial server lacks, adds, or has in another form.
    [[nodiscard]] std::vector<std::string> differences(const RestoredSchema &restored) const;

private:
    // A catalog's columns that both versions have, and the query for each version.
    struct Queries {
        std::string catalog;
        bool is_shared = false;
        std::vector<std::string> columns{};
        std::string of_old{}, of_new{};
        bool only_common_objects = false;
    };

    void compare(const std::string &database, const RestoredSchema &restored, std::vector<std::string> &lines) const;

    LocalServer old_;
    const NewCluster &trial_;
    std::vector<std::string> databases_;
    std::vector<Queries> queries_;
    std::unordered_set<std::size_t> before_dump_; // hashes of the old server's objects, with and without their rows
};

// A short name for a line of differences(), which is the same in each run.
std::string difference_id(const std::string &line);

} // namespace pg_ha::cli
