// SPDX-License-Identifier: PostgreSQL
#include "invitation.hpp"

#include "cli/command/command_line.hpp"
#include "cli/host/account.hpp"
#include "client/failure.hpp"
#include "client/member_password.hpp"
#include "driver/password_file.hpp"
#include "cli/host/local_server.hpp"
#include "cli/host/member_settings.hpp"
#include "cli/cluster/followers.hpp"
#include "driver/following_text.hpp"
#include "os/descriptor.hpp"
#include "new_server.hpp"
#include "os/strings.hpp"
#include "os/process.hpp"
#include "os/user_text.hpp"
#include "client/session.hpp"

#include <iostream>
#include <system_error>
#include <termios.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr std::string_view first_word = "cluster=", tls_word = "tls=on,", role_word = "role=", password_word = ",password=", source_word = ",source=";
constexpr std::size_t invitation_bytes_max = 16384;
constexpr const char *invitation_hint = "An invitation is the whole line that \"pg_hactl invite\" or ha_invite() gives on a member.";

std::string replaced(std::string text, char from, char to) {
    for (char &c : text)
        c = c == from ? to : c;
    return text;
}

// The line that is typed in does not appear on the screen.
class Unseen {
public:
    Unseen() {
        ::tcgetattr(STDIN_FILENO, &before_);
        termios silent = before_;
        silent.c_lflag &= ~static_cast<tcflag_t>(ECHO);
        ::tcsetattr(STDIN_FILENO, TCSAFLUSH, &silent);
    }
    ~Unseen() {
        ::tcsetattr(STDIN_FILENO, TCSAFLUSH, &before_);
        std::cerr << "\n"; // that was not seen, either
    }
    Unseen(const Unseen &) = delete;
    Unseen &operator=(const Unseen &) = delete;

private:
    termios before_{};
};

std::string typed_in(const std::string &host, const std::string &command) {
    std::cerr << "Invitation, the line that \"" << command << "\" prints on " << host << ": " << std::flush;
    const Unseen unseen;
    return answer_of_user();
}

// Does not wait for the end of the input, which a terminal or a pipe may never send.
std::string from_standard_input() {
    const bool typed = ::isatty(STDIN_FILENO);
    std::string text;
    for (char c = 0; text.size() <= invitation_bytes_max && ::read(STDIN_FILENO, &c, 1) == 1;) {
        text += c;
        if (c == '\n' && (typed || text.find(password_word) != std::string::npos))
            break;
    }
    os::leave_if_stopped();
    return text;
}

// Without a prompt, label or quotation marks that were copied with it.
std::string invitation_line(const std::string &text) {
    for (const std::string &line : os::text_lines(text, invitation_bytes_max)) {
        const std::size_t begin = line.find(first_word);
        if (begin == std::string::npos)
            continue;
        const std::string_view bare = os::trim_blanks(std::string_view(line).substr(begin));
        const bool quoted = begin > 0 && std::string_view("'\"`").find(bare.back()) != std::string_view::npos && line[begin - 1] == bare.back();
        return quoted ? std::string(bare.substr(0, bare.size() - 1)) : line.substr(begin);
    }
    throw os::TextError("has no line with \"cluster=\"");
}

// A generated password has only hexadecimal digits.  One that a person has chosen may really end with a blank.
std::string password_from(const std::string &written) {
    const std::string bare(os::trim_blanks(written));
    return bare.size() >= 32 && bare.find_first_not_of("0123456789abcdef") == std::string::npos ? bare : written;
}

Invitation pasted_invitation(const std::string &text) {
    Invitation invitation = parse_invitation(text);
    if (may_be_cut_off(invitation))
        std::cerr << "WARNING:  the password at the end of the invitation is shorter than a generated one\n"
                     "HINT:  If the login fails, the invitation was cut off or wrapped. Pass it as one whole line.\n";
    else if (os::trim_blanks(invitation.password) != invitation.password)
        std::cerr << "WARNING:  the password at the end of the invitation begins or ends with a blank\n"
                     "HINT:  If the login fails, remove that blank.\n";
    return invitation;
}

// ssh may have said something of its own before.
std::string without_remarks(const std::string &output) {
    const std::size_t begin = output.find(first_word);
    return begin == std::string::npos ? "" : output.substr(begin, output.find('\n', begin) - begin);
}

// The login under which members stream from each other.
Conninfo replication_login(Session &member) {
    return Conninfo(member.ask_verbatim("SELECT pg_catalog.current_setting('pg_ha.replication_conninfo') AS login").text(0, "login"));
}

std::string source_of_follower(Session &superuser, const std::string &state_directory) {
    const auto text_of_file = [&](const char *name) {
        return superuser.ask_verbatim("SELECT pg_catalog.pg_read_file($1) AS text", {state_directory + name}).text(0, "text");
    };
    const Source source = parse_record<Source>(text_of_file(source_file)).value();
    return login_with_password(source.login, source.hosts, parse_password_file(text_of_file(source_password_file))).text();
}

int run_invite(const LocalServer &server) {
    if (const std::optional<Invitation> invitation = invitation_of_follower(server)) {
        std::cout << to_text(*invitation) << "\n";
        return exit_done;
    }
    Session member(server.conninfo());
    const auto secret = ask_for_secret(member);
    if (!secret)
        throw Failure(server.name() + " is not a member of a cluster",
                      "If the cluster exists, take the invitation from one of its members. Run \"pg_hactl create\" only for a new cluster.");
    Conninfo login = replication_login(member);
    login.set_server(member.value("SELECT pg_catalog.current_setting('pg_ha.advertise_address')"), member.conninfo().get("port"));
    // A new member needs the password that the primary accepts, which a delayed standby may not accept yet.
    if (!other_passwords(server.state_directory()).empty())
        if (const Answer primary = member.ask("SELECT host, port FROM " + member.required_schema() + "ha_primary()"); primary.get(0, "host"))
            login.set_server(primary.text(0, "host"), primary.text(0, "port"));
    Session session = session_with_any_password(login);
    const std::string role = session.value("SELECT CURRENT_USER");
    std::cout << to_text({text_of(*secret), role, session.password(), login.get("channel_binding") == "require"}) << "\n";
    return exit_done;
}

} // namespace

std::string make_password() {
    const std::string text = text_of(make_secret());
    return text.substr(text.rfind(' ') + 1, generated_password_length);
}

bool may_be_cut_off(const Invitation &invitation) {
    const std::string_view password = os::trim_blanks(invitation.password);
    return invitation.role == members_role && password.size() < generated_password_length &&
           password.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

std::string to_text(const Invitation &invitation) {
    const std::string secret = replaced(replaced(invitation.secret, '\n', ','), ' ', '=') + std::string(invitation.has_tls ? tls_word : "");
    const std::string source = os::to_hex({reinterpret_cast<const unsigned char *>(invitation.source.data()), invitation.source.size()});
    return secret + std::string(role_word) + invitation.role + std::string(password_word) + invitation.password +
           (source.empty() ? "" : std::string(source_word) + source);
}

Invitation parse_invitation(const std::string &text) {
    try {
        std::string line = invitation_line(text);
        std::optional<std::string> source = "";
        if (const std::size_t at = line.rfind(source_word); at != std::string::npos) {
            source = os::from_hex(os::trim_blanks(std::string_view(line).substr(at + source_word.size())));
            if (!source || source->empty())
                throw os::TextError("has a damaged value after \"source=\"");
            line.resize(at);
        }
        const std::size_t role = line.find(role_word), password = line.find(password_word);
        if (role == std::string::npos || password == std::string::npos || password < role)
            throw os::TextError("is incomplete, or was wrapped over several lines");
        const bool has_tls = line.substr(0, role).ends_with(tls_word);
        const auto secret = parse_secret(replaced(replaced(line.substr(0, role - (has_tls ? tls_word.size() : 0)), ',', '\n'), '=', ' '));
        if (!secret)
            throw os::TextError("has a damaged value after \"cluster=\" or \"secret=\"");
        const std::size_t begin = role + role_word.size();
        return {text_of(*secret), line.substr(begin, password - begin), password_from(line.substr(password + password_word.size())), has_tls, *source};
    } catch (const os::TextError &error) {
        throw Failure(std::string("invalid invitation: it ") + error.what(), invitation_hint);
    }
}

Invitation get_invitation(const std::string &file, const std::string &host, const std::string &port) {
    if (file == "-")
        return pasted_invitation(from_standard_input());
    if (!file.empty()) {
        try {
            const AsRoot root; // the file may be root's alone
            return pasted_invitation(os::read_limited(file, invitation_bytes_max));
        } catch (const std::system_error &error) {
            throw Failure("could not read the invitation from \"" + file + "\": " + error.code().message());
        }
    }
    const std::string chosen = "PGPORT=" + port; // by it Debian's tools find one of several clusters
    const AsRoot root;                           // its keys open the other hosts, if any do
    const os::Ran ran = os::run({"/usr/bin/env", "ssh", "-o", "BatchMode=yes", "-o", "ConnectTimeout=5", "--", host, "env", chosen, "pg_hactl", "invite"},
                                os::Echo::off);
    if (ran.status == 0)
        return parse_invitation(without_remarks(ran.output));
    const std::string command = std::string("sudo ") + (port == "5432" ? "" : "env " + chosen + " ") + "pg_hactl invite";
    const std::string why = "ssh to " + host + " failed: " + os::last_lines(ran.output);
    if (!::isatty(STDIN_FILENO))
        throw Failure("no invitation: " + why, "Run \"" + command + "\" there, and pass the line that it prints to \"pg_hactl join --invitation=-\".");
    std::cerr << "Could not fetch the invitation, because " << why << "\n";
    return pasted_invitation(typed_in(host, command));
}

Invitation ask_for_invitation(const std::string &host, const std::string &port, const std::string &password, bool has_tls) try {
    Conninfo superuser;
    superuser.set_server(host, port);
    superuser.set("password", password);
    raise_sslmode(superuser, "prefer");
    ignore_home_directory(superuser);
    if (has_tls)
        bind_channel(superuser);
    Session member(superuser);
    const auto secret = ask_for_secret(member);
    const Conninfo login = replication_login(member);
    if (!secret || login.get("user").empty() || login.get("passfile").empty())
        throw Failure(member.server() + " cannot issue an invitation", "Connect as a superuser to a cluster that \"pg_hactl create\" has set up.");
    const Answer file = member.ask_verbatim("SELECT pg_catalog.pg_read_file($1) AS text", {login.get("passfile")});
    return {text_of(*secret), login.get("user"), password_in(file.text(0, "text")), login.get("channel_binding") == "require",
            site_report(member) ? source_of_follower(member, parent_of(login.get("passfile"))) : ""};
} catch (const Failure &failure) {
    if (!has_tls || !failure.hint().empty())
        throw;
    throw Failure(failure.what(), "If the superuser logs in without SCRAM, set POSTGRES_HOST_AUTH_METHOD to its method, such as md5.", failure.status());
}

Action invite_command(CommandLine &line) {
    std::string directory;
    line.option("pgdata,D", "DIRECTORY", directory, local_directory_help);
    line.parse({
        .description = "pg_hactl invite prints the invitation that \"pg_hactl join\" needs on another host. Keep it\n"
                       "private: it contains the cluster secret, with which any server can join the cluster.",
        .usage = {"[-D DIRECTORY]"},
        .exit_status = "0 success, 1 this host has no member, 3 the server is unreachable,\n"
                       "4 invalid command line.",
    });
    return [directory = absolute_if_given(directory)] { return run_invite(find_local_server(directory)); };
}

std::optional<Invitation> invitation_of_follower(const LocalServer &server) {
    const std::optional<Source> source = read_source(server.state_directory() + source_file);
    if (!source)
        return std::nullopt;
    const PasswordFile members =
        read_password_file(server.state_directory()).value_or(PasswordFile{members_role, {""}});
    return Invitation{text_of(read_secret(server.secret_file())), members.role, members.passwords.front(),
                      Conninfo(source->login_in_site).get("channel_binding") == "require",
                      login_with_password(source->login, source->hosts, source_password(server)).text()};
}

} // namespace pg_ha::cli
