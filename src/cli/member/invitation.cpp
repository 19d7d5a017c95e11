// SPDX-License-Identifier: PostgreSQL
#include "invitation.hpp"

#include "cli/command/command_line.hpp"
#include "cli/host/account.hpp"
#include "client/failure.hpp"
#include "cli/host/local_server.hpp"
#include "cli/host/member_settings.hpp"
#include "new_secret.hpp"
#include "os/process.hpp"
#include "client/session.hpp"
#include "setup.hpp"

#include <fstream>
#include <iostream>
#include <termios.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr std::string_view role_word = "role=", password_word = ",password=";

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

std::string first_line(std::istream &in) {
    std::string line;
    std::getline(in, line);
    return line;
}

// ssh may have said something of its own before.
std::string without_remarks(const std::string &output) {
    const std::size_t begin = output.find("cluster=");
    return begin == std::string::npos ? "" : output.substr(begin, output.find('\n', begin) - begin);
}

// The login under which members stream from each other, as this one finds it.
Conninfo login_of(Session &member) {
    Conninfo login(member.value("SELECT pg_catalog.current_setting('pg_ha.replication_conninfo')"));
    login.set_server(member.value("SELECT pg_catalog.current_setting('pg_ha.advertise_address')"), member.conninfo().get("port"));
    return login;
}

} // namespace

std::string make_password() {
    const std::string text = text_of(make_secret());
    return text.substr(text.rfind(' ') + 1, 64);
}

std::string to_text(const Invitation &invitation) {
    const std::string secret = replaced(replaced(invitation.secret, '\n', ','), ' ', '=');
    return secret + std::string(role_word) + invitation.role + std::string(password_word) + invitation.password;
}

Invitation parse_invitation(const std::string &line) {
    const std::size_t role = line.find(role_word), password = line.find(password_word);
    const std::string secret = replaced(replaced(line.substr(0, role), ',', '\n'), '=', ' ');
    if (role == std::string::npos || password == std::string::npos || password < role || !parse_secret(secret))
        throw Failure("this is no invitation", "It is the whole line that \"pg_hactl invite\" prints on a member.");
    const std::size_t begin = role + role_word.size();
    return {secret, line.substr(begin, password - begin), line.substr(password + password_word.size())};
}

Invitation get_invitation(const std::string &file, const std::string &host, const std::string &port) {
    if (file == "-")
        return parse_invitation(first_line(std::cin));
    if (!file.empty()) {
        std::ifstream in(file);
        if (!in)
            throw Failure("could not read the invitation from \"" + file + "\"");
        return parse_invitation(first_line(in));
    }
    const std::string chosen = "PGPORT=" + port; // by it Debian's tools find one of several clusters
    const AsRoot root;                           // its keys open the other hosts, if any do
    const os::Ran ran = os::run({"/usr/bin/env", "ssh", "-o", "BatchMode=yes", "-o", "ConnectTimeout=5", "--", host, "env", chosen, "pg_hactl", "invite"},
                                os::Echo::off);
    if (ran.status == 0)
        return parse_invitation(without_remarks(ran.output));
    const std::string command = std::string("sudo ") + (port == "5432" ? "" : "env " + chosen + " ") + "pg_hactl invite";
    if (::isatty(STDIN_FILENO))
        return parse_invitation(typed_in(host, command));
    throw Failure("no invitation: ssh to " + host + " failed: " + os::last_lines(ran.output),
                  "Run \"" + command + "\" there, and give the line that it prints to \"pg_hactl join --invitation=-\".");
}

Invitation ask_for_invitation(Session &member) {
    const auto secret = ask_for_secret(member);
    const Conninfo login(member.value("SELECT pg_catalog.current_setting('pg_ha.replication_conninfo')"));
    if (!secret || login.get("user").empty() || login.get("passfile").empty())
        throw Failure(member.server() + " has no invitation for others", "Only a superuser can ask for one, and \"pg_hactl create\" makes what it needs.");
    return {text_of(*secret), login.get("user"), password_in(member.value("SELECT pg_catalog.pg_read_file($1)", {login.get("passfile")}))};
}

int run_invite(const InviteOptions &options) {
    const LocalServer server = find_local_server(options.directory);
    Session member(server.conninfo());
    const auto secret = ask_for_secret(member);
    if (!secret)
        throw Failure(server.name() + " is no member of a cluster", "Make a cluster first: pg_hactl create.");
    Session session(login_of(member));
    const std::string role = session.value("SELECT CURRENT_USER");
    std::cout << to_text({text_of(*secret), role, session.password()}) << "\n";
    return exit_done;
}

Action invite_command(CommandLine &line) {
    InviteOptions invite;
    line.option("pgdata,D", "DIRECTORY", invite.directory, local_directory_help);
    line.parse({
        .description = "pg_hactl invite prints the invitation that \"pg_hactl join\" needs on another host. Keep it\n"
                       "private: it contains the cluster secret, with which any server can join the cluster.",
        .usage = {"[-D DIRECTORY]"},
        .exit_status = "0 success, 1 this host has no member, 3 the server is unreachable,\n"
                       "4 invalid command line.",
    });
    invite.directory = absolute_if_given(invite.directory);
    return [invite] { return run_invite(invite); };
}

} // namespace pg_ha::cli
