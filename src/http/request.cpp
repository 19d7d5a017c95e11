// SPDX-License-Identifier: PostgreSQL
#include "request.hpp"

#include "core/tags.hpp"

#include <algorithm>
#include <charconv>
#include <cmath>

namespace pg_ha {

namespace {

int hexadecimal(char c) {
    if (c >= '0' && c <= '9')
        return c - '0';
    if (c >= 'a' && c <= 'f')
        return c - 'a' + 10;
    return c >= 'A' && c <= 'F' ? c - 'A' + 10 : -1;
}

std::optional<std::string> decoded(std::string_view text) {
    std::string out;
    for (std::size_t i = 0; i < text.size(); ++i) {
        if (text[i] != '%') {
            out += text[i] == '+' ? ' ' : text[i];
            continue;
        }
        const int high = i + 2 < text.size() ? hexadecimal(text[i + 1]) : -1;
        const int low = high < 0 ? -1 : hexadecimal(text[i + 2]);
        if (low < 0)
            return std::nullopt;
        out += static_cast<char>(high * 16 + low);
        i += 2;
    }
    return out;
}

bool read_query(std::string_view text, std::map<std::string, std::string> &query) {
    while (!text.empty()) {
        const std::string_view pair = text.substr(0, text.find('&'));
        const std::size_t equals = std::min(pair.find('='), pair.size());
        const auto name = decoded(pair.substr(0, equals));
        const auto value = decoded(pair.substr(std::min(equals + 1, pair.size())));
        if (!name || !value)
            return false;
        if (!value->empty())
            query.emplace(*name, *value);
        text.remove_prefix(std::min(pair.size() + 1, text.size()));
    }
    return true;
}

} // namespace

std::optional<HttpRequest> parse_target(std::string_view target) {
    if (target.empty() || target[0] != '/')
        return std::nullopt;
    const std::size_t question = std::min(target.find('?'), target.size());
    HttpRequest request;
    request.path = target.substr(0, question);
    while (request.path.size() > 1 && request.path.back() == '/')
        request.path.pop_back();
    if (!read_query(target.substr(std::min(question + 1, target.size())), request.query))
        return std::nullopt;
    return request;
}

std::optional<std::uint64_t> parse_size(const std::string &text) {
    std::string_view digits = trimmed(text);
    const bool is_hexadecimal = digits.starts_with("0x") || digits.starts_with("0X");
    digits.remove_prefix(is_hexadecimal ? 2 : 0);
    double number = 0;
    const char *end = digits.data() + digits.size();
    const auto [rest, error] =
        std::from_chars(digits.data(), end, number, is_hexadecimal ? std::chars_format::hex : std::chars_format::general);
    if (error != std::errc() || !std::isfinite(number) || number < 0)
        return std::nullopt;
    const std::string_view unit = trimmed({rest, static_cast<std::size_t>(end - rest)});
    int shift = 0;
    for (const std::string_view known : {"B", "kB", "MB", "GB", "TB"}) {
        if (unit == known || unit.empty()) {
            const double bytes = std::round(std::ldexp(number, shift));
            return bytes >= 0x1p64 ? UINT64_MAX : static_cast<std::uint64_t>(bytes);
        }
        shift += 10;
    }
    return std::nullopt;
}

} // namespace pg_ha
