// SPDX-License-Identifier: PostgreSQL
//
// Decides by the catalogs whether a file counts for pg_hactl verify. It must never guess from the file's pages.
//
// An index build, a table rewrite and a copy to another tablespace write pages before their WAL is flushed. So their
// files differ between members while the command runs, and permanently if it is interrupted. The WAL of a file is
// complete once a committed row of pg_class names it and, for an index, once pg_index calls it ready.
#pragma once

#include "cli/cluster/cluster.hpp"
#include "wal_summary.hpp"

namespace pg_ha::cli {

struct FileStatus {
    enum class Kind { counts, does_not_count, unknown };

    Kind kind = Kind::unknown;

    // Why no catalog could be read. Empty unless the kind is `unknown`.
    std::string reason;
};

class FileCatalog {
public:
    FileCatalog(Cluster &cluster, Connection &primary) : cluster_(cluster), primary_(primary) {}

    // The status as of this call or later. Throws Failure if the session with the primary fails.
    FileStatus look_up(const RelationId &file);

private:
    struct Database {
        std::string name;
        std::string tablespace;
    };

    std::optional<Database> settled_database(unsigned oid);
    std::optional<Session> local_standby_in(const Database &database);

    Cluster &cluster_;
    Connection &primary_;

    // The local standby has once failed to catch up, so it is not awaited again.
    bool local_standby_lags_ = false;
};

} // namespace pg_ha::cli
