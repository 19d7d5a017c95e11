// SPDX-License-Identifier: PostgreSQL
#include "source.hpp"

#include "member/server_data.hpp"
#include "client/damage_mark.hpp"
#include "client/failure.hpp"
#include "client/session.hpp"
#include "client/tool_conninfo.hpp"
#include "member/control_data.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "member/wal_files.hpp"

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <memory>
#include <optional>
#include <stdexcept>

namespace pg_ha::rejoin {

namespace {

constexpr int checkpoint_patience = 300;             // seconds; a big server's checkpoint takes its time
constexpr std::chrono::seconds standbys_patience{2}; // the primary may be waiting for this very server
constexpr std::chrono::seconds answer_patience{310}; // more than statement_timeout: a frozen server does not keep that

Session connect_to(const std::string &conninfo, Session::Kind kind = Session::Kind::sql) {
    return Session(Conninfo(with_keepalives(conninfo)), kind, answer_patience);
}

// The primary hurries its first checkpoint when this session connects.
void await_checkpoint(Session &source, const RejoinJournal &journal) {
    const std::string wanted = std::to_string(raw(journal.timeline));
    const std::string question = "SELECT timeline_id FROM pg_catalog.pg_control_checkpoint()";
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(checkpoint_patience);
    while (source.value(question) != wanted) {
        if (std::chrono::steady_clock::now() >= deadline)
            throw std::runtime_error(journal.primary + " has not finished a checkpoint on timeline " + wanted);
        source.value("SELECT pg_catalog.pg_sleep(0.1)");
    }
}

void check_rights(Session &source, const RejoinJournal &journal) {
    const std::string missing = source.value(
        "SELECT pg_catalog.string_agg(f, ', ') FROM (VALUES ('pg_ls_dir(text,boolean,boolean)'),"
        " ('pg_stat_file(text,boolean)'), ('pg_read_binary_file(text)'),"
        " ('pg_read_binary_file(text,bigint,bigint,boolean)')) AS needed(f)"
        " WHERE NOT pg_catalog.has_function_privilege('pg_catalog.' || f, 'EXECUTE')");
    if (!missing.empty())
        throw CannotRewind("role \"" + source.value("SELECT current_user") + "\" of pg_ha.replication_conninfo may not "
                                                                             "execute " +
                           missing + " on " + journal.primary);
}

void check_parameters(Session &source, const RejoinJournal &journal) {
    for (const auto &[name, own] : journal.parameters) {
        const std::string theirs = source.value("SHOW " + name);
        if (std::atoll(theirs.c_str()) > std::atoll(own.c_str()))
            throw std::runtime_error(name + " is " + own + " here and " + theirs + " on " + journal.primary +
                                     ": a standby must not have less than its primary; raise it and restart this server");
    }
}

// Those that lie elsewhere; pg_tablespace_size() fails without these rights.
std::vector<Tablespace> ask_tablespaces(Session &session) {
    const auto found = session.ask_verbatim(
        "SELECT oid, pg_catalog.pg_tablespace_location(oid) AS location,"
        " CASE WHEN pg_catalog.pg_has_role('pg_read_all_stats', 'USAGE') OR"
        " pg_catalog.has_tablespace_privilege(oid, 'CREATE') THEN pg_catalog.pg_tablespace_size(oid) END AS bytes"
        " FROM pg_catalog.pg_tablespace WHERE pg_catalog.pg_tablespace_location(oid) LIKE '/%'");
    std::vector<Tablespace> tablespaces;
    for (std::size_t row = 0; row < found.rows(); row++) {
        tablespaces.push_back({found.text(row, "oid"), found.text(row, "location"), {}});
        if (const auto bytes = found.get(row, "bytes"))
            tablespaces.back().bytes = number(*bytes);
    }
    return tablespaces;
}

std::string with_limits(const RejoinJournal &journal) {
    return journal.conninfo + " dbname=postgres connect_timeout=5 application_name=" + rejoin_application_name;
}

} // namespace

Door door_of(const RejoinJournal &journal) {
    try {
        const Session session(Conninfo(with_limits(journal)), Session::Kind::probe);
        return Door::open;
    } catch (const Failure &failure) {
        os::leave_if_stopped();
        return failure.sqlstate() == sqlstate::too_many_connections ? Door::full : Door::closed;
    }
}

void check_source(const RejoinJournal &journal) {
    Session source = connect_to(with_limits(journal));
    if (source.value("SELECT system_identifier FROM pg_catalog.pg_control_system()") !=
        std::to_string(journal.system_identifier))
        throw std::runtime_error(journal.primary + " is another database system");
    if (source.value("SELECT pg_catalog.pg_is_in_recovery()") != "f")
        throw std::runtime_error(journal.primary + " is not the primary any more");
    const std::string timeline = source.value(
        "SELECT ('x' || substr(pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_lsn()), 1, 8))::pg_catalog.bit(32)::int");
    if (timeline != std::to_string(raw(journal.timeline)))
        throw std::runtime_error(journal.primary + " is on timeline " + timeline + ", not " +
                                 std::to_string(raw(journal.timeline)));
    check_rights(source, journal);
    // The control file comes from there, and says how all pages are read.
    const std::string checksums = read_control_data(journal.program_directory, journal.data_directory).checksums;
    if ((source.value("SHOW data_checksums") == "off") != (checksums == "0"))
        throw CannotRewind("this server and " + journal.primary + " differ in whether data checksums are enabled");
    check_parameters(source, journal);
    await_checkpoint(source, journal);
}

void check_source_intact(const RejoinJournal &journal, const std::string &name, const std::string &conninfo) {
    std::string refusal;
    // A re-clone needs only the right to replicate, but release 1.6 answers only in SQL.
    for (const Session::Kind kind : {Session::Kind::replication, Session::Kind::sql}) {
        try {
            Session source = connect_to(conninfo + " dbname=postgres connect_timeout=5", kind);
            if ((journal.follows && !source.try_ask(std::string("SHOW ") + damage_setting)) || !is_marked_as_damaged(source))
                return;
            refusal = name + " has damaged data";
            break;
        } catch (const Failure &failure) {
            refusal = "could not check whether " + name + " has damaged data (" + failure.what() + ")";
        }
    }
    if (journal.rewinds == 0)
        throw std::runtime_error(refusal + ", and this server may have the only intact copy");
    os::say(refusal + ": pages that were intact only in the half-rewound files are lost");
}

// The file may name a restore point in any encoding, so it is read as bytes.
std::string source_history(const RejoinJournal &journal) {
    if (raw(journal.timeline) == 1)
        return "";
    Session source = connect_to(with_limits(journal));
    return source.value("SELECT pg_catalog.encode(pg_catalog.pg_read_binary_file('pg_wal/" + history_name(journal.timeline) + "'), 'escape')");
}

bool source_has_segment(const RejoinJournal &journal, const std::string &name) {
    Session source = connect_to(with_limits(journal));
    return source.value("SELECT (pg_catalog.pg_stat_file('pg_wal/" + name + "', true)).size IS NOT NULL") == "t";
}

void write_a_record(const RejoinJournal &journal) {
    Session source = connect_to(with_limits(journal));
    // statement_timeout does not end a commit's wait for standbys. The first commit waits, too, if it has logged a hint bit.
    source.set_answer_timeout(standbys_patience);
    source.value("SELECT pg_catalog.pg_current_xact_id()"); // its commit record is flushed when its time comes
    source.value("SELECT pg_catalog.set_config('synchronous_commit', 'on', false)");
    source.value("SELECT pg_catalog.pg_logical_emit_message(true, 'pg_ha', 'rewound')");
}

// Null: it is not there, no primary, or of an older term.
static std::optional<CloneSource> ask_candidate(const RejoinJournal &journal, const std::string &name, const std::string &conninfo,
                                                std::string &why) {
    try {
        Session session = connect_to(conninfo + " connect_timeout=5 application_name=" + rejoin_application_name, Session::Kind::replication);
        const auto found = session.ask("IDENTIFY_SYSTEM");
        if (found.rows() != 1 || !(session.is_primary() || journal.follows))
            return std::nullopt;
        if (found.text(0, "systemid") != std::to_string(journal.system_identifier))
            throw std::runtime_error("another database system answers where " + name + " should be");
        check_parameters(session, journal);
        return CloneSource{conninfo + " application_name=" + rejoin_application_name,
                           static_cast<Timeline>(number(found.text(0, "timeline"))),
                           {},
                           name};
    } catch (const std::runtime_error &error) {
        why = error.what();
        return std::nullopt;
    }
}

CloneSource find_clone_source(const RejoinJournal &journal) {
    std::optional<CloneSource> best;
    std::string why = "no member is a primary on timeline " + std::to_string(raw(journal.timeline)) + " or later";
    for (const auto &[name, conninfo] : journal.candidates) {
        const auto found = ask_candidate(journal, name, conninfo, why);
        if (found && found->timeline >= journal.timeline && (!best || found->timeline > best->timeline))
            best = found;
    }
    if (!best)
        throw std::runtime_error(why);
    try {
        Session session = connect_to(best->conninfo + " dbname=postgres connect_timeout=5");
        best->tablespaces = ask_tablespaces(session);
    } catch (const std::runtime_error &) {
        // pg_basebackup says so itself if there are any and their directories are not empty
    }
    return *best;
}

std::function<void(const os::Amount &)> tell_primary(const RejoinJournal &journal, const std::string &conninfo, bool clone) {
    std::shared_ptr<Session> session;
    try {
        session = std::make_shared<Session>(connect_to(conninfo + " dbname=postgres connect_timeout=5 application_name=" + rejoin_application_name));
    } catch (const std::runtime_error &) {
        return {};
    }
    const auto tell = [session, clone, self = journal.self](const os::Amount &amount) {
        char text[128];
        std::snprintf(text, sizeof text, rejoin_progress_format, static_cast<unsigned long long>(raw(self)), clone ? 1u : 0u,
                      amount.percent(), static_cast<unsigned>(amount.total_kb >> 10));
        session->send_if_idle(text);
    };
    tell({});
    return tell;
}

std::set<std::string> shortened_relations(const std::string &conninfo, Lsn from, Lsn to) {
    Session session = connect_to(conninfo + " dbname=postgres connect_timeout=5");
    const auto found = session.ask("SELECT DISTINCT c.relfilenode FROM pg_catalog.pg_available_wal_summaries() s,"
                                   " pg_catalog.pg_wal_summary_contents(s.tli, s.start_lsn, s.end_lsn) c WHERE c.is_limit_block AND s.end_lsn > '" +
                                   to_string(from) + "' AND s.start_lsn < '" + to_string(to) + "'");
    std::set<std::string> numbers;
    for (std::size_t row = 0; row < found.rows(); row++)
        numbers.insert(found.text(row, "relfilenode"));
    return numbers;
}

// pg_rewind would take what it finds there for this server's, and remove what the primary does not have.
void make_tablespace_directories(const RejoinJournal &journal, const std::string &links) {
    Session source = connect_to(with_limits(journal));
    for (const Tablespace &tablespace : ask_tablespaces(source)) {
        if (os::exists(links + "/" + tablespace.oid))
            continue;
        if (!directories_of_version(tablespace.location, major_version_of(journal.data_directory)).empty())
            throw CannotRewind("directory \"" + tablespace.location + "\", where a tablespace of the primary would go, is in use");
        if (os::exists(tablespace.location))
            continue;
        os::say("creating the directory of a tablespace, " + tablespace.location);
        os::make_directory(tablespace.location, 0700);
    }
}

// pg_rewind and pg_basebackup stop at a file that the primary cannot read, such as one that root has left there: after
// they have begun to write.
void check_files(const RejoinJournal &journal) {
    Session source = connect_to(with_limits(journal));
    source.value("SELECT count(pg_catalog.pg_read_binary_file(f, 0, 1, true)) FROM pg_catalog.pg_ls_dir('.', true, false) f"
                 " WHERE NOT (pg_catalog.pg_stat_file(f, true)).isdir AND f NOT LIKE '.s.PGSQL.%'"); // its socket
}

} // namespace pg_ha::rejoin
