// SPDX-License-Identifier: PostgreSQL
#include "feed.hpp"

namespace pg_ha {

void Feed::append(std::uint64_t number, const std::string &json) {
    unpublished_.append(",").append(json);
    items_.push_back({number, json.size() + 1});
    bytes_ += items_.back().bytes;
    if (items_.size() > items_max_) {
        bytes_ -= items_.front().bytes;
        items_.pop_front();
    }
}

// Connections may still be sending the published text, so a change makes a new one.
SharedText Feed::after(std::uint64_t since) {
    if (!unpublished_.empty()) {
        std::string text = *published_ + unpublished_;
        text.erase(0, text.size() - bytes_);
        published_ = std::make_shared<const std::string>(std::move(text));
        unpublished_ = std::string();
    }
    std::size_t bytes = 0;
    for (auto item = items_.rbegin(); item != items_.rend() && item->number > since; ++item)
        bytes += item->bytes;
    if (bytes == 0)
        return {};
    return {published_, std::string_view(*published_).substr(bytes_ - bytes + 1)};
}

} // namespace pg_ha
