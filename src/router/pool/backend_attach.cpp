// SPDX-License-Identifier: PostgreSQL
//
// Attaching a session to a backend: the difference between the session's state and the backend's.
#include "backend.hpp"

#include "router/protocol/invariant.hpp"

#include <algorithm>
#include <utility>

namespace pg_ha::router {

namespace {

routing::AttachedStatement definition_of(std::string_view name, const Statement &statement) {
    return {.name = name,
            .text = statement.text(),
            .from_sql = statement.message().starts_with('Q'),
            .contract = statement.contract(),
            .digest = {reinterpret_cast<const char *>(statement.digest().data()), statement.digest().size()},
            .version = statement.version};
}

// Leaves the definitions without a contract in `steps`.
std::string take_encoded(std::vector<HeldStatements::Step> &steps, const Statements &statements) {
    std::size_t bytes = 0; // growing to megabytes would cost more than the encoding
    for (const HeldStatements::Step &step : steps)
        if (const Statement *statement = statements.find(step.name))
            bytes += statement->message().size() + statement->contract().size() + 128;
    std::string list;
    list.reserve(bytes);
    std::erase_if(steps, [&](const HeldStatements::Step &step) {
        const Statement *defined = step.action == HeldStatements::Action::define ? statements.find(step.name) : nullptr;
        if (defined != nullptr && defined->contract().empty())
            return false;
        routing::encode(list, defined != nullptr ? definition_of(step.name, *defined)
                                                 : routing::AttachedStatement{step.action, step.name});
        return true;
    });
    return list;
}

} // namespace

bool Backend::attach(const SessionState &state, const AttachOptions &options) {
    if (in_transaction_)
        return false;
    const Statements &statements = state.statements;
    const std::uint64_t client = options.client.cancel_key;
    HeldStatements &held = applied_.statements;
    HeldStatements::Difference difference =
        held.stores ? held.load(statements, client, was_attached_to(client)) : held.change_to(statements);
    send_attach(state, options, difference);
    for (const HeldStatements::Step &step : difference.steps)
        prepare_again(step.name, statements.find(step.name));
    // The query drops the unnamed statement, which this transaction may still use.
    if (options.continues_block)
        send_query("BEGIN");
    if (options.needs_unnamed && applied_.unnamed != statements.unnamed().version) {
        restore_unnamed(statements.find(""));
        applied_.unnamed = statements.unnamed().version;
    }
    if (options.begins_block)
        send_query("BEGIN");
    else if (options.pipelines && std::ranges::count(steps_, Step::Kind::preparation, &Step::kind) == 0)
        return false;
    if (!steps_.empty() && steps_.back().kind == Step::Kind::closing)
        probe();
    return !steps_.empty();
}

void Backend::send_attach(const SessionState &state, const AttachOptions &options,
                          HeldStatements::Difference &difference) {
    const routing::Mobility &mobility = reports_.mobility;
    const bool changes_client =
        !was_attached_to(options.client.cancel_key) ||
        (is_pooled() && !mobility.keeps_backend &&
         options.client.uses_unlogged_tables != (mobility.pin == routing::Pin::unlogged_tables));
    const std::string statements = take_encoded(difference.steps, state.statements);
    routing::Attach attach{.resume = options.resume,
                           .replaces_custom_settings = applied_.custom_settings != state.custom_settings,
                           .drops_statements = difference.drops_all,
                           .statements = statements,
                           .replaces_sequences =
                               changes_client || (!is_read_only_ && applied_.sequences != state.sequences_version),
                           .pin = options.pin,
                           .former_statements = difference.former_statements,
                           .statements_of = difference.statements_of,
                           .start_time = options.start_time,
                           .replay = options.replay,
                           .locked_since = options.locked_since};
    if (has_settings_of(state) && attach == routing::Attach{.pin = applied_.pin})
        return;
    std::string client;
    if (changes_client) {
        routing::PooledClient next = options.client;
        if (has_settings_of(state) && options.resume.empty())
            next.settings = state.settings;
        next.statements = static_cast<std::uint32_t>(state.statements.named().size());
        put_fields(client, next);
        if (std::exchange(has_parsed_, false))
            send_close('S', ""); // a request that fails early would not replace it
        applied_.unnamed = 0;
    }
    const std::string sequences = attach.replaces_sequences && !is_read_only_ ? state.encoded_sequences() : "";
    attach.client = client;
    attach.sequences = sequences;
    if (!has_settings_of(state) && options.resume.empty() && !is_injected(InjectedBug::settings_not_attached))
        attach.settings = state.settings;
    if (attach.replaces_custom_settings)
        attach.custom_settings = state.custom_settings;
    announce_attach();
    if (!statements.empty())
        to_server.reserve(to_server.size() + statements.size() + 4096); // the client's request follows
    put_routing(to_server, attach);
    awaits_outcome_ = !options.resume.empty();
    applied_.client = options.client.cancel_key;
    applied_.settings = state.settings;
    applied_.custom_settings = state.custom_settings;
    applied_.sequences = state.sequences_version;
    applied_.pin = options.pin;
}

void Backend::send_close(char kind, std::string_view name) {
    const std::size_t start = begin_message(to_server, 'C');
    ((to_server += kind) += name) += '\0';
    end_message(to_server, start);
    steps_.push_back({Step::Kind::closing});
}

void Backend::announce_attach() { send_close(is_pooled_ ? 'S' : 'P', routing::attach_name); }

void Backend::check_login() {
    reports_.admitted.is_repeatable = false;
    announce_attach();
    put_routing(to_server, routing::CheckLogin{});
    put_message(to_server, 'H', "");
}

void Backend::restore_unnamed(const Statement *statement) {
    if (statement == nullptr || statement->contract().empty())
        return prepare_again("", statement);
    put_message(to_server, 'P', '\0' + zero_terminated(routing::unnamed_command) + '\0' + '\0');
    put_routing(to_server, definition_of("", *statement));
    probe();
}

// For a statement whose contract was too large: the client's message is sent again, and only the result's types can be
// compared. Each statement is a request of its own, so that a failure affects no other. Null only closes the statement.
void Backend::prepare_again(const std::string &name, const Statement *statement) {
    put_message(to_server, 'C', "S" + zero_terminated(name));
    if (statement == nullptr || (is_reader_ && statement->message().starts_with('Q')))
        return probe();
    to_server += statement->message();
    if (statement->message().starts_with('Q'))
        applied_.unnamed.reset();
    else
        put_message(to_server, 'S', "");
    steps_.push_back({Step::Kind::preparation, name, std::string(statement->signature())});
}

// A reader's own change of the settings never becomes the session's.
void Backend::note_answered(const SessionState &state) {
    if (!is_reader_)
        applied_.settings = state.settings;
    applied_.statements.note_equal(state.statements);
    applied_.unnamed = state.statements.unnamed().version;
    applied_.custom_settings = state.custom_settings;
    applied_.sequences = state.sequences_version;
}

StatementNames Backend::take_refused_statements() { return std::exchange(refused_statements_, {}); }

} // namespace pg_ha::router
