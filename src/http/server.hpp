// SPDX-License-Identifier: PostgreSQL
//
// The HTTP port; no Boost type shows.  One thread, bounded in everything that strangers can ask for: connections,
// bytes and time.  Each connection gets one answer.
#pragma once

#include "answer.hpp"

#include <functional>
#include <memory>
#include <optional>

namespace pg_ha {

struct HttpCertificate; // with its key, ready to use

// From PEM files, the server's certificate first and then those that vouch for it.  Throws std::runtime_error.
std::shared_ptr<HttpCertificate> read_certificate(const std::string &certificate_file, const std::string &key_file);

// Sockets that listen, for serve_http().  An address is "*", a number or a name.  Throws std::runtime_error.
std::vector<int> listen_for_http(const std::vector<std::string> &addresses, std::uint16_t port);

struct HttpServer {
    std::vector<int> listeners;                   // may be shared with other processes
    std::shared_ptr<HttpCertificate> certificate; // null: without TLS
    // Gets a line a minute for each cause for which connections are refused.
    std::function<void(const std::string &)> log = [](const std::string &) {};
};

// All bytes of the response, if these are one whole request.  With `urgent_only` there is none to a request that can_wait().
std::optional<std::string> response_to(std::string_view request, HttpSource &source, bool urgent_only = false);

// Answers until SIGTERM, then ends what was begun.  Call it with SIGTERM blocked.
void serve_http(const HttpServer &server, HttpSource &source);

} // namespace pg_ha
