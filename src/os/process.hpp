// SPDX-License-Identifier: PostgreSQL
//
// Other programs, run to their end and heard; and the wish to stop, which ends them at once.  Killing any
// of them at any moment is allowed: every step of the helper can be done again.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace pg_ha::os {

bool is_root(); // we were started as root

struct Stopped {}; // thrown when somebody wants the server to stop

void listen_for_stop();  // SIGTERM, SIGINT, SIGQUIT
void leave_if_stopped(); // throws Stopped
void forget_stop();      // lets a cleanup run programs, until the next signal
void wait_a_second();    // throws Stopped

void say(const std::string &line); // to the server's log

// Changes to this process's environment. A variable without a value is removed.
using Environment = std::map<std::string, std::optional<std::string>>;

struct Command {
    Command(std::vector<std::string> all, Environment changes = {}) : words(std::move(all)), environment(std::move(changes)) {}
    Command(std::initializer_list<std::string> all) : words(all) {}
    void add(const std::vector<std::string> &more) { words.insert(words.end(), more.begin(), more.end()); }

    std::vector<std::string> words; // the first is the program's path
    Environment environment;
    std::string directory; // empty: this process's, or "/" if the program could not return there
    int errors = -1;       // a descriptor for standard error; -1: it is a part of the output
};
void replace_process(const Command &command); // returns only if that has failed

struct Ran {
    int status = 0; // 0: success
    std::string output;
};
enum class Echo { on,
                  off };
// What to do with a line that a program says: keep and echo it, drop it, or keep it and end the program there,
// which counts as success.
enum class Heard { a_line,
                   progress,
                   enough };
using Hear = std::function<Heard(const std::string &line)>;
// group: the program starts others of its own (pg_basebackup one for the WAL); when it ends, or we do, in
// whatever way, none of them stays behind.
enum class Family { single,
                    group };
// Standard input is empty, or the descriptor `input`; what it says goes to the server's log as well.  After `limit` it is ended, which is a
// failure.
Ran run(const Command &command, Echo echo = Echo::on, const Hear &hear = {},
        Family family = Family::single, std::chrono::seconds limit = std::chrono::hours(24 * 365), int input = -1);
// For a program that prints a value. Its standard error follows that output only if it has failed.
Ran query(Command command);
std::string last_lines(const std::string &output); // for messages

} // namespace pg_ha::os
