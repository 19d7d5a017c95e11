// SPDX-License-Identifier: PostgreSQL
//
// Attaching a session to a backend: the difference between the session's state and the backend's.
#include "backend.hpp"

#include <utility>

namespace pg_ha::router {

namespace {

void put_close(std::string &out, std::string_view name) { put_message(out, 'C', "S" + zero_terminated(name)); }

std::string set_command(std::string_view settings) {
    constexpr std::string_view digits = "0123456789abcdef";
    std::string command = "SET " + std::string(routing::settings_parameter) + " = '";
    for (const char byte : settings)
        command += {digits[static_cast<unsigned char>(byte) >> 4], digits[byte & 15]};
    return command + "'";
}

} // namespace

bool Backend::lacks_part_of(const SessionState &state, const AttachOptions &options) const {
    if (!has_settings_of(state) || applied_.statements != state.statements.version() || !applied_.doubtful.empty())
        return true;
    return takes_attach_ && (applied_.custom_settings_bytes != state.custom_settings.size() ||
                             (!applied_.sequences && !state.sequences.empty()) || applied_.pin != options.pin ||
                             options.start_time != 0);
}

bool Backend::attach(const SessionState &state, const AttachOptions &options) {
    if (in_transaction_)
        return false;
    const Statements &statements = state.statements;
    const auto lacks_unnamed = [&] {
        return options.needs_unnamed && applied_.unnamed != statements.unnamed().version;
    };
    if (lacks_part_of(state, options) || (lacks_unnamed() && statements.find("") != nullptr)) {
        const std::optional<StatementNames> changed = statements.changed_since(applied_.statements);
        StatementNames names = changed ? *changed : statements.changed_since(0).value_or(StatementNames());
        names.merge(applied_.doubtful);
        if (takes_attach_)
            send_attach(state, options, !changed, names);
        else
            send_without_attach(state, !changed);
        for (const std::string &name : names)
            prepare_again(name, statements.find(name));
        applied_ = {state.settings_version,
                    statements.version(),
                    applied_.unnamed,
                    {},
                    state.custom_settings.size(),
                    true,
                    options.pin};
    }
    if (lacks_unnamed()) {
        prepare_again("", statements.find(""));
        applied_.unnamed = statements.unnamed().version;
    }
    if (options.begins_block)
        send_query("BEGIN");
    return !steps_.empty();
}

// Leaves the statements without a contract in `names`.
void Backend::send_attach(const SessionState &state, const AttachOptions &options, bool drops_statements,
                          StatementNames &names) {
    std::string statements;
    const auto add = [&](const std::string &name) {
        const Statement *statement = state.statements.find(name);
        if (statement == nullptr ? name.empty() : statement->contract().empty())
            return false;
        routing::encode(statements,
                        statement == nullptr
                            ? routing::AttachedStatement{name}
                            : routing::AttachedStatement{name, statement->text(), statement->message.starts_with('Q'),
                                                         statement->contract()});
        return true;
    };
    std::erase_if(names, add);
    const Version unnamed = state.statements.unnamed().version;
    const bool has_unnamed = options.needs_unnamed && applied_.unnamed != unnamed && add("");
    const std::string_view own_name = has_unnamed ? "" : routing::attach_command;
    const std::string sequences = applied_.sequences ? "" : state.encoded_sequences();
    put_message(to_server, 'P', zero_terminated(own_name) + zero_terminated(routing::attach_command) + '\0' + '\0');
    put_routing(to_server,
                routing::Attach{has_settings_of(state) ? std::string_view() : state.settings,
                                std::string_view(state.custom_settings).substr(applied_.custom_settings_bytes),
                                drops_statements, statements, sequences, options.pin, options.start_time});
    if (has_unnamed)
        applied_.unnamed = unnamed;
    else
        put_close(to_server, own_name);
    probe();
}

// For a server of release 1.2. Only its readers take settings after the login.
void Backend::send_without_attach(const SessionState &state, bool drops_statements) {
    if (!has_settings_of(state) && is_reader_)
        send_query(set_command(state.settings));
    if (drops_statements)
        send_query("DEALLOCATE ALL");
}

// Where release 1.2 is involved, the client's message is sent again, and only the result's types can be compared. Each
// statement is a request of its own, so that a failure affects no other. Null only closes the statement.
void Backend::prepare_again(const std::string &name, const Statement *statement) {
    const std::string message = statement != nullptr ? statement->typed_message() : "";
    put_close(to_server, name);
    if (message.empty() || (is_reader_ && message.starts_with('Q')))
        return probe();
    to_server += message;
    if (message.starts_with('Q'))
        applied_.unnamed.reset();
    else
        put_message(to_server, 'S', "");
    steps_.push_back({Step::Kind::preparation, name, std::string(statement->signature())});
}

// A reader's own change of the settings never becomes the session's.
void Backend::note_answered(const SessionState &state) {
    if (!is_reader_)
        applied_.settings = state.settings_version;
    applied_.statements = state.statements.version();
    applied_.unnamed = state.statements.unnamed().version;
    applied_.custom_settings_bytes = state.custom_settings.size();
    applied_.sequences = true;
}

StatementNames Backend::take_refused_statements() { return std::exchange(refused_statements_, {}); }

} // namespace pg_ha::router
