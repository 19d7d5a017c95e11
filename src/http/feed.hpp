// SPDX-License-Identifier: PostgreSQL
//
// A JSON array of numbered items that only grows at its end: the events, or the samples of the charts. Each item is
// serialized once, and all readers share one copy of the text, whichever item they start from.
#pragma once

#include "web/response.hpp"

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <string_view>

namespace pg_ha {

class Feed {
public:
    explicit Feed(std::size_t items_max) : items_max_(items_max) {}

    // 0 if there is no item.
    std::uint64_t newest() const { return items_.empty() ? 0 : items_.back().number; }

    // `number` is greater than newest(). Drops the oldest item if the feed is full.
    void append(std::uint64_t number, const std::string &json);

    // The items whose number is greater than `since`, separated by commas.
    SharedText after(std::uint64_t since);

private:
    struct Item {
        std::uint64_t number;
        std::size_t bytes; // with the comma before it
    };

    std::size_t items_max_;
    std::deque<Item> items_;
    std::size_t bytes_ = 0; // of all items

    // The text of the items is the last bytes_ bytes of published_ and unpublished_ together.
    std::shared_ptr<const std::string> published_ = std::make_shared<const std::string>();
    std::string unpublished_;
};

} // namespace pg_ha
