// SPDX-License-Identifier: PostgreSQL
//
// The HTTP responder of the server, the router and pg_hactl: it parses a request, and words the response. Each
// connection gets one answer. The sockets stay with the callers, who must limit a client's bytes and time.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace pg_ha {

inline constexpr std::uint32_t http_head_bytes_max = 8192;

enum class HttpMethod : std::uint8_t { get, head, options, other };
HttpMethod method_named(std::string_view name);

struct RequestLine {
    HttpMethod method;
    std::string target;
};

// Returns nothing unless the bytes are exactly one request without a body.
std::optional<RequestLine> parse_request(std::string_view bytes);

// Text that stays valid as long as this object. Static text has no owner.
struct SharedText {
    std::shared_ptr<const std::string> owner;
    std::string_view text;
};

struct HttpReply {
    unsigned status = 200; // 0: the connection ends without an answer
    std::string_view type; // of the body
    std::string body;

    // Large bodies are not copied for each client. The whole body is `body`, `shared.text` and `end`.
    SharedText shared{};
    std::string_view end{};

    // With status 405, the methods that are allowed.
    std::string_view allowed{};

    std::string whole_body() const { return body + std::string(shared.text) + std::string(end); }
};

HttpReply reply_to_nonsense();
std::string response_head(const HttpReply &reply);

// Returns the whole response for a port that reads only the first line of a request.
std::string respond_to_first_line(std::string_view bytes, const std::function<HttpReply(const RequestLine &)> &route);

} // namespace pg_ha
