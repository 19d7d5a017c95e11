// SPDX-License-Identifier: PostgreSQL
#include "host_member.hpp"

#include "libraries.hpp"
#include "reach.hpp"
#include "client/failure.hpp"
#include "client/member_password.hpp"
#include "client/wait.hpp"
#include "driver/password_file.hpp"
#include "driver/state_file.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "member/running.hpp"

#include <algorithm>
#include <cstring>
#include <deque>
#include <set>

namespace pg_ha::cli {

namespace {

// Relative paths are relative to the data directory, as for the server.
std::string file_setting(const LocalServer &server, const char *name) {
    const std::string path = server.setting(name).value_or("");
    return path.empty() || path.starts_with('/') ? path : server.directory + "/" + path;
}

std::string primary_query(const std::string &schema) {
    return "SELECT " + schema + "ha_is_primary() AS here, * FROM " + schema + "ha_primary()";
}

} // namespace

bool HostMember::is_only_data_member() const {
    return std::ranges::all_of(members(), [this](const Member &member) {
        return (member.id == state.self) == (member.kind == MemberKind::data);
    });
}

Credentials HostMember::credentials() const {
    const Member *self = state.configuration.find(name());
    const CertificateFiles certificate = {file_setting(server, "pg_ha.ssl_cert_file"),
                                          file_setting(server, "pg_ha.ssl_key_file"),
                                          file_setting(server, "pg_ha.ssl_ca_file")};
    try {
        return read_credentials({server.secret_file(), certificate, self != nullptr ? self->peer.host : ""});
    } catch (const CredentialError &error) {
        throw Failure(error.what(), error.hint());
    } catch (const std::runtime_error &error) {
        throw Failure(error.what(), "Copy the secret file from another member, with mode 0600.");
    }
}

Conninfo HostMember::login() const {
    Conninfo login(server.setting("pg_ha.replication_conninfo").value_or(""));
    if (const std::optional<PasswordFile> file = read_password_file(state_directory); file && login.text().empty()) {
        login.set("user", file->role);
        login.set("passfile", password_path(state_directory));
    }
    if (!login.get("passfile").empty())
        login.set("password", login.get("password")); // even an empty one overrides the caller's PGPASSWORD
    return login;
}

std::optional<HostMember> find_host_member(const LocalServer &server) {
    const std::string directory = server.state_directory();
    const StateView view = read_state(directory);
    if (view.condition != StateCondition::valid || view.state.configuration.members.empty())
        return std::nullopt;
    return HostMember{server, directory, view.state};
}

ReachedPrimary reach_primary(const HostMember &member) {
    std::deque<Endpoint> servers;
    for (const Member &other : member.members())
        if (other.kind == MemberKind::data)
            servers.insert(other.id == member.state.configuration.recorded_by ? servers.begin() : servers.end(),
                           other.postgres);
    std::set<std::string> tried;
    std::string errors;
    Conninfo login = member.login();
    while (!servers.empty()) {
        os::leave_if_stopped();
        const Endpoint server = servers.front();
        servers.pop_front();
        if (!tried.insert(address_text(server)).second)
            continue;
        login.set_server(server.host, std::to_string(server.port));
        try {
            use_accepted_password(member.state_directory, login);
            Session session(login);
            const std::string schema = session.required_schema();
            const Answer known = session.ask(primary_query(schema));
            if (known.is_true(0, "here"))
                return {known.text(0, "name"), std::move(session), schema};
            if (known.get(0, "host")) // it may have joined since this member stored its state
                servers.push_front({known.text(0, "host"), static_cast<std::uint16_t>(number(known.text(0, "port")))});
        } catch (const Failure &failure) {
            errors += std::string("\n") + failure.what();
        }
    }
    throw Failure("no primary is reachable" + (errors.empty() ? "" : ":" + errors),
                  "\"pg_hactl status\" on another member shows whether there is one. If this member has missed a "
                  "rotation, see --invitation in \"pg_hactl rotate --help\".",
                  exit_no_primary);
}

void check_majority_without(const std::string &name, const Answer &members) {
    unsigned voters = 0;
    unsigned other_live_voters = 0;
    bool is_live_voter = false;
    for (std::size_t row = 0; row < members.rows(); row++) {
        if (!members.is_true(row, "voter"))
            continue;
        voters++;
        const bool is_alive = members.text(row, "liveness") == "alive";
        const Endpoint peer = {members.text(row, "peer_host"),
                               static_cast<std::uint16_t>(number(members.text(row, "peer_port")))};
        if (members.text(row, "name") == name)
            is_live_voter = is_alive;
        else if (is_alive && why_unreachable(peer).empty()) // the primary notices a stop only after a lease
            other_live_voters++;
    }
    if (is_live_voter && 2 * other_live_voters <= voters)
        throw Failure("without " + name + ", only " + std::to_string(other_live_voters) + " of " +
                          std::to_string(voters) + " voters would be reachable, and all writes would stop",
                      "Nothing has been changed. Start the missing members, or run \"pg_hactl remove\" for them.");
}

ReachedPrimary reach_other_primary(const HostMember &member) {
    ReachedPrimary primary = reach_primary(member);
    if (primary.name == member.name())
        throw Failure(member.name() + " is the primary", "Run \"pg_hactl switchover\" first.");
    return primary;
}

void check_configuration_found(const LocalServer &server, const std::string &alternative) {
    if (!server.exists() && os::exists(server.directory + "/PG_VERSION"))
        throw Failure("\"" + server.directory + "\" has data, but there is no \"" + server.config_file + "\"",
                      "Nothing has been changed. For one of Debian's clusters, omit -D and set "
                      "PGCLUSTER=VERSION/NAME. " +
                          alternative);
}

WatermarkBlock read_watermark(const std::string &data_directory) {
    const std::string path = data_directory + "/" + watermark_path;
    WatermarkBlock block;
    const WatermarkCondition condition = parse_watermark(os::read_text(path), block);
    if (condition == WatermarkCondition::later_format)
        throw Failure("\"" + path + "\" has format " + std::to_string(block.format) +
                          ", which this release of pg_ha cannot read",
                      "It records which commits this server has acknowledged. Install the release that wrote it. If "
                      "the primary has all commits of this server, you can remove the file instead.");
    return condition == WatermarkCondition::intact ? block : WatermarkBlock{};
}

bool preloads_pg_ha(const LocalServer &server) {
    return lists_library(server.setting("shared_preload_libraries").value_or(""), "pg_ha");
}

bool has_postmaster(const LocalServer &server) { return member_runs(server.directory) || is_running(server); }

bool refuses_login(const Failure &failure) {
    return failure.sqlstate() == sqlstate::invalid_authorization || failure.sqlstate() == sqlstate::invalid_password;
}

Session superuser_session(const LocalServer &server) {
    const char *hint =
        "pg_hactl logs in as the role that has the name of the server's user, and needs a superuser. "
        "Allow that in pg_hba.conf (\"local all postgres peer\"), or name a superuser and its password in "
        "PGUSER and PGPASSWORD.";
    try {
        Session session(server.conninfo());
        if (session.value("SELECT pg_catalog.current_setting('is_superuser')") != "on")
            throw Failure("role \"" + session.value("SELECT CURRENT_USER") + "\" is not a superuser", hint);
        return session;
    } catch (const Failure &failure) {
        if (!refuses_login(failure))
            throw;
        throw Failure(failure.what(), hint, failure.status(), failure.sqlstate());
    }
}

MemberReply complete_request(const Credentials &credentials, const Member &member, RequestKind kind,
                             const std::string &value, std::chrono::seconds timeout) {
    MemberReply reply;
    (void)poll_until(timeout, [&] {
        reply = send_request(credentials, member.peer, {kind, member.name, value});
        os::leave_if_stopped();
        return reply.status != ReplyStatus::pending;
    });
    return reply;
}

} // namespace pg_ha::cli
