// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl verify: compares each standby's data with the primary's, and gives a member that differs the defect
// data_damaged. It must never report a member as equal unless all of its pages were compared.
#include "cli/cluster/connection_option.hpp"
#include "cli/output/json.hpp"
#include "cli/output/progress_line.hpp"
#include "cli/output/table.hpp"
#include "data_comparison.hpp"
#include "os/process.hpp"
#include "relation_names.hpp"

#include <algorithm>
#include <iostream>
#include <list>
#include <thread>

namespace pg_ha::cli {

namespace {

constexpr std::uint32_t blocks_per_request = 1024;

struct VerifyOptions {
    Conninfo conninfo;
    std::vector<std::string> members;
    unsigned rate_mb = 100;
    bool json = false;
};

void require_verify_functions(Connection &member) {
    if (member.session.value("SELECT pg_catalog.to_regproc($1) IS NULL", {member.schema + "ha_page_digests"}) == "t")
        throw Failure("the extension pg_ha is older than 1.3",
                      "Install this release on all members and restart them. Then run ALTER EXTENSION pg_ha UPDATE on "
                      "the primary, in the database postgres.");
}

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
    require_verify_functions(primary);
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
    for (const auto &[id, blocks] : relations)
        for (std::uint64_t first = 0; first < blocks; first += blocks_per_request) {
            if (!comparison.needs(id)) {
                total -= blocks - first;
                break;
            }
            os::leave_if_stopped();
            const auto count = static_cast<std::uint32_t>(std::min<std::uint64_t>(blocks_per_request, blocks - first));
            const auto began = std::chrono::steady_clock::now();
            comparison.compare(id, first, count);
            done += count;
            progress->show(100 * done / std::max<std::uint64_t>(total, 1));
            if (options.rate_mb != 0)
                std::this_thread::sleep_until(
                    began +
                    std::chrono::microseconds(count * block_bytes * 1000000 / (std::uint64_t{options.rate_mb} << 20)));
        }
    return done * block_bytes;
}

// The replication role may be unable to log in to other databases, and a damaged member to read its catalogs.
RelationNames name_wrong_relations(Cluster &cluster, const std::list<ComparedMember> &members) {
    std::map<RelationId, RelationChanges> relations;
    for (const ComparedMember &member : members)
        for (const auto &[id, page] : member.wrong)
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

std::string wrong_page_text(const RelationNames &names, const RelationId &id, const WrongPage &page) {
    return "block " + std::to_string(page.block) + " of " + names.name_of(id) + " " + describe_wrong_page(page.digest);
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

const char *result_of(const ComparedMember &member) {
    if (!member.wrong.empty())
        return "differs";
    return member.problem.empty() ? "equal" : "not_compared";
}

// A member that equals the primary would serve its clients no worse. A primary that differs is no measure.
void clear_marks_of_equal(Cluster &cluster, std::list<ComparedMember> &members) {
    if (!members.front().wrong.empty())
        return;
    Connection &primary = *members.front().connection;
    const auto marked = primary.session.try_ask("SELECT name FROM " + primary.schema +
                                                "ha_fitness WHERE 'data_damaged' = ANY (reasons)");
    for (std::size_t row = 0; marked && row < marked->rows(); row++)
        for (const ComparedMember &member : members) {
            const std::string &name = member.address.name;
            if (name != marked->text(row, "name") || !member.wrong.empty() || !member.problem.empty())
                continue;
            try {
                Connection connection = cluster.connect(member.address);
                cluster.call(connection, "clear_damage");
                std::cerr << "NOTICE:  " << name << " is no longer marked as damaged\n";
            } catch (const Failure &failure) {
                std::cerr << "WARNING:  " << name << " is still marked as damaged: " << failure.what()
                          << "\nHINT:  Call ha_clear_damage() there.\n";
            }
        }
}

void print_verify_json(const std::list<ComparedMember> &members, const RelationNames &names, std::uint64_t bytes) {
    Json all = Json::array();
    for (const ComparedMember &member : members) {
        Json relations = Json::array();
        for (const auto &[id, page] : member.wrong)
            relations.push_back({{"relation", names.name_of(id)}, {"block", page.block}});
        all.push_back({{"name", member.address.name},
                       {"is_primary", &member == &members.front()},
                       {"result", result_of(member)},
                       {"problem", text_or_null(member.problem)},
                       {"relations", relations}});
    }
    std::cout << json_line({{"bytes", bytes}, {"members", all}});
}

void print_verify_text(const std::list<ComparedMember> &members, const RelationNames &names, std::uint64_t bytes) {
    const ComparedMember &primary = members.front();
    for (const ComparedMember &member : members) {
        const std::string &name = member.address.name;
        for (const auto &[id, page] : member.wrong)
            std::cout << name << " differs: " << wrong_page_text(names, id, page) << "\n";
        if (!member.wrong.empty())
            std::cout << "HINT:  " << (&member == &primary ? "Run \"pg_hactl switchover\" first. " : "") << "Re-clone "
                      << name
                      << " with \"pg_hactl reinit\" on its host. Until then it is elected only as a last resort.\n";
        if (&member == &primary)
            continue;
        if (!member.problem.empty())
            std::cout << name << " was not compared: " << member.problem << "\n";
        else if (member.wrong.empty() && primary.wrong.empty())
            std::cout << name << " has the same data as " << primary.address.name << " (" << format_bytes(bytes)
                      << ")\n";
    }
}

int run_verify_members(const VerifyOptions &options) {
    Cluster cluster(options.conninfo);
    std::list<ComparedMember> members = connect_members(cluster, options.members);
    const std::uint64_t bytes = compare_members(cluster, members, options);
    if (std::none_of(std::next(members.begin()), members.end(),
                     [](const ComparedMember &standby) { return standby.problem.empty(); }))
        members.front().problem = "no standby was compared";
    const RelationNames names = name_wrong_relations(cluster, members);
    for (const ComparedMember &member : members)
        if (!member.wrong.empty())
            mark_as_damaged(cluster, member, names);
    clear_marks_of_equal(cluster, members);
    (options.json ? print_verify_json : print_verify_text)(members, names, bytes);
    if (std::ranges::any_of(members, [](const ComparedMember &member) { return !member.wrong.empty(); }))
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
        .description = "pg_hactl verify compares every table and index of each standby with the primary's, while\n"
                       "the cluster serves clients. A member that differs is then elected only as a last resort.\n"
                       "Run it on any member as root or as the server's user, or with -d as a superuser.",
        .usage = {"[-d CONNINFO] [--member NAME]... [--rate MB] [--json]"},
        .exit_status = "0 all members are equal, 1 a member differs or the command failed, 2 there is\n"
                       "no primary, 3 a member was not compared, 4 invalid command line.",
    });
    return with_members(run_verify_members, std::move(options), conninfo);
}

} // namespace pg_ha::cli
