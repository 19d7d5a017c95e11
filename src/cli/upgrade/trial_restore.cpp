// SPDX-License-Identifier: PostgreSQL
#include "trial_restore.hpp"

#include "losses.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "os/strings.hpp"

#include <algorithm>
#include <iterator>
#include <sstream>

namespace pg_ha::cli {

namespace {

// Each costs a run of pg_restore, and so many have a common cause.
constexpr int failed_objects_max = 100;

constexpr const char *unrestorable_hint =
    "Install the latest minor release of the new version. If it is installed, change or drop that object.";

// pg_dump locks all tables at once. This limit adds them to the lock table that the clients have now.
constexpr const char *lock_limit_for_dump = R"(
    SELECT current_setting('max_locks_per_transaction')::int + count(*) / current_setting('max_connections')::int + 1
    FROM pg_class WHERE relkind IN ('r', 'p'))";

// An entry in the table of contents of a dump.
struct DumpEntry {
    std::string id, address, name;
    std::vector<std::string> needed_ids{};

    // pg_restore takes privileges after the objects, and event triggers last.
    [[nodiscard]] int pass() const {
        if (name.starts_with("ACL ") || name.starts_with("DEFAULT ACL "))
            return 1;
        return name.starts_with("EVENT TRIGGER ") || name.starts_with("COMMENT - EVENT TRIGGER ") ? 2 : 0;
    }
};

// A line is "ID; CATALOG OID TYPE SCHEMA NAME OWNER", and a comment after it lists the IDs that it depends on.
std::vector<DumpEntry> parse_dump_entries(const std::string &listing) {
    std::vector<DumpEntry> entries;
    for (const std::string &line : os::lines_of(listing)) {
        if (line.starts_with(";\t") && !entries.empty()) {
            std::istringstream ids(line.substr(line.find(':') + 1));
            entries.back().needed_ids.assign(std::istream_iterator<std::string>(ids), {});
        } else if (line.find_first_of("123456789") == 0) {
            const std::size_t address = line.find(' ') + 1;
            const std::size_t name = line.find(' ', line.find(' ', address) + 1) + 1;
            entries.push_back({line.substr(0, line.find(';')), line.substr(address, name - address - 1),
                               line.substr(name, line.rfind(' ') - name)});
        }
    }
    std::ranges::stable_sort(entries, {}, &DumpEntry::pass);
    return entries;
}

// Removes the entries up to the failed one, and returns that with its error. In every language, pg_restore prints the
// entry's three numbers in the line before the error.
std::optional<std::pair<DumpEntry, std::string>> take_failed_entry(std::vector<DumpEntry> &entries,
                                                                   const std::string &output) {
    const std::vector<std::string> lines = os::lines_of(output);
    for (std::size_t index = 0; index + 1 < lines.size(); index++) {
        const std::size_t digit = lines[index].find_first_of("123456789");
        if (lines[index].find("; ", digit) == std::string::npos)
            continue;
        const std::string numbers = lines[index].substr(digit);
        const auto failed = std::ranges::find_if(
            entries, [&](const DumpEntry &entry) { return numbers.starts_with(entry.id + "; " + entry.address); });
        if (failed == entries.end())
            continue;
        std::pair result = {*failed, lines[index + 1]};
        for (std::size_t next = index + 2; next < lines.size(); next++)
            if (lines[next].starts_with("DETAIL:"))
                result.second += "\n" + lines[next];
        entries.erase(entries.begin(), failed + 1);
        return result;
    }
    return std::nullopt;
}

struct TrialRestore {
    const LocalServer &old;
    const NewCluster &trial;
    const std::set<std::string> &missing_libraries;
    Refusals &obstacles;
    std::string file = trial.directory() + "/schema";

    void dump(const char *program, const std::string &database, std::vector<std::string> options) const;
    void restore_roles() const;
    [[nodiscard]] os::Ran run_pg_restore(const std::string &database, std::vector<std::string> options) const;
    [[nodiscard]] ObjectAddresses functions_without_library(const std::string &database) const;
    [[nodiscard]] ObjectAddresses restore_database(const std::string &database) const;
    [[nodiscard]] ObjectAddresses restore_rest(const std::string &database, os::Ran ran) const;
};

void TrialRestore::dump(const char *program, const std::string &database, std::vector<std::string> options) const {
    Conninfo source = upgrade_conninfo(old, database);
    source.set("user", trial.conninfo(database).get("user"));
    options.insert(options.end(), {"--binary-upgrade", "--quote-all-identifiers", "--no-tablespaces", "--no-sync",
                                   "--lock-wait-timeout=60000", "-w", "-d", source.text(), "-f", file});
    const os::Ran ran = os::run(trial.installation().command(Child::client, program, options), os::Echo::off);
    if (ran.status == 0)
        return;
    std::string hint = "Remove that cause, and try again. A statement timeout means that a table stayed locked, and "
                       "hot_standby_feedback prevents a conflict with recovery.";
    // pg_dump prints no SQLSTATE, but the server's hint has the setting's name in every language.
    if (ran.output.find("max_locks_per_transaction") != std::string::npos)
        hint = "The dump needs a lock for each table: run \"pg_hactl config set max_locks_per_transaction=" +
               upgrade_session(old, database).value(lock_limit_for_dump) + R"(" and "pg_hactl restart --rolling".)";
    throw Failure("could not dump the schema of database \"" + database + "\":\n" + cause_in(ran.output), hint);
}

// psql puts the file and the line before each error. The statement is shown up to its first string, which may be a
// password.
void TrialRestore::restore_roles() const {
    dump("pg_dumpall", "postgres", {"--globals-only"});
    const std::string output =
        run_or_fail(trial.installation().command(Child::private_server, "psql",
                                                 {"-Xq", "-o/dev/null", "-cSET client_min_messages = error", "-f", file,
                                                  trial.conninfo("postgres").text()}),
                    "the new version cannot restore the roles", unrestorable_hint);
    const std::vector<std::string> script = os::lines_of(os::read_whole_file(file));
    const std::string marker = "/schema:";
    for (const std::string &line : os::lines_of(output))
        if (line.starts_with("psql:")) {
            const std::string place = line.substr(line.find(marker) + marker.size());
            const std::string &statement = script.at(number(place.substr(0, place.find(':'))) - 1);
            obstacles.add("the new version cannot restore the roles: " + statement.substr(0, statement.find('\'')) +
                              "...\n" + place.substr(place.find(' ') + 1),
                          unrestorable_hint);
        }
}

os::Ran TrialRestore::run_pg_restore(const std::string &database, std::vector<std::string> options) const {
    options.insert(options.end(),
                   {"--exit-on-error", "--verbose", "--no-tablespaces", "-d", trial.conninfo(database).text(), file});
    return os::run(trial.installation().command(Child::private_server, "pg_restore", options), os::Echo::off);
}

ObjectAddresses TrialRestore::functions_without_library(const std::string &database) const {
    const Answer functions =
        upgrade_session(old, database)
            .ask("SELECT concat(tableoid, ' ', oid) AS address, probin FROM pg_proc WHERE probin IS NOT NULL");
    ObjectAddresses addresses;
    for (std::size_t row = 0; row < functions.rows(); row++)
        if (missing_libraries.contains(functions.text(row, "probin")))
            addresses.insert(functions.text(row, "address"));
    return addresses;
}

ObjectAddresses TrialRestore::restore_database(const std::string &database) const {
    std::vector<std::string> options = {"--create"};
    if (database == "postgres" || database == "template1")
        options.emplace_back("--clean");
    const os::Ran ran = run_pg_restore(database == "template1" ? "postgres" : "template1", options);
    return ran.status == 0 ? ObjectAddresses() : restore_rest(database, ran);
}

// Each error needs a new session, because the next object would get the OIDs that were reserved for the failed one.
ObjectAddresses TrialRestore::restore_rest(const std::string &database, os::Ran ran) const {
    const std::string what = "the new version cannot restore the schema of database \"" + database + "\"";
    std::vector<DumpEntry> entries = parse_dump_entries(run_or_fail(
        trial.installation().command(Child::private_server, "pg_restore", {"--list", "--verbose", "--create", file}),
        what));
    const ObjectAddresses reported = functions_without_library(database);
    ObjectAddresses omitted;
    std::set<std::string> omitted_ids;
    const auto omit = [&](const DumpEntry &entry) {
        omitted.insert(entry.address);
        omitted_ids.insert(entry.id);
    };
    for (int count = 0; ran.status != 0; count++) {
        const auto failed = take_failed_entry(entries, ran.output);
        if (!failed)
            throw Failure(what + ":\n" + cause_in(ran.output), unrestorable_hint);
        if (count == failed_objects_max)
            throw Failure(what + ": further objects fail", "Fix the listed objects first.");
        if (!reported.contains(failed->first.address))
            obstacles.add(what + ": " + failed->first.name + "\n" + failed->second, unrestorable_hint);
        omit(failed->first);
        std::string list;
        for (const DumpEntry &entry : entries)
            if (reported.contains(entry.address) ||
                std::ranges::any_of(entry.needed_ids, [&](const std::string &id) { return omitted_ids.contains(id); }))
                omit(entry);
            else
                list += entry.id + "\n";
        os::write_file(file + ".list", list);
        ran = run_pg_restore(database, {"--use-list=" + file + ".list"});
    }
    return omitted;
}

} // namespace

RestoredSchema restore_trial_schema(const LocalServer &old, const NewCluster &trial,
                                    const std::set<std::string> &missing_libraries, Refusals &obstacles,
                                    TrialTimes &times) {
    const TrialRestore restore = {old, trial, missing_libraries, obstacles};
    const std::size_t earlier = obstacles.all().size();
    RestoredSchema restored;
    times.roles = seconds_of([&] { restore.restore_roles(); });
    for (const std::string &database : database_names(old))
        obstacles.check([&] {
            times.dumps.push_back(seconds_of([&] {
                restore.dump("pg_dump", database, {"--schema-only", "--format=custom"});
            }));
            times.restores.push_back(
                seconds_of([&] { restored.databases.emplace(database, restore.restore_database(database)); }));
        });
    Session target(trial.conninfo("postgres"));
    try {
        import_role_defaults(target, export_role_defaults(old));
    } catch (const Failure &failure) {
        obstacles.add("the new version rejects a setting of ALTER ROLE ALL: " + server_message(target, failure),
                      "Remove it with ALTER ROLE ALL RESET.");
    }
    restored.is_complete = obstacles.all().size() == earlier && missing_libraries.empty();
    return restored;
}

} // namespace pg_ha::cli
