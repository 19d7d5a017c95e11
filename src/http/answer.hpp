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

// True if the request is for a document or for the page. These wait while there are health checks to answer.
bool can_wait(std::string_view target);

HttpReply answer(HttpMethod method, std::string_view target, HttpSource &source);

} // namespace pg_ha
