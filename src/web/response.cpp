// SPDX-License-Identifier: PostgreSQL
#include "response.hpp"

#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/status.hpp>

namespace pg_ha {

namespace http = boost::beast::http;

HttpMethod method_named(std::string_view name) {
    if (name == "GET")
        return HttpMethod::get;
    if (name == "HEAD")
        return HttpMethod::head;
    return name == "OPTIONS" ? HttpMethod::options : HttpMethod::other;
}

std::optional<RequestLine> parse_request(std::string_view bytes) {
    http::request_parser<http::empty_body> parser;
    parser.header_limit(http_head_bytes_max);
    boost::system::error_code error;
    const std::size_t used = parser.put(boost::asio::buffer(bytes.data(), bytes.size()), error);
    if (error || !parser.is_done() || used != bytes.size())
        return std::nullopt;
    return RequestLine{method_named(std::string(parser.get().method_string())), std::string(parser.get().target())};
}

HttpReply reply_to_nonsense() { return {400, "text/plain", "This is not an HTTP request.\n"}; }

std::string response_head(const HttpReply &reply) {
    if (reply.status == 0)
        return "";
    const auto reason = http::obsolete_reason(http::int_to_status(reply.status));
    std::string text = "HTTP/1.1 " + std::to_string(reply.status) + ' ';
    text.append(reason.data(), reason.size()).append("\r\nConnection: close\r\nCache-Control: no-store\r\n");
    const std::size_t length = reply.body.size() + reply.shared.text.size() + reply.end.size();
    if (length != 0)
        text.append("Content-Type: ").append(reply.type).append("\r\n");
    if (!reply.allowed.empty())
        text.append("Allow: ").append(reply.allowed).append("\r\n");
    return text + "Content-Length: " + std::to_string(length) + "\r\n\r\n";
}

std::string respond_to_first_line(std::string_view bytes, const std::function<HttpReply(const RequestLine &)> &route) {
    const std::string line(bytes.substr(0, bytes.find_first_of("\r\n")));
    const std::optional<RequestLine> request = parse_request(line + "\r\n\r\n");
    const HttpReply reply = request ? route(*request) : reply_to_nonsense();
    return response_head(reply) + (request && request->method == HttpMethod::head ? "" : reply.whole_body());
}

} // namespace pg_ha
