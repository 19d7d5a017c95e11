// SPDX-License-Identifier: PostgreSQL
#include "verify_report.hpp"

#include "cli/host/programs.hpp"
#include "cli/output/json.hpp"
#include "cli/output/table.hpp"
#include "page_comparison.hpp"

#include <algorithm>
#include <iostream>
#include <set>

namespace pg_ha::cli {

namespace {

const char *result_of(const ComparedMember &member) {
    if (!member.wrong.empty())
        return "differs";
    if (!member.undecided.empty())
        return "undecided";
    return member.problem.empty() ? "equal" : "not_compared";
}

// Returns how to repair a member that has wrong pages, or nothing if a re-clone might lose an intact page.
std::optional<std::string> reclone_advice(const std::list<ComparedMember> &members, const ComparedMember &member) {
    std::string advice =
        "Re-clone " + member.address.name + " with \"pg_hactl reinit\" on its host. Until then it is not elected.";
    const auto source = std::ranges::find_if(members, &ComparedMember::is_intact);
    if (source == members.end() || !member.problem.empty())
        return std::nullopt;
    if (source == members.begin())
        return advice;
    return "Run \"pg_hactl switchover --to " + source->address.name + "\" first. " + advice;
}

// The database is in the environment, because psql takes a name with "=" for a connection string.
void print_psql(const VerifyReport &report, const Address &member, const std::string &database,
                const std::string &arguments) {
    std::cout << "    PGDATABASE=" << shell_argument(database) << " psql -X -p " << member.port;
    if (report.remote_user)
        std::cout << " -h " << shell_argument(member.host) << " -U " << shell_argument(*report.remote_user);
    std::cout << " " << arguments << (report.remote_user ? "" : "  # on " + member.name) << "\n";
}

void print_row_comparison(const VerifyReport &report, const RelationId &id) {
    const Address &primary = report.members.front().address;
    const std::optional<NamedRelation> relation = report.names.find(id);
    if (!relation) {
        std::cout << "  For the name of " << report.names.name_of(id) << ", repeat this with -d as a superuser.\n";
        return;
    }
    if (relation->is_index) {
        std::cout << "  Rebuild " << relation->text << ", once its table is intact:\n";
        print_psql(report, primary, relation->database, "-c " + shell_word("REINDEX INDEX " + relation->sql_name));
        return;
    }
    const auto file_of = [&id](const Address &member) {
        return shell_argument("rows." + std::to_string(id.database) + "." + std::to_string(id.file) + "." +
                              member.name);
    };
    const std::string copy = "COPY (SELECT ctid, * FROM ONLY " + relation->sql_name + " ORDER BY 1) TO STDOUT";
    std::cout << "  Compare the rows of " << relation->text
              << (report.remote_user ? "" : ", as the server's user, and collect the files for diff") << ":\n";
    // The primary comes last, because a read there can log an image of its page, which replaces the standbys' pages.
    std::for_each(report.members.rbegin(), report.members.rend(), [&](const ComparedMember &member) {
        print_psql(report, member.address, relation->database,
                   "-c " + shell_word(copy) + " -o " + file_of(member.address));
    });
    for (auto standby = std::next(report.members.begin()); standby != report.members.end(); ++standby)
        std::cout << "    diff " << file_of(primary) << " " << file_of(standby->address) << "\n";
}

// Prints the differences that no re-clone is known to repair.
void print_open_differences(const VerifyReport &report) {
    std::map<std::pair<RelationId, std::uint64_t>, std::string> holders;
    std::set<RelationId> relations;
    for (const ComparedMember &member : report.members) {
        for (const auto &[id, page] : member.undecided) {
            std::string &names = holders[{id, page.block}];
            names += (names.empty() ? "" : ", ") + member.address.name;
            relations.insert(id);
        }
        if (!reclone_advice(report.members, member))
            for (const auto &[id, page] : member.wrong)
                relations.insert(id);
    }
    for (const auto &[page, names] : holders)
        std::cout << "cannot tell whether block " << page.second << " of " << report.names.name_of(page.first)
                  << " is right on " << names << "\n";
    if (!relations.empty())
        std::cout << "HINT:  Do not re-clone a member yet: each may have the only intact copy of a page. Stop the "
                     "writes to these relations, which can overwrite that copy.\n";
    for (const RelationId &id : relations)
        print_row_comparison(report, id);
}

} // namespace

std::string wrong_page_text(const RelationNames &names, const RelationId &id, const WrongPage &page) {
    return "block " + std::to_string(page.block) + " of " + names.name_of(id) + " " + describe_wrong_page(page.digest);
}

void print_verify_json(const VerifyReport &report) {
    const auto list_of = [&report](const std::map<RelationId, WrongPage> &pages) {
        Json list = Json::array();
        for (const auto &[id, page] : pages)
            list.push_back({{"relation", report.names.name_of(id)}, {"block", page.block}});
        return list;
    };
    Json all = Json::array();
    for (const ComparedMember &member : report.members)
        all.push_back({{"name", member.address.name},
                       {"is_primary", &member == &report.members.front()},
                       {"result", result_of(member)},
                       {"problem", text_or_null(member.problem)},
                       {"relations", list_of(member.wrong)},
                       {"undecided", list_of(member.undecided)}});
    std::cout << json_line({{"bytes", report.bytes}, {"members", all}});
}

void print_verify_text(const VerifyReport &report) {
    const ComparedMember &primary = report.members.front();
    for (const ComparedMember &member : report.members) {
        const std::string &name = member.address.name;
        for (const auto &[id, page] : member.wrong)
            std::cout << name << " differs: " << wrong_page_text(report.names, id, page) << "\n";
        if (const auto advice = reclone_advice(report.members, member); advice && !member.wrong.empty())
            std::cout << "HINT:  " << *advice << "\n";
        if (&member == &primary)
            continue;
        if (!member.problem.empty())
            std::cout << name << " was not compared: " << member.problem << "\n";
        else if (member.is_intact() && primary.is_intact())
            std::cout << name << " has the same data as " << primary.address.name << " (" << format_bytes(report.bytes)
                      << ")\n";
    }
    print_open_differences(report);
}

} // namespace pg_ha::cli
