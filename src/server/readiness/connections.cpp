// SPDX-License-Identifier: PostgreSQL
#include "connections.hpp"

#include "driver/conninfo_value.hpp"
#include "driver/password_file.hpp"
#include "login_answer.hpp"
#include "os/files.hpp"
#include "probes/sockets.hpp"
#include "routing/router_key.hpp"

#include "config/server.hpp"
#include "shared/child.hpp"
#include "shared/compat.hpp"
#include "shared/guc.hpp"
#include "shared/member_conninfo.hpp"

#include <csignal>
#include <fcntl.h>
#include <libpq-fe.h>
#include <poll.h>
#include <sstream>
#include <sys/wait.h>
#include <unistd.h>

namespace pg_ha::readiness {

namespace {

constexpr uint64 attempt_timeout_ns = 4 * config::second_ns;

// Routers that are locked out are no longer seen, so they are remembered for this long.
constexpr uint64 router_memory_ns = 3600 * config::second_ns;

// Returns the result of `attempt`, or an empty text after the timeout. A child runs it, because a name lookup cannot be
// interrupted and would delay a shutdown.
std::string run_with_timeout(const std::function<std::string()> &attempt) {
    int ends[2];
    if (pipe2(ends, O_NONBLOCK | O_CLOEXEC) != 0)
        return "";
    const Fd reader(ends[0]);
    const Fd writer(ends[1]);
    const pid_t child = fork_child();
    if (child < 0)
        return "";
    if (child == 0) {
        (void)run_cpp([&] {
            const std::string result = attempt();
            (void)!write(writer.get(), result.c_str(), result.size() + 1);
        });
        _exit(0);
    }
    char result[1024] = "";
    const uint64 end = boot_now_ns() + attempt_timeout_ns;
    while (read(reader.get(), result, sizeof(result) - 1) < 0 && boot_now_ns() < end)
        config::pause_ms(10); // if it throws, the child ends with this process
    kill(child, SIGKILL);
    waitpid(child, nullptr, 0);
    return result;
}

// Why a failed login is a refusal. Empty if the server only cannot take a connection now. At libpq's highest verbosity,
// a server's error reads "SEVERITY:  SQLSTATE: message".
std::string refusal_in(const std::string &error) {
    constexpr std::size_t sqlstate_length = 5;
    std::string line = error.substr(0, error.find('\n'));
    const std::size_t severity_end = line.find(":  ");
    const std::string rest = severity_end == std::string::npos ? "" : line.substr(severity_end + 3);
    if (rest.find(": ") != sqlstate_length)
        return line; // libpq's own, such as a missing password or a certificate that it does not trust
    return rest.starts_with("28") || rest.starts_with("42501") ? rest.substr(sqlstate_length + 2) : "";
}

std::string try_login(const std::string &conninfo) {
    const std::unique_ptr<PGconn, void (*)(PGconn *)> connection(PQconnectStart(conninfo.c_str()), PQfinish);
    PQsetErrorVerbosity(connection.get(), PQERRORS_VERBOSE);
    std::optional<std::size_t> error_start; // after the errors of addresses that took no connection
    PostgresPollingStatusType step = PGRES_POLLING_WRITING;
    while (PQstatus(connection.get()) != CONNECTION_BAD && step != PGRES_POLLING_OK) {
        pollfd socket = {PQsocket(connection.get()), step == PGRES_POLLING_READING ? short{POLLIN} : short{POLLOUT}, 0};
        if (poll(&socket, 1, -1) != 1)
            return "";
        step = PQconnectPoll(connection.get());
        if (step == PGRES_POLLING_READING)
            error_start = strlen(PQerrorMessage(connection.get()));
    }
    const std::string error = PQerrorMessage(connection.get());
    if (step == PGRES_POLLING_OK || !error_start)
        return "";
    return refusal_in(error.substr(std::min(*error_start, error.size())));
}

// During a rotation, a member has two passwords.
std::string why_login_is_refused(const MemberRow &member) {
    const std::string conninfo = std::string(guc_replication_conninfo) + host_keywords(member.postgres_host) +
                                 " port=" + std::to_string(member.postgres_port) +
                                 " application_name=" + quote_conninfo(test_login_name) +
                                 " replication=true dbname=replication target_session_attrs=any";
    std::string refusal = try_login(conninfo);
    for (const std::string &password : other_passwords(state_directory()))
        if (!refusal.empty())
            refusal = try_login(conninfo + " password=" + quote_conninfo(password));
    return refusal;
}

// No member ever streams from a read replica.
std::vector<MemberRow> login_targets(std::size_t most) {
    std::vector<MemberRow> members = config::data_members();
    std::rotate(members.begin(), std::ranges::find_if(members, &MemberRow::self), members.end());
    std::erase_if(members,
                  [](const MemberRow &member) { return member.self || strcmp(member.liveness, "alive") != 0; });
    members.resize(std::min(members.size(), most));
    std::erase_if(members, [](const MemberRow &member) {
        return !member.is_primary && (member.priority == 0 || strstr(member.reason_codes, "read_replica") != nullptr);
    });
    return members;
}

std::string why_router_is_down(const Endpoint &router) {
    const std::vector<SocketAddress> addresses = resolve_host(router).addresses;
    const auto may_answer = [](const SocketAddress &address) {
        return answers_handshake(address, std::chrono::seconds(10)).value_or(true);
    };
    if (addresses.empty() || std::ranges::any_of(addresses, may_answer))
        return "";
    return "has a router that does not listen on port " + std::to_string(router.port);
}

} // namespace

void check_member_logins(Round &round) {
    if (!guc_address_probes || round.ignores(Defect::cannot_log_in))
        return;
    const std::vector<MemberRow> targets = login_targets(round.report.refused_by.size());
    for (std::size_t i = 0; i < targets.size(); i++) {
        const MemberRow &member = targets[i];
        const std::string refusal = run_with_timeout([&member] { return why_login_is_refused(member); });
        if (!refusal.empty() &&
            round.add(Defect::cannot_log_in, std::string("cannot log in to ") + member.name + ": " + refusal))
            round.report.refused_by[i] = member.id;
    }
}

void check_routers(Round &round) {
    if (!config::is_used_by_routers(router_memory_ns))
        return;
    if (!EnableSSL)
        round.add(Defect::routers_fail, "refuses its routers, because ssl is off");
    if (!guc_routers)
        round.add(Defect::routers_fail, "refuses its routers, because pg_ha.routers is off");
    if (const Failure failure = run_cpp([] { routing::read_key_file(router_key_file()); }); failure.failed)
        round.add(Defect::routers_fail, "refuses its routers, because it cannot read the router key", failure.text);

    // pg_hactl writes this file for a member's own router.
    std::istringstream address(os::read_text(std::string(state_directory()) + "/router/address"));
    if (Endpoint router; address >> router.host >> router.port)
        if (const std::string why = run_with_timeout([&router] { return why_router_is_down(router); }); !why.empty())
            round.add(Defect::routers_fail, why);
}

} // namespace pg_ha::readiness
