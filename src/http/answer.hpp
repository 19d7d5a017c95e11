// SPDX-License-Identifier: PostgreSQL
//
// From a request to what goes back.  Pure, but for the source: it is asked when the answer is made, so that "yes, I am
// the primary" is true when it leaves.
#pragma once

#include "documents.hpp"
#include "samples.hpp"

#include <string_view>

namespace pg_ha {

class HttpSource {
public:
    virtual ~HttpSource() = default;
    virtual const HttpView &look() = 0; // valid until the next call
    virtual std::vector<HistoryEntry> history() = 0;
    virtual std::vector<ServerEvent> events(std::size_t most) = 0; // the newest, oldest first

    const SampleRing *samples = nullptr; // null: the server keeps none

    // What answer() has serialized so far.
    Feed event_feed{events_max}, sample_feed{samples_max};
};

enum class HttpMethod { get,
                        head,
                        options,
                        other };

struct HttpReply {
    unsigned status = 200; // 0: the connection ends without an answer
    std::string_view type; // of the body
    std::string body;

    // Large bodies are not copied for each client. The whole body is `body`, `shared.text` and `end`.
    SharedText shared{};
    std::string_view end{};

    std::string whole_body() const { return body + std::string(shared.text) + std::string(end); }
};

// True if the request is for a document or for the page. These wait while there are health checks to answer.
bool can_wait(std::string_view target);

HttpReply answer(HttpMethod method, std::string_view target, HttpSource &source);

} // namespace pg_ha
