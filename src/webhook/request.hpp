// SPDX-License-Identifier: PostgreSQL
//
// One POST request through libcurl.
#pragma once

#include "curlrc.hpp"

#include <curl/curl.h>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>

namespace pg_ha::webhook {

// The message contains neither the URL's path, query or password, nor a proxy's password.
struct RequestError : std::runtime_error {
    RequestError(CURLcode result, const std::string &message) : std::runtime_error(message), code(result) {}
    CURLcode code;
};

// All methods throw RequestError.
class Request {
public:
    Request();

    // Returns why the option is ignored, or an empty text.
    std::string_view apply(const CurlrcOption &option);

    // Succeeds if the receiver answers with a status below 400.  After a 2xx status, no later error counts.
    void post(const std::string &url, const std::string &json);

private:
    template <typename Value> void set(CURLoption option, Value value);
    void add_header(const std::string &header);
    void add_headers(const std::string &value);
    void use_ca_of_environment();
    void restrict_protocols(const std::string &url);
    bool was_accepted() const;
    std::string describe(CURLcode code) const;

    char error_[CURL_ERROR_SIZE] = "";
    bool has_ca_setting_ = false;
    std::unique_ptr<curl_slist, void (*)(curl_slist *)> headers_;
    std::unique_ptr<CURL, void (*)(CURL *)> handle_;
};

} // namespace pg_ha::webhook
