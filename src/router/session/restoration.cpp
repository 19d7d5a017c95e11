// SPDX-License-Identifier: PostgreSQL
#include "restoration.hpp"

namespace pg_ha::router {

// Each statement is a request of its own, so that a failure affects no other. A Query drops the unnamed statement,
// which therefore follows the others.
Restoration::Restoration(const Statements &statements, bool in_transaction, std::string &to_server) {
    for (auto entry = statements.all().rbegin(); entry != statements.all().rend(); ++entry) {
        const std::string &message = entry->second.message;
        if (message.empty())
            continue;
        to_server += message;
        if (message[0] == 'P')
            put_message(to_server, 'S', "");
        steps_.push_back({true, entry->first, entry->second.signature});
    }
    if (in_transaction) {
        put_message(to_server, 'Q', zero_terminated("BEGIN"));
        steps_.push_back({false});
    }
}

Restoration::Restoration(const Statements &statements, const StatementNames &outdated, std::string &to_server) {
    for (const std::string &name : outdated) {
        put_message(to_server, 'C', "S" + zero_terminated(name));
        const auto found = statements.all().find(name);
        const bool prepares = found != statements.all().end() && found->second.message.starts_with('P');
        if (prepares)
            to_server += found->second.message;
        put_message(to_server, 'S', "");
        steps_.push_back({prepares, name, prepares ? found->second.signature : 0});
    }
}

bool Restoration::from_server(const Piece &piece, Statements &statements, std::string &to_server) {
    if (is_done() || !piece.first)
        return true;
    const Step &step = steps_.front();
    std::string_view body = piece.body();
    if (piece.type == 'Z') {
        steps_.pop_front();
    } else if (piece.type == 'E') {
        if (!step.prepares || is_transient(error_field(body, 'C')))
            return false;
        statements.remove(step.name);
    } else if (std::uint32_t signature = 0;
               piece.type == '1' && routing::decode(body, signature) && signature != step.signature) {
        statements.remove(step.name);
        put_message(to_server, 'C', "S" + zero_terminated(step.name));
        put_message(to_server, 'S', "");
        steps_.push_back({false});
    }
    return true;
}

} // namespace pg_ha::router
