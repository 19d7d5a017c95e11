// SPDX-License-Identifier: PostgreSQL
#include "first_data.hpp"

#include "client/failure.hpp"
#include "libraries.hpp"
#include "os/files.hpp"
#include "os/user_text.hpp"
#include "programs.hpp"
#include "server_control.hpp"

#include <boost/program_options/parsers.hpp>

#include <cstdlib>
#include <filesystem>
#include <regex>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr std::size_t variable_bytes_max = 65536;

// $1 has the scripts. They share one shell, and those of other images use the array and the functions. A sourced
// script can end that shell with status 0, so only the file $2 proves that all have run. A server that a script
// restarts inherits its output, which therefore must not be the pipe whose end pg_hactl waits for.
constexpr const char *script_runner = R"(
set -eo pipefail
exec >&2
readonly pg_ha_scripts=$1 pg_ha_proof=$2
unset POSTGRES_{USER,DB,PASSWORD}_FILE
docker_process_sql() {
    env ${POSTGRES_DB:+"PGDATABASE=$POSTGRES_DB"} psql -X -v ON_ERROR_STOP=1 -U "$POSTGRES_USER" "$@"
}
psql=(docker_process_sql)
file_env() {
    local -n pg_ha_value=$1 pg_ha_path=$1_FILE
    if [ -n "${pg_ha_path:-}" ]; then
        [ -z "${pg_ha_value:-}" ] || { echo "both $1 and $1_FILE are set; remove one" >&2; exit 1; }
        pg_ha_value=$(cat <"$pg_ha_path")
    fi
    export "$1=${pg_ha_value:-${2:-}}"
    unset "$1_FILE"
}
docker_process_init_files() {
    local file pg_ha_files=("$@")
    set --
    for file in "${pg_ha_files[@]}"; do
        echo "initializing with $file"
        case $file in
            *.sh) if [ -x "$file" ]; then "$file"; else source "$file"; fi ;;
            *.sql) docker_process_sql -f "$file" ;;
            *.sql.gz) gzip -dc <"$file" | docker_process_sql ;;
            *.sql.xz) xz -dc <"$file" | docker_process_sql ;;
            *.sql.zst) zstd -dc <"$file" | docker_process_sql ;;
            *) echo "  ignored, because of its suffix" ;;
        esac
    done
}
pg_ha_listing=$(ls "$pg_ha_scripts/")
[ -z "$pg_ha_listing" ] || docker_process_init_files "$pg_ha_scripts"/*
: >"$pg_ha_proof"
)";

// The variable, or the lines of the file that NAME_FILE names, joined by spaces.
std::string variable_or_file(const std::string &name, const std::string &otherwise) {
    const std::string file = environment((name + "_FILE").c_str());
    const std::string text = file.empty() ? environment(name.c_str()) : os::read_limited(file, variable_bytes_max);
    std::string value;
    for (const std::string &line : os::text_lines(text, variable_bytes_max))
        value += (value.empty() || line.empty() ? "" : " ") + line;
    return value.empty() ? otherwise : value;
}

// For SQL, pg_hba.conf and pg_ident.conf.
std::string double_quoted(const std::string &name) {
    return '"' + std::regex_replace(name, std::regex("\""), "\"\"") + '"';
}

// initdb links to a WAL directory only after it has found it empty, so all its files are of that attempt.
void remove_attempt(const std::string &data) {
    if (const std::string wal = os::link_target(data + "/pg_wal"); !wal.empty() && os::exists(wal))
        for (const std::string &name : os::entries(wal))
            os::remove_tree(wal + "/" += name);
    os::remove_tree(data);
}

// No health check looks there. Not every volume can hold a socket, so it is below the usual directory.
std::string make_socket_directory(const LocalServer &fresh, const Settings &settings) {
    const auto usual = path_entries(overlay(settings, settings_of(fresh))("unix_socket_directories").value_or(""));
    std::string directory = (!usual.empty() && usual[0].starts_with('/') ? usual[0] : fresh.directory) + "/pg_ha.setup";
    os::remove_tree(directory);
    os::make_directory(directory, 0700);
    return directory;
}

Session start_for_setup(const LocalServer &fresh, Settings settings, const std::string &socket_directory) {
    std::erase_if(settings, [](const auto &setting) { return setting.first.starts_with("pg_ha."); });
    if (const auto libraries = settings.find("shared_preload_libraries"); libraries != settings.end())
        for (const std::string &entry : path_entries(std::exchange(libraries->second, "")))
            if (library_name(entry) != "pg_ha")
                libraries->second = with_library(libraries->second, entry);
    settings["listen_addresses"] = "";
    settings["unix_socket_directories"] = double_quoted(socket_directory);
    std::string options;
    for (const auto &[name, value] : settings)
        options += " -c " + shell_word(name + "=" += value);
    const std::string log = fresh.directory + "/setup.log";
    const os::Command start = fresh.installation.command(
        Child::member_server, "pg_ctl", {"start", "-D", fresh.directory, "-t", "3600", "-l", log, "-o", options});
    if (os::run(start, os::Echo::off).status != 0)
        throw Failure("the new server does not start:\n" + os::last_lines(os::read_text(log)));
    os::remove_tree(log);
    return Session(fresh.conninfo());
}

// Returns the end of pg_hba.conf. A new member logs in as the superuser, whatever the method for clients is.
std::string rules_for_network(Session &session, const std::string &superuser) {
    const std::string usual = session.value("SHOW password_encryption");
    const std::string method = environment("POSTGRES_HOST_AUTH_METHOD");
    const bool admits_members = method.empty() || method == usual || method == "trust";
    return (admits_members ? "" : "host  postgres  " + superuser + "  all  " + usual + "\n") + "host  all  all  all  " +
           (method.empty() ? usual : method) + "\n";
}

// Returns the variables for the scripts.
os::Environment create_user_and_database(Session session, const LocalServer &fresh, const FirstData &wanted) {
    const std::string &password = wanted.password;
    const std::string own = session.value("SELECT current_user");
    const std::string user = variable_or_file("POSTGRES_USER", own);
    const std::string database = variable_or_file("POSTGRES_DB", user);
    std::string local = "local  all  " + double_quoted(own) + "  peer\n";
    if (user != own) {
        session.ask("CREATE ROLE " + double_quoted(user) + " SUPERUSER CREATEDB CREATEROLE LOGIN PASSWORD '" +
                    session.scrambled(password, user) + "'");
        local += "local  all  " + double_quoted(user) + "  peer  map=container\n";
        const std::string ident = fresh.directory + "/pg_ident.conf";
        os::write_file(ident, os::read_for_edit(ident) + "container  " + own + "  " + double_quoted(user) + "\n");
    }
    if (!wanted.stays_empty && session.value("SELECT count(*) FROM pg_database WHERE datname = $1", {database}) == "0")
        session.ask("CREATE DATABASE " + double_quoted(database) + " OWNER " + double_quoted(user));
    const std::string hba = fresh.directory + "/pg_hba.conf";
    os::write_file(hba, local + os::read_for_edit(hba) + rules_for_network(session, double_quoted(own)));
    return {{"POSTGRES_USER", user},
            {"POSTGRES_DB", database},
            {"POSTGRES_PASSWORD", password},
            {"PGUSER", user},
            {"PGHOST", read_lock_file(fresh.directory).socket_directory},
            {"PGPORT", read_lock_file(fresh.directory).port},
            {"PGDATA", fresh.directory},
            {"LC_ALL", std::nullopt},
            {"PATH", fresh.installation.directory + ":" + environment("PATH")}};
}

void run_scripts(const std::string &scripts, const std::string &proof, os::Environment variables) {
    variables.merge(environment_for(Child::private_server));
    for (const char *name : {"PGCLIENTENCODING", "PGDATABASE", "PGDATESTYLE", "PGOPTIONS", "PGTZ"})
        variables.erase(name);
    os::Command runner({"/bin/bash", "-c", script_runner, "bash", scripts, proof}, variables);
    runner.errors = STDERR_FILENO;
    if (os::run(runner, os::Echo::on, {}, os::Family::group).status != 0 || !os::exists(proof))
        throw Failure("a script in \"" + scripts + "\" has failed, or has ended the shell that sourced it");
    os::remove_tree(proof);
}

// The official image has its data directory there, and many scripts spell that path out.
std::vector<std::filesystem::file_time_type> times_of_stray_configuration(const std::filesystem::path &volume) {
    std::vector<std::filesystem::file_time_type> times;
    std::error_code missing;
    for (const char *name : {"postgresql.conf", "postgresql.auto.conf", "pg_hba.conf", "pg_ident.conf"})
        times.push_back(std::filesystem::last_write_time(volume / name, missing));
    return times;
}

void fill_directory(const LocalServer &fresh, const FirstData &wanted) {
    std::vector<std::string> options = boost::program_options::split_unix(variable_or_file("POSTGRES_INITDB_ARGS", ""));
    if (const std::string wal = environment("POSTGRES_INITDB_WALDIR"); !wal.empty())
        options.push_back("--waldir=" + wal);
    if (environment("POSTGRES_HOST_AUTH_METHOD") == "trust")
        options.emplace_back("--auth-host=trust"); // the lines for loopback come first
    const std::string password_file = fresh.directory + ".password";
    os::write_file(password_file, wanted.password + "\n");
    options.push_back("--pwfile=" + password_file);
    make_server(fresh, options);
    os::remove_tree(password_file);

    Settings trusting = wanted.settings;
    const std::string trust_file = trusting["hba_file"] = fresh.directory + "/setup_hba.conf";
    os::write_file(trust_file, "local all all trust\n");
    const std::string sockets = make_socket_directory(fresh, wanted.settings);
    const auto variables = create_user_and_database(start_for_setup(fresh, trusting, sockets), fresh, wanted);
    const std::filesystem::path volume = std::filesystem::path(fresh.directory).parent_path();
    const auto times = times_of_stray_configuration(volume);
    if (os::exists(wanted.scripts))
        run_scripts(wanted.scripts, fresh.directory + "/setup.done", variables);
    if (times_of_stray_configuration(volume) != times)
        throw Failure("a script has written a configuration file in \"" + volume.string() +
                      "\", which no server reads; it must write in $PGDATA");
    stop_in_directory(fresh.installation, fresh.directory, "fast");
    os::remove_tree(trust_file);

    // After the rename, correcting a variable or a script would no longer repair the configuration files.
    start_for_setup(fresh, wanted.settings, sockets);
    stop_in_directory(fresh.installation, fresh.directory, "fast");
    os::remove_tree(sockets);
    run_or_fail(fresh.installation.command(Child::private_server, "initdb", {"--sync-only", fresh.directory}),
                "could not flush the new data directory");
}

} // namespace

std::string environment(const char *name) {
    const char *value = std::getenv(name);
    return value != nullptr ? value : "";
}

void make_first_data(const LocalServer &server, const FirstData &wanted) {
    const LocalServer fresh{server.directory + ".new", server.directory + ".new/postgresql.conf", ""};
    try {
        remove_attempt(fresh.directory);
        fill_directory(fresh, wanted);
    } catch (const std::exception &error) {
        stop_in_directory(fresh.installation, fresh.directory, "immediate");
        throw std::runtime_error(std::string("could not initialize the database: ") + error.what() +
                                 "\nHINT:  No cluster was created. Check the POSTGRES_ variables, the arguments and "
                                 "the scripts. The next start begins again with an empty database.");
    }
    os::move(fresh.directory, server.directory);
}

} // namespace pg_ha::cli
