// SPDX-License-Identifier: PostgreSQL
//
// Release 1.1 ran the curl program, so the request and its configuration match that program's.  libcurl itself reads
// the proxy variables of the environment.
#include "request.hpp"

#include "os/user_text.hpp"

#include <cstdlib>
#include <cstring>
#include <set>
#include <string_view>
#include <strings.h>

namespace pg_ha::webhook {

namespace {

constexpr long timeout_s = 9; // the events worker kills this program after 10 s
constexpr long max_redirects = 50;

template <typename Value> using ByName = std::map<std::string_view, Value>;

// ---- the supported options of .curlrc ----

const ByName<std::string_view> long_names = {
    {"4", "ipv4"},        {"6", "ipv6"},       {"A", "user-agent"}, {"E", "cert"},
    {"H", "header"},      {"S", "show-error"}, {"L", "location"},   {"U", "proxy-user"},
    {"f", "fail"},        {"k", "insecure"},   {"m", "max-time"},   {"n", "netrc"},
    {"p", "proxytunnel"}, {"s", "silent"},     {"u", "user"},       {"x", "proxy"},
};

const ByName<CURLoption> text_options = {
    {"cacert", CURLOPT_CAINFO},
    {"capath", CURLOPT_CAPATH},
    {"cert-type", CURLOPT_SSLCERTTYPE},
    {"ciphers", CURLOPT_SSL_CIPHER_LIST},
    {"crlfile", CURLOPT_CRLFILE},
    {"interface", CURLOPT_INTERFACE},
    {"key", CURLOPT_SSLKEY},
    {"key-type", CURLOPT_SSLKEYTYPE},
    {"netrc-file", CURLOPT_NETRC_FILE},
    {"noproxy", CURLOPT_NOPROXY},
    {"oauth2-bearer", CURLOPT_XOAUTH2_BEARER},
    {"pass", CURLOPT_KEYPASSWD},
    {"pinnedpubkey", CURLOPT_PINNEDPUBLICKEY},
    {"preproxy", CURLOPT_PRE_PROXY},
    {"proxy", CURLOPT_PROXY},
    {"proxy-cacert", CURLOPT_PROXY_CAINFO},
    {"proxy-capath", CURLOPT_PROXY_CAPATH},
    {"proxy-key", CURLOPT_PROXY_SSLKEY},
    {"proxy-pass", CURLOPT_PROXY_KEYPASSWD},
    {"proxy-user", CURLOPT_PROXYUSERPWD},
    {"socks4", CURLOPT_PROXY},
    {"socks4a", CURLOPT_PROXY},
    {"socks5", CURLOPT_PROXY},
    {"socks5-hostname", CURLOPT_PROXY},
    {"user", CURLOPT_USERPWD},
    {"user-agent", CURLOPT_USERAGENT},
};

// An option may stand here twice, or also in text_options.
const std::multimap<std::string_view, std::pair<CURLoption, long>> number_options = {
    {"http1.1", {CURLOPT_HTTP_VERSION, CURL_HTTP_VERSION_1_1}},
    {"insecure", {CURLOPT_SSL_VERIFYHOST, 0}},
    {"insecure", {CURLOPT_SSL_VERIFYPEER, 0}},
    {"ipv4", {CURLOPT_IPRESOLVE, CURL_IPRESOLVE_V4}},
    {"ipv6", {CURLOPT_IPRESOLVE, CURL_IPRESOLVE_V6}},
    {"netrc", {CURLOPT_NETRC, CURL_NETRC_REQUIRED}},
    {"netrc-file", {CURLOPT_NETRC, CURL_NETRC_REQUIRED}},
    {"netrc-optional", {CURLOPT_NETRC, CURL_NETRC_OPTIONAL}},
    {"oauth2-bearer", {CURLOPT_HTTPAUTH, CURLAUTH_BEARER}},
    {"proxy-anyauth", {CURLOPT_PROXYAUTH, CURLAUTH_ANY}},
    {"proxy-basic", {CURLOPT_PROXYAUTH, CURLAUTH_BASIC}},
    {"proxy-digest", {CURLOPT_PROXYAUTH, CURLAUTH_DIGEST}},
    {"proxy-insecure", {CURLOPT_PROXY_SSL_VERIFYHOST, 0}},
    {"proxy-insecure", {CURLOPT_PROXY_SSL_VERIFYPEER, 0}},
    {"proxy-negotiate", {CURLOPT_PROXYAUTH, CURLAUTH_NEGOTIATE}},
    {"proxy-ntlm", {CURLOPT_PROXYAUTH, CURLAUTH_NTLM}},
    {"proxytunnel", {CURLOPT_HTTPPROXYTUNNEL, 1}},
    {"socks4", {CURLOPT_PROXYTYPE, CURLPROXY_SOCKS4}},
    {"socks4a", {CURLOPT_PROXYTYPE, CURLPROXY_SOCKS4A}},
    {"socks5", {CURLOPT_PROXYTYPE, CURLPROXY_SOCKS5}},
    {"socks5-hostname", {CURLOPT_PROXYTYPE, CURLPROXY_SOCKS5_HOSTNAME}},
    {"tlsv1.2", {CURLOPT_SSLVERSION, CURL_SSLVERSION_TLSv1_2}},
    {"tlsv1.3", {CURLOPT_SSLVERSION, CURL_SSLVERSION_TLSv1_3}},
};

// A webhook has its own values for these.
const std::set<std::string_view> overridden_options = {
    "fail", "globoff", "location", "max-time", "post301", "post302", "proto-redir", "show-error", "silent",
};

const char *variable(const char *name) {
    const char *value = std::getenv(name);
    return value != nullptr && value[0] != '\0' ? value : nullptr;
}

std::size_t discard(char *, std::size_t size, std::size_t count, void *) { return size * count; }

} // namespace

template <typename Value> void Request::set(CURLoption option, Value value) {
    if (const CURLcode code = curl_easy_setopt(handle_.get(), option, value); code != CURLE_OK)
        throw RequestError(code, curl_easy_strerror(code));
}

Request::Request() : handle_(curl_easy_init(), curl_easy_cleanup) {
    if (!handle_)
        throw RequestError(CURLE_FAILED_INIT, curl_easy_strerror(CURLE_FAILED_INIT));
    set(CURLOPT_ERRORBUFFER, error_);
    set(CURLOPT_USERAGENT, (std::string("curl/") + curl_version_info(CURLVERSION_NOW)->version).c_str());
}

void Request::append(CURLoption list, const std::string &item) {
    std::shared_ptr<curl_slist> &items = lists_[list];
    curl_slist *head = curl_slist_append(items.get(), item.c_str());
    if (head == nullptr)
        throw RequestError(CURLE_OUT_OF_MEMORY, curl_easy_strerror(CURLE_OUT_OF_MEMORY));
    if (!items)
        items.reset(head, curl_slist_free_all);
    set(list, head);
}

// The value is one header, or "@" and the name of a file with one header per line.
void Request::append_headers(CURLoption list, const std::string &value) {
    if (!value.starts_with('@'))
        return append(list, value);
    for (const std::string &line : read_curl_file(value.substr(1)))
        if (const std::string_view header = os::trim_blanks(line); !header.empty())
            append(list, std::string(header));
}

// The value is FILE or FILE:PASSWORD.
void Request::set_client_certificate(CURLoption file, CURLoption password, const std::string &value) {
    const std::size_t colon = value.find(':');
    set(file, value.substr(0, colon).c_str());
    if (colon != std::string::npos)
        set(password, value.substr(colon + 1).c_str());
}

bool Request::apply(const CurlrcOption &option) {
    const auto alias = long_names.find(option.name);
    const std::string_view name = alias != long_names.end() ? alias->second : std::string_view(option.name);
    has_ca_setting_ = has_ca_setting_ || name == "cacert" || name == "capath" || name == "insecure";
    for (auto [number, end] = number_options.equal_range(name); number != end; ++number)
        set(number->second.first, number->second.second);

    if (const auto text = text_options.find(name); text != text_options.end())
        set(text->second, option.value.c_str());
    else if (name == "header" || name == "proxy-header")
        append_headers(name == "header" ? CURLOPT_HTTPHEADER : CURLOPT_PROXYHEADER, option.value);
    else if (name == "resolve" || name == "connect-to")
        append(name == "resolve" ? CURLOPT_RESOLVE : CURLOPT_CONNECT_TO, option.value);
    else if (name == "cert")
        set_client_certificate(CURLOPT_SSLCERT, CURLOPT_KEYPASSWD, option.value);
    else if (name == "proxy-cert")
        set_client_certificate(CURLOPT_PROXY_SSLCERT, CURLOPT_PROXY_KEYPASSWD, option.value);
    else
        return number_options.contains(name) || overridden_options.contains(name);
    return true;
}

void Request::use_ca_of_environment() {
    if (const char *bundle = variable("CURL_CA_BUNDLE"))
        return set(CURLOPT_CAINFO, bundle);
    if (const char *directory = variable("SSL_CERT_DIR"))
        set(CURLOPT_CAPATH, directory);
    if (const char *file = variable("SSL_CERT_FILE"))
        set(CURLOPT_CAINFO, file);
}

// Only HTTP and HTTPS are allowed, and an HTTPS URL is never redirected to HTTP.
void Request::restrict_protocols(const std::string &url) {
    const bool encrypted = ::strncasecmp(url.c_str(), "https:", 6) == 0;
#if CURL_AT_LEAST_VERSION(7, 85, 0)
    set(CURLOPT_PROTOCOLS_STR, encrypted ? "https" : "http,https");
#else
    set(CURLOPT_PROTOCOLS, static_cast<long>(encrypted ? CURLPROTO_HTTPS : CURLPROTO_HTTP | CURLPROTO_HTTPS));
#endif
}

// Some of libcurl's detailed messages quote a URL.  Those about TLS name only hosts and files.
std::string Request::describe(CURLcode code) const {
    std::string message = curl_easy_strerror(code);
    long number = 0;
    const auto query = [&](CURLINFO what) {
        return curl_easy_getinfo(handle_.get(), what, &number) == CURLE_OK && number != 0;
    };
    if (query(CURLINFO_HTTP_CONNECTCODE) && number >= 300)
        return "the proxy answered with HTTP status " + std::to_string(number);
    switch (code) {
    case CURLE_HTTP_RETURNED_ERROR:
        return query(CURLINFO_RESPONSE_CODE) ? "the receiver answered with HTTP status " + std::to_string(number)
                                             : message;
    case CURLE_OPERATION_TIMEDOUT:
        return "the receiver did not answer within " + std::to_string(timeout_s) + " s";
    case CURLE_UNSUPPORTED_PROTOCOL:
        return message + ": only HTTP and HTTPS are allowed, and no redirect from HTTPS to HTTP";
    case CURLE_COULDNT_CONNECT:
        return query(CURLINFO_OS_ERRNO) ? message + ": " + std::strerror(static_cast<int>(number)) : message;
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_CACERT_BADFILE:
    case CURLE_SSL_CERTPROBLEM:
    case CURLE_SSL_CONNECT_ERROR:
        return error_[0] != '\0' ? error_ : message;
    default:
        return message;
    }
}

// A receiver that has sent a 2xx status has the event, even if the rest of its answer breaks off.  Many receivers end
// an answer by closing the connection without TLS's close_notify, which newer versions of libcurl report as an error.
bool Request::was_accepted() const {
    long status = 0;
    return curl_easy_getinfo(handle_.get(), CURLINFO_RESPONSE_CODE, &status) == CURLE_OK && status / 100 == 2;
}

void Request::post(const std::string &url, const std::string &json) {
    if (!has_ca_setting_)
        use_ca_of_environment();
    restrict_protocols(url);
    append(CURLOPT_HTTPHEADER, "Content-Type: application/json");
    set(CURLOPT_URL, url.c_str());
    set(CURLOPT_COPYPOSTFIELDS, json.c_str());
    set(CURLOPT_FOLLOWLOCATION, 1L);
    set(CURLOPT_MAXREDIRS, max_redirects);
    set(CURLOPT_POSTREDIR, static_cast<long>(CURL_REDIR_POST_301 | CURL_REDIR_POST_302));
    set(CURLOPT_FAILONERROR, 1L);
    set(CURLOPT_TIMEOUT, timeout_s);
    set(CURLOPT_WRITEFUNCTION, discard);
    if (const CURLcode code = curl_easy_perform(handle_.get()); code != CURLE_OK && !was_accepted())
        throw RequestError(code, describe(code));
}

} // namespace pg_ha::webhook
