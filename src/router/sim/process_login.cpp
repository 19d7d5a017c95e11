// SPDX-License-Identifier: PostgreSQL
//
// A server process's login, and the router's own exchanges: Resume, Attach and CheckLogin.
#include "process.hpp"

namespace pg_ha::router::sim {

namespace {

std::string authentication_request(std::uint32_t code, std::string_view data = "") {
    std::string body;
    routing::encode(body, code);
    return body.append(data);
}

std::string setting_in(std::string_view settings) {
    routing::Settings decoded;
    routing::NamedValue setting;
    routing::decode_message(settings, decoded);
    routing::decode(decoded.values, setting);
    return std::string(setting.value);
}

} // namespace

std::size_t Process::other_backends(bool of_own_role) const {
    return static_cast<std::size_t>(std::ranges::count_if(member_.processes, [&](const Process &each) {
        return &each != this && each.is_backend() && (!of_own_role || each.role_name_ == role_name_);
    }));
}

bool Process::could_serve(std::string_view options, std::optional<std::size_t> secret_version) const {
    return is_pooled() && stage_ == Stage::ready && wait_ != Wait::exit && !input_has_ended_ && !request_.read_only &&
           request_.splitting == routing::Splitting::none && options_ == options && secret_version_ == secret_version;
}

void Process::greet(std::string_view encoded_request) {
    routing::decode_fields(encoded_request, request_);
    request_.client_facts = {};
    if (request_.purpose == routing::Purpose::cancel) {
        for (Process &each : member_.processes)
            if (each.request_.cancel_key == request_.cancel_key)
                each.cancel();
        return exit();
    }
    report(routing::Welcome{"cluster", "", routing::own_capabilities});
    if (request_.purpose == routing::Purpose::status) {
        stage_ = Stage::status;
        return send_status();
    }
    if (!request_.read_only && &member_ != database_.primary)
        return fatal({"57P03", "this server does not take writes at the moment"});
    secret_version_ = role().secret_version;
    if (role().password.empty())
        return admit();
    stage_ = Stage::sasl_first;
    secret_ = role().secret; // a later change of the password does not affect this login
    send('R', authentication_request(10, zero_terminated("SCRAM-SHA-256") + '\0'));
    flush();
}

void Process::authenticate(std::string_view body) {
    if (stage_ == Stage::sasl_first) {
        exchange_.client_first = body.substr(body.find(",,") + 2);
        exchange_.server_first = challenge_for(secret_, exchange_.client_first, "server");
        stage_ = Stage::sasl_final;
        send('R', authentication_request(11, exchange_.server_first));
        return flush();
    }
    exchange_.client_final = body;
    if (const std::optional<ScramKeys> keys = keys_from_exchange(exchange_, secret_.substr(secret_.rfind('$') + 1))) {
        send('R', authentication_request(12, server_final(exchange_, *keys)));
        return admit();
    }
    // A standby may have lagged, so a session that would end otherwise asks it once more.
    const int attempts_max = request_.resumes && &member_ != database_.primary ? 2 : 1;
    const auto refusal = std::tuple(database_.timeline, member_.port, request_.cancel_key, request_.resumes);
    network_.require(request_.cancel_key == 0 || ++database_.refused_credentials[refusal] <= attempts_max,
                     "the router does not repeat credentials that a server has refused");
    fatal({"28P01", "password authentication failed"});
}

void Process::admit() {
    send('R', authentication_request(0));
    const bool is_full = other_backends(false) >= database_.max_connections;
    if (is_full || other_backends(true) >= role().connection_limit) {
        (is_full ? member_.is_full_until : member_.at_limit_until) = network_.now() + 1s;
        member_.at_limit = is_full ? member_.at_limit : role().oid;
        database_.send_statuses();
        return fatal({"53300", "too many connections"});
    }
    if (request_.cancel_key == 0)
        request_.cancel_key = std::uint64_t{pid_} << 32;
    stage_ = Stage::resume;
    if (request_.resumes)
        return flush();
    finish_login();
}

void Process::finish_login() {
    std::string key;
    routing::encode(key, request_.cancel_key);
    send('K', key);
    report(routing::Started{database_.visible_on(member_)});
    if (request_.pooled)
        report_admission();
    reported_setting_ = "unreported";
    stage_ = Stage::ready;
    ready();
}

void Process::report_admission() {
    const bool is_reloaded = reloads_ != member_.reloads;
    const std::size_t fingerprint = std::hash<std::string>()(
        std::to_string(role().version) + " " + std::to_string(reloads_) + " " + std::to_string(member_.server_start) +
        (&member_ == database_.primary ? "p" : "s") + (is_reloaded ? "r" : ""));
    const routing::Relogin relogin = role().connection_limit == 0 || secret_version_ != role().secret_version
                                         ? routing::Relogin::refused
                                     : other_backends(true) >= role().connection_limit ? routing::Relogin::over_limit
                                                                                       : routing::Relogin::accepted;
    report(routing::Admitted{.fingerprint = fingerprint,
                             .is_repeatable = !is_reloaded && secret_version_ == role().secret_version,
                             .server_start = member_.server_start,
                             .pid = pid_,
                             .connections_max = static_cast<std::uint32_t>(database_.max_connections),
                             .role = role().oid,
                             .database = 1,
                             .relogin = relogin});
}

// Returns false if the process exits.
bool Process::resume(std::string_view body) {
    routing::Resume given;
    network_.require(routing::decode_message(body, given), "a server gets only messages that it can read");
    for (Process &previous : member_.processes) {
        if (&previous != this && previous.is_backend() && previous.request_.connection == given.previous) {
            previous.terminate();
            previous.was_kept_ = true; // PostgreSQL would wait for its exit
            previous.input_.clear();
        }
    }
    routing::Outcome outcome;
    for (std::size_t i = given.search_from.lsn; given.first_unanswered != 0 && i < database_.wal.size(); i++) {
        const Commit &each = database_.wal[i];
        const routing::CommitMark mark{.connection = each.connection,
                                       .request = each.request,
                                       .answer = {each.after_messages, each.unsent, each.ends_query}};
        if (routing::is_mark_of_unanswered(mark, given)) {
            routing::apply_mark(mark, routing::Verdict::committed, outcome);
            database_.confirm(last_commit_ = i + 1);
        }
    }
    report(outcome);
    if (routing::is_before(database_.visible_on(member_), given.position)) {
        fatal({"57P03", "cannot resume a session yet"});
        return false;
    }
    reported_setting_ = setting_ = setting_in(given.settings);
    expects_lost_ = routing::has_lost_transaction(given, outcome);
    return true;
}

void Process::attach(routing::Attach given) {
    network_.require(status_ == 'I' && rows_.empty(), "no session is attached inside a transaction");
    if (routing::PooledClient client; !given.client.empty() && routing::decode_fields(given.client, client)) {
        network_.require(owner_.empty() && !expects_lost_, "a backend has at most one client");
        request_.cancel_key = client.cancel_key;
        was_kept_ = false;
        last_commit_ = 0;
    }
    if (!given.resume.empty() && !resume(given.resume))
        return;
    if (!given.settings.empty())
        reported_setting_ = setting_ = setting_in(given.settings);
    attach_statements(given);
    replay_guard_.expect_replay(given.replay);
}

// It stores the statements of only two clients, so that it often forgets one.
void Process::attach_statements(routing::Attach given) {
    const std::uint64_t client = given.statements_of;
    network_.require(client == 0 || given.drops_statements || stored_.contains(client),
                     "a backend gets changes only for statements that it stores");
    if (given.drops_statements || client != 0)
        std::erase_if(statements_, [](const auto &entry) { return !entry.first.empty(); });
    if (!given.drops_statements && client != 0)
        statements_.merge(stored_[client]);
    for (routing::AttachedStatement each; routing::decode(given.statements, each);) {
        using Action = routing::AttachedStatement::Action;
        const std::string name(each.name);
        if (each.action == Action::drop || client != 0)
            statements_.erase(name);
        if (each.action == Action::define)
            statements_.emplace(name, each.text);
    }
    if (client == 0)
        return;
    stored_.erase(client);
    if (stored_.size() >= 2)
        report(routing::StatementsForgotten{stored_.extract(stored_.begin()).key()});
    if (statements_.size() > statements_.count(""))
        (stored_[client] = statements_).erase("");
}

} // namespace pg_ha::router::sim
