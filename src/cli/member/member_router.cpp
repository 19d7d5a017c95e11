// SPDX-License-Identifier: PostgreSQL
#include "member_router.hpp"

#include "cli/host/account.hpp"
#include "cli/host/libraries.hpp"
#include "cli/host/programs.hpp"
#include "cli/host/reach.hpp"
#include "client/failure.hpp"
#include "core/address_text.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "os/strings.hpp"

#include <cerrno>
#include <fcntl.h>
#include <grp.h>
#include <regex>
#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr const char *router_group = "pg_ha_router";

bool can_have_router(const LocalServer &server) { return !server.debian.empty() && !server.unit().empty(); }

// Like the server's unit, "postgresql@15-main". A router runs through a major upgrade, and so keeps its name.
std::string router_unit(const LocalServer &server) {
    const AsRoot root;
    const std::string unit = server.unit();
    const std::string name = server.debian.substr(server.debian.find('/') + 1);
    for (std::uint64_t major = number(server.debian); major-- > 0;)
        if (std::string earlier = "pg_ha_router@" + std::to_string(major) + "-" + name;
            os::exists("/etc/systemd/system/" + earlier + ".service.d/pg_hactl.conf") &&
            !os::exists("/etc/postgresql/" + std::to_string(major) + "/" + name))
            return earlier;
    return "pg_ha_router" + unit.substr(unit.find('@'));
}

// debian/pg-ha-router.postrm knows this name, too.
std::string router_drop_in(const LocalServer &server) {
    return "/etc/systemd/system/" + router_unit(server) + ".service.d/pg_hactl.conf";
}

std::string router_directory(const LocalServer &server) { return server.state_directory() + "/router"; }

std::string installed_drop_in(const LocalServer &server) {
    const AsRoot root;
    return os::read_text(router_drop_in(server));
}

void must_systemctl(const std::vector<std::string> &arguments, const std::string &unit) {
    if (const os::Ran ran = systemctl(arguments); ran.status != 0)
        throw Failure("\"systemctl " + arguments.front() + "\" failed for " + unit + ": " + os::last_lines(ran.output),
                      "See \"journalctl -u " + shell_argument(unit) +
                          "\", fix the cause, and run the same command again.");
}

bool router_is_installed(const std::string &unit) { return systemctl({"cat", unit}).status == 0; }
bool router_is_active(const std::string &unit) { return systemctl({"is-active", unit}).status == 0; }

// Such text needs no quotes or escapes anywhere in a unit file.
std::string unit_word(const std::string &text, const std::string &what, bool is_address = false) {
    if (!std::regex_match(text, std::regex(is_address ? R"([-._:*,\[\]A-Za-z0-9]+)" : "[-+./_@=,A-Za-z0-9]+")))
        throw Failure(what + " \"" + text + "\" cannot be written to the router's systemd unit",
                      "Use a value without spaces and special characters, or run pg_ha_router with your own unit.");
    return text;
}

// The server's files of which the router gets a copy, by their names in the router's directory.
Settings router_files(const LocalServer &server, const ReadSetting &setting) {
    const auto path = [&](const char *name, const char *otherwise) {
        const std::string file = setting(name).value_or(otherwise);
        return unit_word(file.starts_with('/') ? file : server.directory + "/" + file, name);
    };
    Settings files = {{"server.crt", path("ssl_cert_file", "server.crt")},
                      {"server.key", path("ssl_key_file", "server.key")}};
    if (!setting("pg_ha.router_key_file").value_or("").empty()) // otherwise the server writes the key there
        files["key"] = path("pg_ha.router_key_file", "");
    return files;
}

std::string router_listen_addresses(const ReadSetting &setting) {
    const std::string list = os::join(path_entries(setting("listen_addresses").value_or("*")), ",");
    return unit_word(list, "listen_addresses", true);
}

void check_router_port(unsigned port, const LocalServer &server, const ReadSetting &planned) {
    const std::string text = std::to_string(port);
    const char *hint = "The router takes two consecutive ports. Choose others with --router-port.";
    for (const auto &[name, otherwise] : Settings{{"port", "5432"}, {"pg_ha.port", "7432"}, {"pg_ha.http_port", "0"}})
        if (planned(name).value_or(otherwise) == text)
            throw Failure(std::string("the router needs port ").append(text).append(", which is the server's ") + name,
                          hint);
    if (installed_drop_in(server).find("-port " + text + " ") != std::string::npos &&
        router_is_active(router_unit(server)))
        return;
    for (const std::string &host : path_entries(router_listen_addresses(planned)))
        for (const std::string &address : numeric_addresses(host))
            if (const Fd listener(listen_at(address, static_cast<std::uint16_t>(port)));
                listener.get() < 0 && errno == EADDRINUSE)
                throw Failure("the router needs port " + text + ", which is in use by another process", hint);
}

// The router learns later members from these.
std::string router_hosts(const LocalServer &server) {
    Session session(login_to_watch(server));
    const Answer members =
        session.ask("SELECT postgres_host AS host, postgres_port AS port FROM " + session.required_schema() +
                    "ha_members WHERE kind = 'data' AND postgres_port > 0 ORDER BY name");
    std::string list;
    for (std::size_t row = 0; row < members.rows(); row++)
        list += (list.empty() ? "" : ",") + host_and_port(members.text(row, "host"), members.text(row, "port"));
    return unit_word(list, "the list of members", true);
}

// Ends with the option --hosts, whose value is left to the caller. The files are copied by the server's user, and
// again at each reload, so that a renewed certificate needs no restart.
std::string drop_in_before_hosts(const LocalServer &server, unsigned port) {
    const ReadSetting setting = settings_of(server);
    const std::string directory = unit_word(router_directory(server), "the directory");
    const std::string copy = "+/usr/bin/setpriv --reuid=" + std::to_string(::geteuid()) +
                             " --regid=" + std::to_string(::getegid()) + " --init-groups /usr/bin/install -m 0640 ";
    std::string text = "# Written by pg_hactl. Put further OPTIONS into /etc/default/" + router_unit(server) + ".\n";
    text += "[Unit]\nRequiresMountsFor=" + directory + "\n\n[Service]\nRuntimeDirectory=%N\n";
    text += "BindReadOnlyPaths=" + directory + ":/run/%N/member\nExecReload=\n";
    for (const auto &[name, source] : router_files(server, setting))
        for (const char *key : {"ExecStartPre=", "ExecReload="})
            text.append(key).append(copy).append(source).append(" ").append(directory).append("/" + name + "\n");
    return text + "ExecReload=/bin/kill -HUP $MAINPID\nEnvironment=\"MEMBER_OPTIONS=--port " + std::to_string(port) +
           " --read-port " + std::to_string(port + 1) + " --listen " + router_listen_addresses(setting) +
           " --key-file /run/%N/member/key --ssl-cert-file /run/%N/member/server.crt"
           " --ssl-key-file /run/%N/member/server.key --hosts ";
}

// Root changes only what the server's user has opened and owns.
void share_with_router(const std::string &path, mode_t mode) {
    const group *router = ::getgrnam(router_group);
    const Fd file(::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
    struct stat status = {};
    if (file.get() < 0 || ::fstat(file.get(), &status) != 0)
        fail("open", path);
    if (router == nullptr || status.st_uid != ::geteuid() || S_ISDIR(status.st_mode) != ((mode & S_ISGID) != 0))
        throw Failure("could not give group " + std::string(router_group) + " access to \"" + path + "\"",
                      "Remove it, reload the server, and run the same command again.");
    const AsRoot root;
    if (::fchown(file.get(), status.st_uid, router->gr_gid) != 0 || ::fchmod(file.get(), mode) != 0)
        fail("change the group of", path);
}

void start_router(const LocalServer &server, unsigned port) {
    const std::string unit = router_unit(server);
    const std::string directory = router_directory(server);
    os::make_directory(directory, S_IRWXU);
    share_with_router(directory, S_ISGID | 0750); // each new key inherits the group
    if (os::exists(directory + "/key"))
        share_with_router(directory + "/key", 0640);
    else if (server.setting("pg_ha.router_key_file").value_or("").empty())
        throw Failure(server.name() + " has not written the router key to \"" + directory + "\"",
                      "Restart the server, so that it runs the installed pg_ha, and run the same command again.");

    const std::string before_hosts = drop_in_before_hosts(server, port);
    const std::string text = before_hosts + router_hosts(server) + "\"\n";
    // A restart ends the router's sessions, and a running router knows the current members anyway. It is stopped
    // before the file changes, so that a repeated command does not take it for up to date.
    if (!installed_drop_in(server).starts_with(before_hosts))
        must_systemctl({"stop", unit}, unit);
    {
        const AsRoot root;
        const std::string file = router_drop_in(server);
        os::make_directory(parent_of(file), 0755);
        os::write_file(file, text);
        if (::chmod(file.c_str(), 0644) != 0 || ::chmod(parent_of(file).c_str(), 0755) != 0) // whatever the umask
            fail("change the mode of", file);
    }
    must_systemctl({"daemon-reload"}, unit);
    must_systemctl({"enable", unit}, unit);
    must_systemctl({"reload-or-restart", unit}, unit);

    // The server's readiness checks connect to this address.
    const std::string host = path_entries(router_listen_addresses(settings_of(server))).front();
    os::write_file(directory + "/address", (host == "*" ? "localhost" : host) + " " + std::to_string(port) + "\n");
}

} // namespace

void check_router(const LocalServer &server, const SetupOptions &options, const ReadSetting &planned) {
    const unsigned port = options.router_port.value_or(0);
    if (port == 0)
        return;
    if (!can_have_router(server))
        throw Failure("--router-port needs systemd and a cluster in Debian's layout",
                      "Omit the option, and start pg_ha_router yourself: see docs/deployment.md, \"Routers\".");
    if (!router_is_installed(router_unit(server)) || ::getgrnam(router_group) == nullptr)
        throw Failure("pg_ha_router is not installed on this host", "Install the package pg-ha-router.");
    if (!is_on(planned("ssl").value_or("on"))) // not known before the server exists
        throw Failure("ssl is off, but a router for the network needs TLS",
                      "Set ssl = on, ssl_cert_file and ssl_key_file on every member.");
    if (!is_on(planned("pg_ha.routers").value_or("on")))
        throw Failure("pg_ha.routers is off, so the server would not answer a router", "Set pg_ha.routers = on.");
    const std::string state_directory = planned("pg_ha.state_directory").value_or("");
    unit_word(state_directory.empty() ? server.directory : state_directory, "the directory");
    if (const std::string key = router_files(server, planned).at("server.key");
        os::read_text(key).find("ENCRYPTED") != std::string::npos)
        throw Failure("the router cannot use \"" + key + "\", which has a passphrase",
                      "Omit the option, and start pg_ha_router with its own certificate: see docs/deployment.md, "
                      "\"Routers\".");
    check_router_port(port, server, planned);
    check_router_port(port + 1, server, planned);
}

void set_up_router(const Steps &steps, const LocalServer &server, const SetupOptions &options) {
    if (!options.router_port)
        return;
    const unsigned port = *options.router_port;
    if (port == 0)
        return remove_router(steps, server);
    steps.take("run " + router_unit(server) + ", with port " + std::to_string(port) + " for writes and " +
                   std::to_string(port + 1) + " for reads",
               [&] { start_router(server, port); });
}

std::string stopped_router_unit(const LocalServer &server) {
    const bool has_router = can_have_router(server) && !installed_drop_in(server).empty();
    constexpr int not_running = 3; // other statuses mean that systemd could not be asked
    return has_router && systemctl({"is-active", router_unit(server)}).status == not_running ? router_unit(server) : "";
}

// The drop-in goes last, so an interrupted removal can be repeated.
void remove_router(const Steps &steps, const LocalServer &server) {
    if (!can_have_router(server) || installed_drop_in(server).empty())
        return;
    const std::string unit = router_unit(server);
    steps.take("stop and remove " + unit + ", which ends its sessions", [&] {
        if (router_is_installed(unit))
            must_systemctl({"disable", "--now", unit}, unit);
        const std::string directory = router_directory(server);
        os::remove_tree(directory + "/address");
        os::remove_tree(directory + "/server.crt");
        os::remove_tree(directory + "/server.key");
        if (os::exists(directory) && ::chmod(directory.c_str(), S_IRWXU) != 0)
            fail("change the mode of", directory);
        const AsRoot root;
        const std::string file = router_drop_in(server);
        os::remove_tree(file);
        ::rmdir(parent_of(file).c_str()); // unless it has other drop-ins
        must_systemctl({"daemon-reload"}, unit);
    });
}

} // namespace pg_ha::cli
