// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl verify: compares each standby's data with the primary's, and gives a member with a wrong page the defect
// data_damaged. It must never mark a member without evidence, nor report one as equal unless all pages were compared.
#include "cli/cluster/connection_option.hpp"
#include "cli/output/progress_line.hpp"
#include "cli/output/table.hpp"
#include "client/damage_mark.hpp"
#include "data_comparison.hpp"
#include "os/process.hpp"
#include "verify_report.hpp"

#include <algorithm>
#include <iostream>
#include <list>
#include <set>
#include <thread>

namespace pg_ha::cli {

namespace {

constexpr std::uint32_t blocks_per_request = 1024;
// Each file can cost a disk a seek, and a request should take well under a second.
constexpr std::size_t files_per_request = 64;

struct VerifyOptions {
    Conninfo conninfo;
    std::vector<std::string> members;
    unsigned rate_mb = 100;
    bool json = false;
};

// Each wait for its WAL replay would take the whole delay, so it is compared only on request.
void require_no_delay(Connection &standby) {
    const std::string delay = standby.session.value("SHOW recovery_min_apply_delay");
    if (delay != "0")
        throw Failure("it delays its WAL replay by " + delay + "; to wait for that, use --member " + standby.name);
}

// The primary comes first.
std::list<ComparedMember> connect_members(Cluster &cluster, const std::vector<std::string> &wanted) {
    std::list<ComparedMember> members(1);
    Connection &primary = members.front().connection.emplace(cluster.primary());
    const Answer rows = primary.session.ask("SELECT * FROM " + primary.schema + "ha_members WHERE kind = 'data'");
    for (std::size_t row = 0; row < rows.rows(); row++) {
        const Address address = address_of(rows, row);
        if (address.name == primary.name)
            members.front().address = address;
        else if (wanted.empty() || std::ranges::count(wanted, address.name) > 0)
            members.emplace_back().address = address;
    }
    for (const std::string &name : wanted)
        if (std::none_of(std::next(members.begin()), members.end(),
                         [&name](const ComparedMember &member) { return member.address.name == name; }))
            throw Failure("no standby is called \"" + name + "\"", "\"pg_hactl status\" lists the members.",
                          exit_misused);
    if (members.size() == 1)
        throw Failure("the cluster has no standby to compare with the primary");
    for (auto standby = std::next(members.begin()); standby != members.end(); ++standby) {
        try {
            Connection &connection =
                standby->connection.emplace(cluster.connect(standby->address, Session::Kind::brief));
            if (wanted.empty())
                require_no_delay(connection);
        } catch (const Failure &failure) {
            leave_out(*standby, failure.what());
        }
    }
    return members;
}

// Returns the bytes that were read on each member.
std::uint64_t compare_members(Cluster &cluster, std::list<ComparedMember> &members, const VerifyOptions &options) {
    std::vector<ComparedMember *> standbys;
    for (auto standby = std::next(members.begin()); standby != members.end(); ++standby)
        standbys.push_back(&*standby);
    std::optional<ProgressLine> progress;
    DataComparison comparison(cluster, members.front(), standbys, [&progress](const std::string &awaited) {
        if (progress)
            progress->end();
        std::cerr << "waiting for " + awaited + "\n";
    });
    const std::uint64_t block_bytes = number(members.front().connection->session.value("SHOW block_size"));
    const std::map<RelationId, std::uint64_t> relations = comparison.list_relations();
    std::uint64_t total = 0;
    for (const auto &[id, blocks] : relations)
        total += blocks;

    progress.emplace("comparing " + format_bytes(total * block_bytes));
    std::uint64_t done = 0;
    std::vector<DataComparison::Range> request;
    std::uint64_t requested = 0;
    const auto send_request = [&] {
        os::leave_if_stopped();
        const auto began = std::chrono::steady_clock::now();
        comparison.compare(request);
        done += requested;
        progress->show(100 * done / std::max<std::uint64_t>(total, 1));
        if (options.rate_mb != 0)
            std::this_thread::sleep_until(began + std::chrono::microseconds(requested * block_bytes * 1000000 /
                                                                            (std::uint64_t{options.rate_mb} << 20)));
        request.clear();
        requested = 0;
    };
    for (const auto &[id, blocks] : relations)
        for (std::uint64_t first = 0; first < blocks; first += blocks_per_request) {
            const auto count = static_cast<std::uint32_t>(std::min<std::uint64_t>(blocks_per_request, blocks - first));
            if (requested + count > blocks_per_request || request.size() == files_per_request)
                send_request();
            if (!comparison.needs(id)) {
                total -= blocks - first;
                break;
            }
            request.push_back({id, first, count});
            requested += count;
        }
    if (!request.empty())
        send_request();
    return done * block_bytes;
}

// The replication role may be unable to log in to other databases, and a damaged member to read its catalogs.
RelationNames name_wrong_relations(Cluster &cluster, const std::list<ComparedMember> &members) {
    std::map<RelationId, RelationChanges> relations;
    for (const ComparedMember &member : members)
        for (const auto *pages : {&member.wrong, &member.undecided})
            for (const auto &[id, page] : *pages)
                relations[id];
    RelationNames names;
    for (const bool is_named_server : {true, false}) {
        try {
            if (!relations.empty())
                names.look_up(relations, is_named_server ? cluster.connect().session.conninfo()
                                                         : members.front().connection->session.conninfo());
            break;
        } catch (const Failure &) { // the numbers are shown instead
        }
    }
    return names;
}

void mark_as_damaged(Cluster &cluster, const ComparedMember &member, const RelationNames &names) {
    try {
        Connection connection = cluster.connect(member.address);
        const auto &[id, page] = *member.wrong.begin();
        cluster.call(connection, "report_damage", {wrong_page_text(names, id, page)});
    } catch (const Failure &failure) {
        std::cerr << "WARNING:  could not mark " << member.address.name << " as damaged: " << failure.what()
                  << "\nHINT:  It can still be elected. Run \"pg_hactl fence " << member.address.name << "\".\n";
    }
}

bool may_be_marked(Connection &member) {
    try {
        return is_marked_as_damaged(member.session);
    } catch (const Failure &) {
        return true;
    }
}

// Each member is asked, because the primary learns of a new mark only with a later heartbeat.
std::set<std::string> names_of_marked(std::list<ComparedMember> &members) {
    std::set<std::string> names;
    for (ComparedMember &member : members)
        try {
            if (member.connection && is_marked_as_damaged(member.connection->session))
                names.insert(member.address.name);
        } catch (const Failure &) { // it keeps any mark
        }
    return names;
}

// A member that equals the primary would serve its clients no worse. A primary that differs is no measure.
// Only the marks from before the comparison count, because a page can go bad after it was compared.
void clear_marks_of_equal(Cluster &cluster, std::list<ComparedMember> &members, const std::set<std::string> &marked) {
    if (!members.front().is_intact())
        return;
    Connection &primary = *members.front().connection;
    const std::uint64_t compared = std::ranges::count(members, "", &ComparedMember::problem);
    const std::string all = "SELECT count(*) FROM " + primary.schema + "ha_members WHERE kind = 'data'";
    const bool has_compared_all = compared >= number(primary.session.value(all));
    if ((!has_compared_all || !marked.contains(primary.name)) && may_be_marked(primary)) {
        std::cerr << "NOTICE:  no mark is cleared, because " << primary.name
                  << (has_compared_all ? " may have been marked as damaged during the comparison\n"
                                       : " may lack pages of a standby that was not compared\n");
        return;
    }
    for (ComparedMember &member : members) {
        const std::string &name = member.address.name;
        if (!marked.contains(name) || !member.is_intact() || (name == primary.name && !has_compared_all))
            continue;
        try {
            Connection connection = cluster.connect(member.address);
            if (cluster.call(connection, "clear_damage").is_true(0, "result"))
                std::cerr << "NOTICE:  " << name << " is no longer marked as damaged\n";
        } catch (const Failure &failure) {
            std::cerr << "WARNING:  " << name << " may still be marked as damaged: " << failure.what()
                      << "\nHINT:  Call ha_clear_damage() there.\n";
        }
    }
}

int run_verify_members(const VerifyOptions &options) {
    Cluster cluster(options.conninfo);
    std::list<ComparedMember> members = connect_members(cluster, options.members);
    const std::set<std::string> marked = names_of_marked(members);
    const std::uint64_t bytes = compare_members(cluster, members, options);
    if (std::none_of(std::next(members.begin()), members.end(),
                     [](const ComparedMember &standby) { return standby.problem.empty(); }))
        members.front().problem = "no standby was compared";
    const RelationNames names = name_wrong_relations(cluster, members);
    for (const ComparedMember &member : members)
        if (!member.wrong.empty())
            mark_as_damaged(cluster, member, names);
    clear_marks_of_equal(cluster, members, marked);
    VerifyReport report{members, names, bytes, std::nullopt};
    if (!cluster.is_local())
        report.remote_user = members.front().connection->session.value("SELECT session_user");
    (options.json ? print_verify_json : print_verify_text)(report);
    if (std::ranges::any_of(members, &ComparedMember::has_difference))
        return exit_failed;
    return std::ranges::all_of(members, &std::string::empty, &ComparedMember::problem) ? exit_done : exit_unreachable;
}

} // namespace

Action verify_command(CommandLine &line) {
    VerifyOptions options;
    std::string conninfo;
    line.option("dbname,d", "CONNINFO", conninfo, any_members_help);
    line.option("member", "NAME", options.members, "compare only this standby; may be given more than once");
    line.option("rate", "MB", options.rate_mb,
                "megabytes to read per second on each member; 0 is no limit (default: 100)");
    line.flag("json", options.json, "print the result as JSON");
    line.parse({
        .description = "pg_hactl verify compares every table and index of each standby with the primary's, while the\n"
                       "cluster serves clients. A damaged member is then not elected. The command skips unlogged\n"
                       "tables, free space maps, visibility maps and pg_xact. Run it on any member as root or as the\n"
                       "server's user, or with -d as a superuser.",
        .usage = {"[-d CONNINFO] [--member NAME]... [--rate MB] [--json]"},
        .exit_status = "0 all members are equal, 1 a member differs or the command failed, 2 there is\n"
                       "no primary, 3 a member was not compared, 4 invalid command line.",
    });
    return with_members(run_verify_members, std::move(options), conninfo);
}

} // namespace pg_ha::cli
