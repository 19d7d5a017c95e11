// SPDX-License-Identifier: PostgreSQL
#include "console.hpp"

#include "router/client/client.hpp"
#include "console_tables.hpp"
#include "os/log.hpp"
#include "os/user_text.hpp"

#include <boost/algorithm/string/case_conv.hpp>

#include <csignal>
#include <iomanip>
#include <sstream>

namespace pg_ha::router {

namespace {

constexpr std::size_t console_input_bytes_max = 65536;

Error unknown_command() {
    return {"42601", "unrecognized command for the console of pg_ha_router", "",
            "Use SHOW HELP, PAUSE [database], RESUME [database], RECONNECT [database], KILL_CLIENT id or RELOAD."};
}

// Drivers test a connection with an empty query or a comment.
std::vector<std::string> words_of_command(std::string_view text) {
    std::istringstream input{std::string(text.substr(0, text.find_last_not_of("; \t\r\n") + 1))};
    std::vector<std::string> words;
    for (std::string word; input >> std::quoted(word);)
        word.starts_with("--") ? (void)std::getline(input, word) : words.push_back(word);
    return words;
}

} // namespace

Console::Console(ClientContext &context, Stream &client, std::string role, bool is_superuser,
                 std::function<void()> ended)
    : context_(context), client_(client), role_(std::move(role)), is_superuser_(is_superuser), ended_(std::move(ended)),
      pause_timer_(context.cluster.io()) {
    const auto received = [this](std::string_view bytes) {
        input_ += bytes;
        advance();
    };
    client_.start({received, [this](const std::string &) { ended_(); }, [this] { advance(); }});
    advance();
}

// A client that does not read its answers gets no further ones.
void Console::advance() {
    std::string_view rest = input_;
    for (client_.send(output_); !pause_timer_.is_running() && client_.drain(); client_.send(output_)) {
        const std::optional<Piece> piece = frames_.next(rest, console_input_bytes_max);
        if (frames_.broken() || (piece && (piece->type == 'X' || !piece->whole())))
            return ended_();
        if (!piece)
            break;
        take_message(*piece);
    }
    input_.erase(0, input_.size() - rest.size());
    client_.set_reading(input_.size() < console_input_bytes_max);
}

void Console::take_message(const Piece &piece) {
    if (piece.type == 'S') {
        skips_to_sync_ = false;
        put_message(output_, 'Z', "I");
    } else if (std::string_view body = piece.body(); piece.type == 'Q' && !skips_to_sync_) {
        run(take_string(body));
    } else if (!std::exchange(skips_to_sync_, true)) {
        put_error(output_, "ERROR",
                  {"0A000", "the console of pg_ha_router takes only simple queries", "",
                   "Turn off prepared statements in the driver, as for PgBouncer's console."});
    }
}

void Console::run(std::string_view text) {
    const std::vector<std::string> words = words_of_command(text);
    if (words.empty()) {
        put_message(output_, 'I', "");
        return put_message(output_, 'Z', "I");
    }
    const std::string command = boost::to_upper_copy(words[0]);
    const std::string argument = words.size() > 1 ? words[1] : "";
    // Drivers set these when they connect. They change nothing that the console prints.
    for (const char *name : {"application_name", "client_encoding", "datestyle", "extra_float_digits", "timezone"})
        if (command == "SET" && boost::to_lower_copy(argument).starts_with(name))
            return complete(command);
    if (words.size() > 2 || (words.size() == 2 && argument.empty()))
        return fail(unknown_command());
    if (command != "SHOW")
        return administer(command, argument);
    put_console_table(output_, context_, boost::to_upper_copy(argument)) ? complete(command) : fail(unknown_command());
}

void Console::administer(const std::string &command, const std::string &argument) {
    Pooling &pooling = context_.pooling;
    const bool takes_database = command == "PAUSE" || command == "RESUME" || command == "RECONNECT";
    if (!takes_database && command != (argument.empty() ? "RELOAD" : "KILL_CLIENT"))
        return fail(unknown_command());
    if (!is_superuser_)
        return fail({"42501", "permission denied for " + command, "", "Connect as a superuser."});
    if (takes_database && !argument.empty() && !pooling.work().databases().contains(argument))
        return fail({"3D000", "database \"" + os::excerpt(argument) + "\" has no pool", "", "See SHOW DATABASES."});
    if (command == "RESUME" && !argument.empty() && pooling.is_paused(""))
        return fail({"55000", "all databases are paused", "", "Use RESUME without a name."});
    write_log(LogLevel::info, "", "console: " + command + " " + os::excerpt(argument) + " by " + os::excerpt(role_));
    if (command == "KILL_CLIENT")
        return kill_client(argument);
    if (command == "PAUSE") {
        pooling.pause(argument);
        return finish_pause(argument);
    }
    if (command == "RELOAD")
        kill(getpid(), SIGHUP);
    else
        command == "RESUME" ? pooling.resume(argument) : pooling.reconnect(argument);
    complete(command);
}

void Console::kill_client(const std::string &id) {
    for (const auto &[key, client] : context_.by_cancel_key) {
        if (client->relay() == nullptr || std::to_string(key >> 32) != id)
            continue;
        client->end_now({"57P01", "terminating connection due to administrator command"});
        return complete("KILL_CLIENT");
    }
    fail({"42704", "client \"" + os::excerpt(id) + "\" does not exist", "", "Use an id from SHOW CLIENTS."});
}

// A client that listens or holds a lock may never give its backend back.
void Console::finish_pause(const std::string &database) {
    if (!context_.pooling.is_paused(database))
        return fail({"57014", "another console has resumed the pools"});
    std::size_t shared = 0;
    std::size_t kept = 0;
    context_.pooling.for_each_backend([&](const Server &, const PoolName &name, const PooledBackend &backend) {
        if (database.empty() || name.database == database)
            (backend.is_kept && backend.state == BackendState::active ? kept : shared)++;
    });
    if (shared > 0)
        return pause_timer_.start(std::chrono::milliseconds(10), [this, database] {
            finish_pause(database);
            advance();
        });
    for (const auto &[key, client] : context_.by_cancel_key)
        if (const Relay *relay = client->relay();
            relay != nullptr && !relay->core().identity().is_pooled() &&
            (database.empty() || pool_name_of(relay->core().identity().parameters()).database == database))
            kept++;
    if (kept > 0)
        put_error(output_, "WARNING",
                  {"01000", "clients that keep a backend are not paused: " + std::to_string(kept), "",
                   "SHOW CLIENTS lists them, and KILL_CLIENT ends one."});
    complete("PAUSE");
}

void Console::complete(std::string_view tag) {
    put_message(output_, 'C', zero_terminated(tag));
    put_message(output_, 'Z', "I");
}

void Console::fail(const Error &error) {
    put_error(output_, "ERROR", error);
    put_message(output_, 'Z', "I");
}

} // namespace pg_ha::router
