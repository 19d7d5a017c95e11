// SPDX-License-Identifier: PostgreSQL
#include "file_catalog.hpp"

#include "compared_standbys.hpp"

namespace pg_ha::cli {

namespace {

constexpr unsigned first_normal_oid = 16384;
constexpr const char *global_tablespace = "1664";
constexpr std::chrono::seconds local_replay_timeout{10};

FileStatus counts_if(bool counts) { return {counts ? FileStatus::Kind::counts : FileStatus::Kind::does_not_count, ""}; }

// The session is in the file's database. pg_filenode_relation() finds a mapped catalog whatever the tablespace is. A
// catalog counts even without its row, because damage to pg_class must not excuse itself.
FileStatus status_in(Session &session, const RelationId &file, const std::string &default_tablespace) {
    return counts_if(session.value("SELECT EXISTS (SELECT FROM pg_catalog.pg_filenode_relation($1::oid, $2::oid) AS r"
                                   " LEFT JOIN pg_catalog.pg_class c ON c.oid = r"
                                   " LEFT JOIN pg_catalog.pg_index i ON i.indexrelid = r"
                                   " WHERE (c.oid IS NOT NULL OR r::oid < $4::oid) AND i.indisready IS NOT FALSE"
                                   " AND coalesce(nullif(c.reltablespace, 0), $3::oid) = $1::oid)",
                                   {std::to_string(file.tablespace), std::to_string(file.file), default_tablespace,
                                    std::to_string(first_normal_oid)}) == "t");
}

Session session_in(const std::string &database, Conninfo server) {
    server.set("dbname", database);
    return Session(std::move(server), Session::Kind::brief);
}

} // namespace

// Nothing while DROP DATABASE or ALTER DATABASE SET TABLESPACE runs, or after an interrupted DROP DATABASE (-2). These
// change the files long before or after their WAL. Database 0 stands for the shared catalogs.
std::optional<FileCatalog::Database> FileCatalog::settled_database(unsigned oid) {
    if (oid == 0)
        return Database{"", global_tablespace};
    const Answer database = primary_.session.ask_verbatim(
        "SELECT datname, dattablespace FROM pg_catalog.pg_database WHERE oid = $1::oid AND datconnlimit <> -2"
        " AND NOT EXISTS (SELECT FROM pg_catalog.pg_locks WHERE locktype = 'object' AND objid = $1::oid AND granted"
        " AND classid = 'pg_catalog.pg_database'::pg_catalog.regclass AND mode = 'AccessExclusiveLock')",
        {std::to_string(oid)});
    if (database.rows() == 0)
        return std::nullopt;
    return Database{database.text(0, "datname"), database.text(0, "dattablespace")};
}

// A command on a standby's host reaches the primary as the replication role, which pg_hba.conf may admit to one
// database only. The local superuser can read the same catalog, once the standby has replayed the primary's WAL.
std::optional<Session> FileCatalog::local_standby_in(const Database &database) {
    if (local_standby_lags_ || !cluster_.is_local())
        return std::nullopt;
    const Connection local = cluster_.connect();
    if (local.name.empty() || local.name == primary_.name || local.needs_authorization)
        return std::nullopt;
    Session session = session_in(database.name, local.session.conninfo());
    session.set_answer_timeout(local_replay_timeout);
    session.set_wait_check([this, deadline = std::chrono::steady_clock::now() + local_replay_timeout] {
        local_standby_lags_ = std::chrono::steady_clock::now() >= deadline;
        if (local_standby_lags_)
            throw Failure("the local standby has not replayed the primary's WAL");
    });
    await_replay_of(session, flush_wal(primary_));
    return session;
}

FileStatus FileCatalog::look_up(const RelationId &file) {
    const std::optional<Database> database = settled_database(file.database);
    if (!database)
        return counts_if(false);
    // These are the catalogs as initdb has made them. They need no login, which template0 and a database with damaged
    // catalogs refuse. In another tablespace, such a file may be what an interrupted move of the database has left.
    if (file.file < first_normal_oid && std::to_string(file.tablespace) == database->tablespace)
        return counts_if(true);
    if (file.database == 0)
        return status_in(primary_.session, file, database->tablespace);
    FileStatus status;
    try {
        Session session = session_in(database->name, primary_.session.conninfo());
        return status_in(session, file, database->tablespace);
    } catch (const Failure &failure) {
        status.reason = failure.what();
    }
    try {
        if (std::optional<Session> session = local_standby_in(*database))
            return status_in(*session, file, database->tablespace);
    } catch (const Failure &failure) {
        status.reason += std::string("; ") + failure.what();
    }
    return status;
}

} // namespace pg_ha::cli
