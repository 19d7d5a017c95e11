// SPDX-License-Identifier: PostgreSQL
#include "request_shape.hpp"

#include <boost/algorithm/string/predicate.hpp>

#include <utility>

namespace pg_ha::router {

bool RequestShape::last_begins_with(std::string_view word) const {
    return boost::istarts_with(last_text.substr(std::min(last_text.find_first_not_of(" \t\r\n"), last_text.size())),
                               word);
}

RequestShape shape_of(const Request &request, const Statements &statements) {
    RequestShape shape;
    const auto add_to_key = [&shape](std::string_view text) {
        shape.key = shape.key * 31 + std::hash<std::string_view>()(text);
    };
    bool has_parse = false;
    std::string_view bytes = request.bytes;
    for (Framer frames; const std::optional<Piece> piece = frames.next(bytes);) {
        if (!piece->first)
            continue;
        std::string_view body = piece->body();
        shape.statements_run += piece->type == 'Q' || piece->type == 'B' ? 1 : 0;
        shape.has_flush = shape.has_flush || piece->type == 'H';
        shape.only_fetches = shape.only_fetches && (piece->type == 'E' || piece->type == 'C' || piece->type == 'S');
        if (piece->type == 'Q' || piece->type == 'P') {
            has_parse = true;
            if (piece->type == 'P')
                take_string(body); // the name
            shape.last_text = body;
            add_to_key(take_string(body));
        } else if (piece->type == 'B' && !std::exchange(has_parse, false)) {
            take_string(body); // the portal
            if (const Statement *statement = statements.find(take_string(body))) {
                shape.last_text = statement->text();
                add_to_key(shape.last_text);
            }
        }
    }
    return shape;
}

bool replaces_unnamed_statement(const Request &request) {
    const std::string &bytes = request.bytes;
    return bytes.size() > header_bytes && (bytes[0] == 'Q' || (bytes[0] == 'P' && bytes[header_bytes] == '\0'));
}

} // namespace pg_ha::router
