// SPDX-License-Identifier: PostgreSQL
//
// A model of PostgreSQL with pg_ha, as a session sees it. Its SQL is BEGIN, COMMIT, ROLLBACK, "WRITE <row>" and
// "INSERT <row>".
#pragma once

#include "router/session/export.hpp"

#include <algorithm>
#include <utility>
#include <vector>

namespace pg_ha::router::model {

inline std::string message(char type, std::string_view body = "") {
    std::string bytes;
    put_message(bytes, type, body);
    return bytes;
}

inline std::string login_packet(std::string_view parameters, std::uint32_t version = 0x30000) {
    std::string packet;
    routing::encode(packet, static_cast<std::uint32_t>(parameters.size() + 9));
    routing::encode(packet, version);
    return packet.append(parameters) + '\0';
}

inline StartupPacket startup_of_app() {
    return parse_startup(login_packet(zero_terminated("user") + zero_terminated("app")));
}

inline std::string query(std::string_view sql) { return message('Q', zero_terminated(sql)); }
inline std::string parse(std::string_view name, std::string_view sql) {
    return message('P', zero_terminated(name) + zero_terminated(sql));
}
inline std::string run(std::string_view name) { return message('B', zero_terminated(name)) + message('E'); }

struct Commit {
    routing::ConnectionId connection;
    std::uint64_t request;
    std::vector<std::string> rows;
    std::uint32_t after_messages;
    std::string unsent;
    bool simple;
    std::size_t answered_from; // the offset in its backend's output from which a client can know of it
};

struct Database {
    std::vector<Commit> wal;
    bool searches_outcomes = true;
    routing::Capabilities capabilities = routing::own_capabilities;
    bool reports_contracts = true; // a real server leaves out those that are too large
    bool attaches_statements = true;
    std::size_t stored_clients_max = 3;
    std::uint64_t server_start = 1;
    bool refuses_logins = false;
    bool replays = false;
    bool finishes = false;    // pg_ha.replay_transactions = finish
    bool disconnects = false; // pg_ha.on_lost_transaction

    // "TAKE <name>" stores this value in a row, and returns that row. To blind the router's comparison, it can return
    // the first row of that name instead.
    int value = 0;
    bool hides_changes = false;
    std::map<std::string, std::string> first_reads;

    std::size_t copies_of(const std::string &row) const {
        std::size_t count = 0;
        for (const Commit &commit : wal)
            count += static_cast<std::size_t>(std::ranges::count(commit.rows, row));
        return count;
    }
};

class Server {
public:
    explicit Server(Database &database) : database_(database) {}

    std::string output; // all that it has ever sent
    routing::ConnectionId connection;
    std::map<std::string, std::string> statements;
    std::uint32_t signature = 7;
    routing::Pin listed_pin = routing::Pin::none;
    bool checks_locks = false;

    void receive(std::string_view bytes) {
        if (!std::exchange(started_, true))
            bytes.remove_prefix(parse_startup(bytes).size);
        while (const std::optional<Piece> piece = frames_.next(bytes))
            if (piece->first)
                handle(piece->type, piece->body());
    }

    template <class Message> void report(const Message &content) {
        std::string body;
        routing::encode_message(body, content);
        send(routing::message_type, body);
    }

private:
    void send(char type, std::string_view body = "") {
        output += message(type, body);
        messages_++;
        if (std::string_view("12C").find(type) != std::string_view::npos) {
            tail_ += message(type, body);
        } else {
            tail_.clear();
            before_tail_ = messages_;
        }
    }

    void ready() {
        output += message('Z', {&status_, 1});
        request_++;
        messages_ = before_tail_ = 0;
        tail_.clear();
        lost_ = lost_ && status_ != 'I';
    }

    void commit(const std::string &tag, bool simple) {
        if (!rows_.empty())
            database_.wal.push_back({connection, request_, std::exchange(rows_, {}), before_tail_,
                                     tail_ + (tag.empty() ? "" : message('C', zero_terminated(tag))), simple,
                                     output.size()});
    }

    bool fail(const char *sqlstate) {
        put_error(output, "ERROR", {sqlstate, "failed"});
        before_tail_ = ++messages_;
        rows_.clear();
        status_ = status_ == 'I' ? 'I' : 'E';
        return false;
    }

    bool execute(const std::string &sql, bool simple) {
        if (sql.empty()) {
            send('I');
            return true;
        }
        const bool was_lost = lost_ && status_ == 'T';
        const bool ends = sql == "COMMIT" || sql == "ROLLBACK";
        if (was_lost && sql != "ROLLBACK") {
            status_ = ends ? 'I' : status_;
            return fail("40001");
        }
        if (status_ == 'E' && !ends)
            return fail("25P02");
        const std::string tag = status_ == 'E' ? "ROLLBACK" : sql.substr(0, sql.find(' '));
        status_ = ends ? 'I' : sql == "BEGIN" ? 'T' : status_;
        lost_ = sql == "BEGIN" ? std::exchange(expects_lost_, false) : lost_;
        if (tag == "ROLLBACK")
            rows_.clear();
        if (tag == "WRITE" || tag == "INSERT") {
            rows_.push_back(sql);
            if (sql.back() % 2 == 0)
                send('D', sql);
        }
        if (tag == "TAKE") {
            const std::string &row = rows_.emplace_back(sql + " = " + std::to_string(database_.value));
            send('D', database_.hides_changes ? database_.first_reads.emplace(sql, row).first->second : row);
        }
        if (status_ == 'I' && (simple || ends))
            commit(tag, simple);
        send('C', zero_terminated(tag == "INSERT" ? "INSERT 0 1" : tag));
        return true;
    }

    void resume(const routing::Resume &resume) {
        routing::Outcome outcome;
        for (const Commit &each : database_.wal)
            if (database_.searches_outcomes && resume.first_unanswered != 0 && each.connection == resume.previous &&
                each.request >= resume.first_unanswered)
                outcome = {routing::Verdict::committed,
                           false,
                           each.request,
                           {each.after_messages, each.unsent, each.simple, false}};
        expects_lost_ = resume.in_transaction && outcome.verdict != routing::Verdict::committed;
        report(outcome);
    }

    // Unlike a real backend, it forgets any client, not the oldest.
    void store_statements(std::uint64_t client) {
        std::map<std::string, std::string> &stored = stored_[client] = statements;
        stored.erase("");
        if (stored.empty())
            stored_.erase(client);
        if (stored_.size() <= database_.stored_clients_max)
            return;
        const auto forgotten = stored_.begin()->first != client ? stored_.begin() : std::next(stored_.begin());
        report(routing::StatementsForgotten{forgotten->first});
        stored_.erase(forgotten);
    }

    void attach(routing::Attach given) {
        if (!database_.attaches_statements)
            given = {.resume = given.resume, .pin = given.pin};
        if (given.drops_statements || given.statements_of != 0)
            std::erase_if(statements, [](const auto &entry) { return !entry.first.empty(); });
        if (!given.drops_statements && given.statements_of != 0)
            statements.merge(stored_.at(given.statements_of));
        for (routing::AttachedStatement each; routing::decode(given.statements, each);) {
            using Action = routing::AttachedStatement::Action;
            const std::string name(each.name);
            if (each.action == Action::drop || given.statements_of != 0)
                statements.erase(name);
            if (each.action == Action::define)
                statements.emplace(name, each.text);
        }
        if (given.statements_of != 0)
            store_statements(given.statements_of);
        if (routing::Resume wanted; routing::decode_message(given.resume, wanted))
            resume(wanted);
        send('3');
        messages_ = before_tail_ = 0;
        tail_.clear();
        listed_pin = given.pin;
        checks_locks = given.locked_since.timeline != 0;
    }

    void greet(std::string_view encoded) {
        routing::Request request;
        routing::decode_fields(encoded, request);
        connection = request.connection;
        report(routing::Welcome{"cluster", "", database_.capabilities});
        if (database_.refuses_logins)
            return put_error(output, "FATAL", {"28P01", "wrong password"});
        send('R', std::string(4, '\0'));
        send('K', "pid_key_");
        if (request.pooled)
            report(routing::Admitted{.server_start = database_.server_start});
        if (!request.resumes)
            finish_login();
    }

    void finish_login() {
        if (database_.finishes)
            report(routing::Started{{.timeline = 1}});
        if (database_.replays || database_.disconnects || database_.finishes)
            report(routing::Mobility{.may_replay = database_.replays,
                                     .ends_with_transaction = database_.disconnects,
                                     .may_finish = database_.finishes});
        ready();
    }

    void handle(char type, std::string_view body) {
        if (routing::Hello hello; type == routing::message_type && routing::decode_message(body, hello))
            return greet(hello.request);
        if (routing::Resume wanted; type == routing::message_type && routing::decode_message(body, wanted)) {
            resume(wanted);
            return finish_login();
        }
        if (routing::AttachedStatement given; type == routing::message_type && routing::decode_message(body, given))
            return void(statements[""] = given.text);
        if (routing::Attach given; type == routing::message_type && routing::decode_message(body, given))
            return attach(given);
        const std::string first(take_string(body));
        if (type == 'S') {
            if (!std::exchange(skipping_, false) && status_ == 'I')
                commit("", false);
            ready();
        } else if (skipping_) {
            return;
        } else if (type == 'Q') {
            execute(first, true);
            ready();
        } else if (type == 'P' && !first.empty() && statements.contains(first)) {
            skipping_ = !fail("42P05");
        } else if (type == 'P') {
            statements[first] = take_string(body);
            std::string encoded;
            routing::encode(encoded, signature);
            if (database_.reports_contracts)
                routing::encode_fields(encoded, routing::Contract{});
            send('1', encoded);
        } else if (type == 'B' && !statements.contains(first)) {
            skipping_ = !fail("26000");
        } else if (type == 'B') {
            portal_ = statements[first];
            send('2');
        } else if (type == 'E') {
            skipping_ = !execute(portal_, false);
        } else if (type == 'C' && first.substr(1) != routing::attach_name) {
            statements.erase(first.substr(1));
            send('3');
        }
    }

    Database &database_;
    Framer frames_;
    bool started_ = false;
    bool skipping_ = false;
    bool expects_lost_ = false;
    bool lost_ = false;
    char status_ = 'I';
    std::string portal_;
    std::map<std::uint64_t, std::map<std::string, std::string>> stored_;
    std::vector<std::string> rows_;
    std::uint64_t request_ = 0;
    std::uint32_t messages_ = 0;
    std::uint32_t before_tail_ = 0;
    std::string tail_;
};

// A session between a client and its successive backends.
class Bench {
public:
    explicit Bench(SessionOptions options = {}, Counters *shared = nullptr)
        : session(startup_of_app(), std::move(options), shared != nullptr ? *shared : counters) {}

    Database database;
    Counters counters;
    Session session;
    std::array<std::optional<Server>, 2> servers;
    std::uint32_t signature = 7; // of the next backend

    // The backends read all that was sent. At most this much of their output arrives. Returns false if nothing moved.
    bool step(std::size_t bytes_max = SIZE_MAX) {
        const bool has_moved = step_at(0, bytes_max);
        return step_at(1, bytes_max) || has_moved;
    }

    bool step_at(Place place, std::size_t bytes_max) {
        std::optional<Server> &server = servers[place];
        if (session.wants_backend(place)) {
            server.emplace(database).signature = signature;
            arrived_[place] = 0;
            session.release(place);
            session.log_in(place, backends_[place], {.id = {1, ++connections_}});
        }
        if (!server)
            return false;
        const std::string sent = std::exchange(session.core().backend(place).to_server, "");
        if (!sent.empty())
            server->receive(sent);
        const std::string part = server->output.substr(arrived_[place], bytes_max);
        arrived_[place] += part.size();
        session.from_server(place, part);
        return !sent.empty() || !part.empty();
    }

    Server &server_at(Place place) { return *servers[place]; } // NOLINT(bugprone-unchecked-optional-access)

    // The types of the messages that the client gets until nothing moves, with the SQLSTATE of errors.
    std::string settle() {
        while (step()) {
        }
        return received();
    }

    std::string received() {
        std::string types;
        std::string_view bytes = session.to_client();
        for (Framer frames; const std::optional<Piece> piece = frames.next(bytes);)
            types += piece->type == 'E' ? "E(" + read_error(piece->body()).sqlstate + ")" : std::string{piece->type};
        session.to_client().clear();
        return types;
    }

    std::string ask(const std::string &request) {
        session.from_client(request);
        return settle();
    }

    // A commit can be lost with its server only if nothing that follows it has been sent.
    void crash(bool loses_commits) {
        const Place place = session.core().main_place();
        while (loses_commits && session.core().backend(place).is_open() && !database.wal.empty() &&
               database.wal.back().connection == server_at(place).connection &&
               database.wal.back().answered_from >= arrived_[place])
            database.wal.pop_back();
        session.server_lost(place, Loss::silent);
    }

private:
    std::array<Backend, 2> backends_;
    std::array<std::size_t, 2> arrived_{};
    std::uint64_t connections_ = 0;
};

} // namespace pg_ha::router::model
