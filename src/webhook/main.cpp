// SPDX-License-Identifier: PostgreSQL
//
// pg_ha_webhook posts one event for the server's events worker, which repeats a call that fails.  It is a program of
// its own so that the server does not load libcurl.  The URL is often a secret, so it is never an argument and is never
// printed.
#include "request.hpp"

#include <iostream>
#include <iterator>

namespace {

using namespace pg_ha::webhook;

constexpr const char *usage = R"(Usage: pg_ha_webhook [--quiet]
Posts JSON to an HTTP or HTTPS URL, as the server does for pg_ha.webhook_url.
The first line of standard input is the URL, and the rest is the JSON.
The exit status is 0, or libcurl's error code. --quiet suppresses messages.
)";

void report(bool quiet, const std::string &message) {
    if (!quiet)
        std::cerr << "pg_ha_webhook: " + message + "\n"; // one write, since other processes share the server log
}

void apply_curlrc(Request &request, bool quiet) {
    const std::string path = find_curlrc();
    if (path.empty())
        return;
    // The line may hold a secret, so only its number is reported.
    for (const CurlrcOption &option : parse_curlrc(read_curl_file(path)))
        if (const std::string cause(request.apply(option)); !cause.empty())
            report(quiet, "ignoring line " + std::to_string(option.line) + " of " + path + ": " += cause);
}

} // namespace

int main(int argc, char **argv) {
    const std::string_view argument = argc == 2 ? argv[1] : "";
    if (argument == "--help")
        return std::cout << usage ? 0 : 1;
    const bool quiet = argument == "--quiet";
    std::string url;
    if ((argc > 1 && !quiet) || !std::getline(std::cin, url)) {
        std::cerr << usage;
        return CURLE_FAILED_INIT;
    }
    const std::string json(std::istreambuf_iterator<char>(std::cin), {});
    try {
        Request request;
        apply_curlrc(request, quiet);
        request.post(url, json);
        return 0;
    } catch (const RequestError &error) {
        report(quiet, error.what());
        return error.code;
    } catch (const std::runtime_error &error) {
        report(quiet, error.what());
        return CURLE_READ_ERROR;
    }
}
