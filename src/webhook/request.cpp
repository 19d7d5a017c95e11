// SPDX-License-Identifier: PostgreSQL
//
// libcurl itself reads the proxy variables of the environment.
#include "request.hpp"

#include "os/user_text.hpp"

#include <cstdlib>
#include <cstring>
#include <map>
#include <string_view>
#include <strings.h>

namespace pg_ha::webhook {

namespace {

constexpr long timeout_s = 9; // the events worker kills this program after 10 s
constexpr long max_redirects = 50;

const std::map<std::string_view, std::string_view> long_names = {
    {"E", "cert"}, {"H", "header"}, {"k", "insecure"}, {"x", "proxy"}};

// The options of .curlrc whose value goes to libcurl as it is.
const std::map<std::string_view, CURLoption> text_options = {
    {"cacert", CURLOPT_CAINFO},         {"capath", CURLOPT_CAPATH},
    {"crlfile", CURLOPT_CRLFILE},       {"key", CURLOPT_SSLKEY},
    {"pass", CURLOPT_KEYPASSWD},        {"pinnedpubkey", CURLOPT_PINNEDPUBLICKEY},
    {"proxy", CURLOPT_PROXY},           {"proxy-cacert", CURLOPT_PROXY_CAINFO},
    {"cert-type", CURLOPT_SSLCERTTYPE}, {"key-type", CURLOPT_SSLKEYTYPE},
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

Request::Request() : headers_(nullptr, curl_slist_free_all), handle_(curl_easy_init(), curl_easy_cleanup) {
    if (!handle_)
        throw RequestError(CURLE_FAILED_INIT, curl_easy_strerror(CURLE_FAILED_INIT));
    set(CURLOPT_ERRORBUFFER, error_);
    set(CURLOPT_USERAGENT, (std::string("curl/") + curl_version_info(CURLVERSION_NOW)->version).c_str());
}

void Request::add_header(const std::string &header) {
    curl_slist *head = curl_slist_append(headers_.get(), header.c_str());
    if (head == nullptr)
        throw RequestError(CURLE_OUT_OF_MEMORY, curl_easy_strerror(CURLE_OUT_OF_MEMORY));
    if (!headers_)
        headers_.reset(head);
    set(CURLOPT_HTTPHEADER, head);
}

// The value is one header, or "@" and the name of a file with one header per line.
void Request::add_headers(const std::string &value) {
    if (!value.starts_with('@'))
        return add_header(value);
    for (const std::string &line : read_curl_file(value.substr(1)))
        if (const std::string_view header = os::trim_blanks(line); !header.empty())
            add_header(std::string(header));
}

std::string_view Request::apply(const CurlrcOption &option) {
    const auto alias = long_names.find(option.name);
    const std::string_view name = alias != long_names.end() ? alias->second : std::string_view(option.name);
    has_ca_setting_ = has_ca_setting_ || name == "cacert" || name == "capath" || name == "insecure";
    if (const auto text = text_options.find(name); text != text_options.end()) {
        set(text->second, option.value.c_str());
    } else if (name == "header") {
        // libcurl would silently drop it.
        if (!option.value.starts_with('@') && option.value.find_first_of(":;") == std::string::npos)
            return "the header is not \"Name: value\"";
        add_headers(option.value);
    } else if (name == "cert") {
        // The value is FILE or FILE:PASSWORD.
        const std::size_t colon = option.value.find(':');
        set(CURLOPT_SSLCERT, option.value.substr(0, colon).c_str());
        if (colon != std::string::npos)
            set(CURLOPT_KEYPASSWD, option.value.substr(colon + 1).c_str());
    } else if (name == "insecure") {
        set(CURLOPT_SSL_VERIFYHOST, 0L);
        set(CURLOPT_SSL_VERIFYPEER, 0L);
    } else {
        return "the option is not proxy, header or one for certificates";
    }
    return "";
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
    add_header("Content-Type: application/json");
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
