// SPDX-License-Identifier: PostgreSQL
#include "container.hpp"

#include "cli/host/first_data.hpp"
#include "cli/host/libraries.hpp"
#include "cli/host/programs.hpp"
#include "cli/host/trial.hpp"
#include "client/wait.hpp"
#include "clone_target.hpp"
#include "container_arguments.hpp"
#include "container_restore.hpp"
#include "container_volume.hpp"
#include "core/address_text.hpp"
#include "cli/cluster/followers.hpp"
#include "create.hpp"
#include "follow.hpp"
#include "client/failure.hpp"
#include "cli/host/host_software.hpp"
#include "invitation.hpp"
#include "join.hpp"
#include "net/addresses.hpp"
#include "newcomer.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "os/user_text.hpp"
#include "member/running.hpp"
#include "server_options.hpp"
#include "server_settings.hpp"

#include <algorithm>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <system_error>
#include <utility>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

std::string port_of(const Endpoint &host) { return std::to_string(host.port); }
// Part of the greeting that hosts of different releases compare, so an IPv6 address must stay without brackets.
std::string name_of(const Endpoint &host) { return host.host + ":" + port_of(host); }

// The state directory is beside the data, and has to last as long.
void check_volume(const std::string &directory) {
    struct stat data, parent;
    if (::stat(directory.c_str(), &data) == 0 && ::stat((directory + "/..").c_str(), &parent) == 0 && data.st_dev != parent.st_dev)
        throw Failure("the data directory \"" + directory + "\" is a volume of its own",
                      "pg_ha keeps its state directory next to it, on the same volume. Set PGDATA to a directory in the volume, such as \"" +
                          directory + "/data\".",
                      exit_misused);
}

// A kubelet opens all files of a volume to the pod's group, and PostgreSQL, libpq and pg_ha refuse such files.
// The top comes last, so the next start continues an interrupted pass.
void make_private(const std::string &top) {
    namespace fs = std::filesystem;
    const auto restrict = [](const fs::path &path) {
        std::error_code error; // whoever needs a file of another user reports that
        fs::permissions(path, fs::perms::group_all | fs::perms::others_all, fs::perm_options::remove, error);
    };
    std::error_code error;
    if ((fs::status(top, error).permissions() & (fs::perms::group_write | fs::perms::others_all)) == fs::perms::none)
        return;
    for (fs::recursive_directory_iterator entry(top, fs::directory_options::skip_permission_denied, error), end; entry != end; entry.increment(error))
        if (!entry->is_symlink(error))
            restrict(entry->path());
    restrict(top);
}

void check_data_owner(const std::string &directory) {
    if (struct stat data; ::stat(directory.c_str(), &data) == 0 && ::geteuid() != 0 && data.st_uid != ::geteuid())
        throw Failure("\"" + directory + "\" belongs to user ID " + std::to_string(data.st_uid) + ", but the container runs as " + std::to_string(::geteuid()),
                      "Run the container as that user, or change the owner of the volume's files.", exit_misused);
}

// The data directory has its state directory, and the copies of a re-clone or restore, beside it as DIRECTORY.SUFFIX.
void set_own_modes(const std::string &directory) {
    std::error_code error;
    for (const auto &entry : std::filesystem::directory_iterator(parent_of(directory), error))
        if (const std::string path = entry.path(); path == directory || path.starts_with(directory + "."))
            make_private(path);
}

// Each of two containers would take the other's server, of which it sees no process, for one that has died.  PostgreSQL, which this
// process becomes, has a lock of its own.
void lock_volume(const Fd &lock, const std::string &directory) {
    if (lock.get() < 0)
        fail("open", directory + ".lock");
    const auto is_ours = [&] { return try_lock(lock.get(), LOCK_EX, directory + ".lock") && !member_runs(directory); };
    if (is_ours())
        return;
    std::cerr << "waiting: another container is using \"" << directory << "\"" << std::endl;
    (void)poll_until(no_timeout, is_ours);
}

// The server that has left it is gone, but in this container its number may be another process's: PostgreSQL would not start,
// and pg_ctl would stop that one.  Both know that this process is no server.  A full volume has no room for a second file.
void take_over_lock_file(const std::string &directory) {
    const std::string file = directory + "/postmaster.pid", text = os::read_text(file);
    if (!os::exists(file))
        return;
    const std::string ours = std::to_string(::getpid()) + text.substr(std::min(text.find('\n'), text.size()));
    if (!(std::ofstream(file, std::ios::in) << ours << std::flush))
        fail("write", file);
    std::filesystem::resize_file(file, ours.size());
}

// The lock file of a socket has that number too, and outlasts a restart of the container.  Its second line names its data directory.
void remove_socket_locks(const LocalServer &server, const Settings &settings) {
    for (const std::string &directory : path_entries(overlay(settings, settings_of(server))("unix_socket_directories").value_or(""))) {
        const std::string file = directory + "/.s.PGSQL." + settings.at("port") + ".lock", text = os::read_text(file);
        if (text.substr(text.find('\n') + 1).starts_with(server.directory + "\n"))
            ::unlink(file.c_str()); // PostgreSQL reports a file that stays
    }
}

// PostgreSQL shows a value in its own unit, so the written text is compared first.
Settings unwritten_settings(const LocalServer &server, Settings settings) {
    for (const auto &[name, value] : values_in(os::read_text(server.directory + "/postgresql.auto.conf")))
        if (const auto found = settings.find(name); found != settings.end() && found->second == value)
            settings.erase(found);
    return missing_settings(server, settings);
}

// PostgreSQL would not start with a mistake among them, nor read the file again in which they are mended.
// A member has to start also with a value that pg_ha ignores.
void check_settings(const LocalServer &server, const Settings &settings, bool member) {
    try {
        if (!member) {
            try_all_settings({server.directory, "", edit_settings("", settings)}, "");
        } else if (!unwritten_settings(server, settings).empty()) {
            try_postgres_settings({server.directory, server.config_file, edit_settings(os::read_text(server.directory + "/postgresql.auto.conf"), settings)});
            check_needed_files(overlay(settings, settings_of(server)), server.directory);
        }
    } catch (const Failure &failure) {
        throw Failure(failure.what(), failure.hint(), exit_misused);
    }
}

// With its secret, or with a setting that says where that is.
bool was_member(const LocalServer &server) {
    return os::exists(server.directory + "/PG_VERSION") && !has_clone_marker(server.directory) &&
           (os::exists(server.state_directory() + "/secret") || !server.setting("pg_ha.secret_file").value_or("").empty());
}

struct Around {
    const Endpoint *member = nullptr; // there is a cluster; the primary if it answers, for another may be ill
    bool primary = false;
    bool is_following = false;
    std::string missing;         // who has not said that it is new, and what it said; empty: all have
    bool wrong_password = false; // is what that host said
};

Conninfo superuser_of(const Endpoint &host, const std::string &password) {
    Conninfo conninfo; // of the same name as our user, as everywhere in the cluster
    conninfo.set_server(host.host, port_of(host));
    conninfo.set("password", password);
    if (libpq_knows("require_auth"))
        conninfo.set("require_auth", "!password"); // never in clear text, whoever answers there
    conninfo.set("connect_timeout", "5");
    return conninfo;
}

Around look_around(const ContainerOptions &options) {
    Around around;
    for (std::size_t number = 0; number < options.hosts.size() && !around.primary; number++) {
        const Endpoint &host = options.hosts[number];
        if (number == options.self)
            continue;
        os::leave_if_stopped();
        std::string answer = "its server belongs to no cluster";
        bool wrong_password = false;
        try {
            Session session(superuser_of(host, options.password));
            const bool is_follower = site_report(session).has_value();
            const bool member = is_follower || is_member(session);
            around.is_following = around.is_following || is_follower;
            around.primary = member && !is_follower && session.value("SELECT " + session.required_schema() + "ha_is_primary()") == "t";
            if (around.primary || (member && !around.member))
                around.member = &host;
        } catch (const Failure &failure) {
            answer = failure.what();
            wrong_password = failure.sqlstate() == sqlstate::invalid_password;
        }
        if (answer.find(newcomer_says(name_of(host), name_of(options.hosts.front()))) == std::string::npos) {
            around.missing = answer;
            around.wrong_password = wrong_password;
        }
    }
    return around;
}

void create(const ContainerOptions &options, const LocalServer &server) {
    CreateOptions create;
    create.settings = options.settings;
    create.networks = {"all"}; // what an address of a container says changes
    create.checks_address = false;
    create_cluster(create, server);
    stop_server({server, Purpose::step}, NoLock::no_cluster);
}

// A follower keeps its own configuration files.
void make_empty_server(const ContainerOptions &options, const LocalServer &server) {
    if (!server.exists())
        make_first_data(server, {options.password, "", options.settings, true});
}

void follow(const ContainerOptions &options, const LocalServer &server) {
    make_empty_server(options, server);
    FollowOptions following;
    following.settings = options.settings;
    following.networks = {"all"};
    following.checks_address = false;
    following.source = options.source;
    following.leaves_stopped = true;
    run_follow(server, following);
}

void join(const ContainerOptions &options, const LocalServer &server, const Around &around) {
    if (const std::string database = foreign_database_in_volume(options.directory); !database.empty())
        throw Failure("a cluster exists, but this host's volume has another database in \"" + database + "\"",
                      "To join without that data, empty the volume, or move the database to \"" + options.directory + ".unused\".");
    JoinOptions join;
    join.settings = options.settings;
    join.member = *around.member;
    if (around.is_following) {
        make_empty_server(options, server);
        join.networks = {"all"};
    }
    join.superuser_password = options.password;
    // Without these arguments, the cluster may be one of 1.6 that has no TLS.
    const ReadSetting asked = overlay(options.settings, [](const std::string &) { return std::nullopt; });
    const Conninfo login(asked("pg_ha.replication_conninfo").value_or(""));
    const std::string method = environment("POSTGRES_HOST_AUTH_METHOD");
    join.superuser_has_tls = (is_on(asked("ssl").value_or("off")) || demands_tls(login)) && (method.empty() || method == "scram-sha-256");
    join.wal_directory = environment("POSTGRES_INITDB_WALDIR");
    join.caller_starts = true;
    join.checks_address = false;
    run_join(server, join);
}

// An object store charges for each request, so a refusal holds for some seconds.
void consult_repository(const ContainerOptions &options, const LocalServer &server) {
    using Clock = std::chrono::steady_clock;
    static std::optional<Failure> refusal;
    static Clock::time_point expiry;
    if (refusal && Clock::now() < expiry)
        throw *refusal;
    try {
        restore_before_creation(options.backups, server);
    } catch (const Failure &failure) {
        refusal.emplace(std::string("no cluster yet: ") + failure.what(), failure.hint());
        expiry = Clock::now() + std::chrono::seconds(5);
        throw *refusal;
    }
}

// Why no cluster may be created as long as this volume stays as it is.
std::optional<Failure> objection_of_volume(const ContainerOptions &options, const LocalServer &server) {
    std::optional<Failure> earlier = earlier_data_in_volume(server.directory); // first, since the user may be moving it into place
    if (!holds_data(server))
        return earlier;
    if (options.self != 0)
        return Failure("this server holds data, which would be lost", "Name this host first in every PG_HA_HOSTS to keep its data, or empty its volume.");
    return std::nullopt;
}

// True: it is a member now.
bool try_to_become_member(const ContainerOptions &options, const LocalServer &server, std::unique_ptr<Newcomer> &newcomer,
                          std::unique_ptr<Newcomer> &over_http, const std::optional<Failure> &objection) {
    const Around around = look_around(options);
    if (around.member) {
        newcomer.reset();
        join(options, server, around);
        return true;
    }
    const std::string maker = address_text(options.hosts.front());
    if (objection)
        throw Failure(std::string("no cluster yet: this host is not new: ") + objection->what(), objection->hint());
    if (!around.missing.empty())
        throw Failure("no cluster yet: " + around.missing,
                      !around.wrong_password
                          ? "The cluster is created once every host in PG_HA_HOSTS reports that it is new. Use the same list on all hosts."
                          : "POSTGRES_PASSWORD must be the superuser's current password on that host.");
    if (options.self != 0)
        throw Failure("no cluster yet: \"" + maker + "\" will create it");
    if (!options.source.text().empty()) {
        newcomer.reset();
        follow(options, server);
        return true;
    }
    consult_repository(options, server);
    if (!server.exists() && os::exists(server.directory + "/PG_VERSION"))
        throw Failure("no cluster yet: the database in \"" + server.directory + "\" has no postgresql.conf",
                      "Its former host kept the configuration elsewhere. Put pg_hba.conf, pg_ident.conf and then postgresql.conf there.");
    newcomer.reset();
    if (!server.exists())
        make_first_data(server, {options.password, options.scripts, options.settings});
    over_http.reset(); // the server answers for itself
    create(options, server);
    return true;
}

// Null: that is not possible now.  This host can become a member all the same.
std::unique_ptr<Newcomer> answer_checks(const std::string &addresses, const std::string &port, const std::string &greeting) {
    static bool said = false;
    try {
        return std::make_unique<Newcomer>(addresses, port, greeting);
    } catch (const Failure &failure) {
        if (!std::exchange(said, true))
            std::cerr << "health checks get no answer yet: " << failure.what() << std::endl;
        return nullptr;
    }
}

void become_member(const ContainerOptions &options, const LocalServer &server) {
    const Endpoint &self = options.hosts[options.self];
    const auto asked = [&options](const char *name, const std::string &otherwise) {
        const auto found = options.settings.find(name);
        return found == options.settings.end() ? otherwise : found->second;
    };
    const std::string http_port = asked("pg_ha.http_port", "0"), http_address = asked("pg_ha.http_address", "");
    const std::string greeting = newcomer_says(name_of(self), name_of(options.hosts.front()));
    std::unique_ptr<Newcomer> newcomer, over_http; // the second also while this host joins
    std::string said, answered;
    for (;; os::wait_a_second()) {
        try {
            stop_server({server, Purpose::step}, NoLock::no_cluster); // an attempt that failed may have left it running
            if (!over_http && http_port != "0")
                over_http = answer_checks(http_address.empty() ? asked("pg_ha.listen_addresses", "*") : http_address, http_port, greeting);
            const std::optional<Failure> objection = objection_of_volume(options, server);
            const std::string answer = objection ? "\"" + name_of(self) + "\" is not new: " + objection->what() : greeting;
            if (answer != answered)
                newcomer.reset();
            answered = answer;
            if (!newcomer && (objection || !holds_data(server)))
                newcomer = std::make_unique<Newcomer>(asked("listen_addresses", "*"), port_of(self), answer);
            if (try_to_become_member(options, server, newcomer, over_http, objection))
                return;
        } catch (const Failure &failure) { // others may be on their way
            const std::string text = std::string(failure.what()) + (failure.hint().empty() ? "" : "\nHINT:  " + failure.hint());
            if (text != said)
                std::cerr << "waiting: " << (said = text) << std::endl;
        }
    }
}

void apply_settings(const ContainerOptions &options, const LocalServer &server) {
    const Settings missing = unwritten_settings(server, options.settings);
    const std::string file = server.directory + "/postgresql.auto.conf";
    if (!missing.empty())
        write_configuration(file, edit_settings(os::read_for_edit(file), missing));
}

// As initdb reads it: the first line, without its end.  Many a secret was made by "echo".
std::string password_from_environment(const CommandLine &line) {
    constexpr std::size_t bytes_max = 65536;
    const std::string file = environment("POSTGRES_PASSWORD_FILE");
    std::vector<std::string> lines;
    try {
        lines = os::text_lines(file.empty() ? environment("POSTGRES_PASSWORD") : os::read_limited(file, bytes_max), bytes_max);
    } catch (const std::system_error &error) {
        throw Failure("could not read the password from \"" + file + "\": " + error.code().message(),
                      "POSTGRES_PASSWORD_FILE names that file. User ID " + std::to_string(::geteuid()) + " must be able to read it.", exit_misused);
    } catch (const os::TextError &error) {
        throw Failure(std::string("the password ") + error.what(), "", exit_misused);
    }
    const std::string password = lines.empty() ? "" : lines.front();
    if (password.empty() && !file.empty())
        throw Failure("the first line of \"" + file + "\" is empty", "Put the password there.", exit_misused);
    if (password.empty() && environment("POSTGRES_HOST_AUTH_METHOD") == "trust")
        return make_password(); // no member asks for it
    if (password.empty())
        line.misuse("no password was given (POSTGRES_PASSWORD or POSTGRES_PASSWORD_FILE)");
    return password;
}

// "db-0" is db-0.db.default.svc, too.
std::size_t find_host(const CommandLine &line, const std::vector<Endpoint> &hosts, const std::string &name) {
    const auto read = parse_peers(name, 0);
    const Endpoint wanted = read && read->size() == 1 ? read->front() : Endpoint{name, 0};
    std::vector<std::size_t> found;
    for (std::size_t number = 0; number < hosts.size(); number++)
        if ((hosts[number].host == wanted.host || hosts[number].host.starts_with(wanted.host + ".")) && (wanted.port == 0 || wanted.port == hosts[number].port))
            found.push_back(number);
    if (found.size() != 1)
        line.misuse("\"" + name + "\" is " + (found.empty() ? "not" : "more than once") + " in the list of hosts; set PG_HA_HOST to this server's entry");
    return found.front();
}

// Returns only by throwing Failure.
int run_container(const ContainerOptions &asked) {
    check_volume(asked.directory);
    check_data_owner(asked.directory);
    const LocalServer server = find_local_server(asked.directory);
    set_own_modes(asked.directory);
    const Endpoint &self = asked.hosts[asked.self];
    const Fd lock(::open((asked.directory + ".lock").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
    lock_volume(lock, asked.directory);
    revert_removed_arguments(server, asked.settings);
    const bool member = was_member(server);
    const ReadSetting kept = [&](const std::string &name) { // its vote is in that name, also where the host gets another one
        return member && name == "pg_ha.node_name" ? server.setting(name) : std::nullopt;
    };
    ContainerOptions options = asked;
    options.settings = identity_settings(kept, asked.settings, self.host);
    options.settings["port"] = port_of(self);
    if (const auto libraries = options.settings.find("shared_preload_libraries"); libraries != options.settings.end())
        libraries->second = with_pg_ha(libraries->second);
    if (const auto login = options.settings.find("pg_ha.replication_conninfo"); login != options.settings.end())
        login->second = login_of_first_member(login->second, password_file(server, options.settings)).text();
    check_settings(server, options.settings, member);
    if (options.settings.contains("config_file"))
        throw Failure("the argument config_file is not supported", "Pass each of that file's settings with -c.");
    take_over_lock_file(asked.directory);
    remove_socket_locks(server, options.settings);
    forget_variables({"PGHOSTADDR", "PGPASSWORD", "PGUSER", "PGSERVICE", "PGTARGETSESSIONATTRS"}); // meant for psql in this container
    const bool sets_up_backups = options.backups && options.self == 0;                             // an update replaces the first pod last
    if (!member && sets_up_backups)
        os::write_file(pending_setup_file(server), ""); // the server also runs while the cluster is created
    if (!member)
        become_member(options, server);
    else
        wait_while_members_are_elsewhere(server, options.settings.at("pg_ha.advertise_address"), options.hosts);
    if (member && follows(server) && !options.source.text().empty())
        store_source(server, options.source);
    if (member && options.backups)
        wait_while_volume_is_stale(*options.backups, server);
    if (const auto argument = options.settings.find("pg_ha.replication_conninfo"); argument != options.settings.end()) {
        Conninfo login(argument->second), written(server.setting(argument->first).value_or(""));
        if (demands_tls(login))
            written.set("sslmode", login.get("sslmode"));
        demand_tls_as(login, written); // the members' lines are hostssl by now
        argument->second = login.text();
    }
    Settings arguments = options.settings;
    std::erase_if(arguments, [&asked](const auto &setting) { return !asked.settings.contains(setting.first); });
    record_arguments(server, arguments);
    apply_settings(options, server);
    if (const std::string database = foreign_database_in_volume(server.directory); !database.empty())
        std::cerr << "WARNING:  the volume also has a database in \"" << database << "\", which the cluster does not use\n";
    os::remove_tree(pending_setup_file(server));
    if (sets_up_backups)
        start_backup_setup(*options.backups, server, options.hosts.size());
    become_postgres(server);
}

} // namespace

ContainerOptions parse_container(CommandLine &line) {
    ContainerOptions container;
    container.directory = environment("PGDATA");
    std::string hosts = environment("PG_HA_HOSTS"), self = environment("PG_HA_HOST");
    std::vector<std::string> assignments, backup_options;
    line.option("pgdata,D", "DIRECTORY", container.directory, "data directory, inside the volume (default: $PGDATA)");
    line.option("hosts", "HOST[:PORT],...", hosts, "all servers, in the same order on each; the first creates the cluster (default: $PG_HA_HOSTS)");
    line.option("host", "HOST[:PORT]", self, "this server's entry in the list (default: $PG_HA_HOST, or the host name)");
    line.option("setting,c", "NAME=VALUE", assignments, "a setting of this server, written at each start; can be repeated");
    line.option("scripts", "DIRECTORY", container.scripts, "scripts for a new, empty cluster (default: /docker-entrypoint-initdb.d)");
    line.operands("backup-option", backup_options);
    line.parse({
        .description = "pg_hactl run is the entry point of a container. If the volume is empty, it joins the\n"
                       "cluster, or creates one if all hosts are new. It then runs PostgreSQL.\n"
                       "$POSTGRES_PASSWORD, or the file named by $POSTGRES_PASSWORD_FILE, holds the password of\n"
                       "the superuser. It must be the same on all hosts. The official image's other variables, such\n"
                       "as $POSTGRES_USER and $POSTGRES_DB, apply when an empty cluster is created.\n"
                       "With a source in $PG_HA_FOLLOW, and its password in $PG_HA_FOLLOW_PASSWORD, new hosts follow\n"
                       "that source instead (pg_hactl follow). $PG_HA_ZONE sets pg_ha.zone.\n\n"
                       "The first host passes the options after -- to pg_hactl backup setup at each start. If that\n"
                       "stanza has data, it creates no empty cluster. It restores the stanza if $PG_HA_RESTORE_TO,\n"
                       "or the file named by $PG_HA_RESTORE_TO_FILE, holds \"latest\" or a time, and otherwise waits.",
        .usage = {"[OPTION]... [-- --repository LOCATION [BACKUP OPTION]...]"},
        .exit_status = "that of PostgreSQL, or 1 failed, 4 invalid command line or environment.",
    });
    if (container.directory.empty())
        line.misuse("no data directory was given (-D or PGDATA)");
    container.directory = absolute(container.directory);
    add_settings(line, assignments, container.settings);
    std::string zone = environment("PG_HA_ZONE");
    for (char &c : zone) // a label of Kubernetes may have capitals and dots
        c = c == '.' ? '-' : static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
    if (!zone.empty())
        container.settings.emplace("pg_ha.zone", zone);
    const auto list = parse_peers(hosts, 5432);
    if (!list || list->empty())
        line.misuse(hosts.empty() ? "no hosts were given (--hosts or PG_HA_HOSTS)" : "\"" + hosts + "\" is not a list of hosts");
    container.hosts = *list;
    container.self = find_host(line, container.hosts, self.empty() ? host_name() : self);
    container.password = password_from_environment(line);
    container.source = Conninfo(environment("PG_HA_FOLLOW"));
    if (const std::string password = environment("PG_HA_FOLLOW_PASSWORD"); !password.empty() && !container.source.text().empty())
        container.source.set("password", password.substr(0, password.find_first_of("\r\n")));
    forget_variables({"PG_HA_FOLLOW", "PG_HA_FOLLOW_PASSWORD"});
    if (!backup_options.empty() && backup_options.front() == "postgres") // the official image's command
        backup_options.erase(backup_options.begin());
    if (!backup_options.empty())
        container.backups = parse_container_backups(backup_options);
    return container;
}

Action container_command(CommandLine &line) {
    return [options = parse_container(line)] { return run_container(options); };
}

} // namespace pg_ha::cli
