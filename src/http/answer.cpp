// SPDX-License-Identifier: PostgreSQL
//
// Nothing here changes anything, so there are no methods but those that read.  A load balancer that asks by HEAD or
// OPTIONS gets the status alone, which costs no document.
#include "answer.hpp"

#include "health.hpp"
#include "metrics.hpp"
#include "page.hpp"
#include "web/prometheus.hpp"

#include <charconv>

namespace pg_ha {

namespace {

constexpr std::string_view json_type = "application/json";
constexpr std::string_view text_type = "text/plain; charset=utf-8";
constexpr std::string_view html_type = "text/html; charset=utf-8";
constexpr std::string_view style_type = "text/css; charset=utf-8";
constexpr std::string_view script_type = "text/javascript; charset=utf-8";

struct Document {
    std::string_view path, type;
    std::string (*text)(HttpSource &source);
    bool of_cluster = false; // for tools that ask the next server if one does not answer, and believe whatever comes
};

constexpr std::size_t events_of_page = 40;

constexpr Document documents[] = {
    {"/patroni", json_type, [](HttpSource &source) { return status_document(source.look()); }},
    {"/cluster", json_type, [](HttpSource &source) { return cluster_document(source.look()); }, true},
    {"/config", json_type, [](HttpSource &source) { return configuration_document(source.look()); }, true},
    {"/metrics", prometheus_type, [](HttpSource &source) { return metrics_text(source.look()); }},
    {"/pg_ha", json_type, [](HttpSource &source) { return overview_document(source.look(), source.events(events_of_page)); }},
    {"/history", json_type, [](HttpSource &source) { return history_document(source.history()); }, true},
};

HttpReply refusal(unsigned status, std::string text) {
    return {status, text_type, std::move(text)};
}

HttpReply events_reply(std::uint64_t since, HttpSource &source) {
    Feed &feed = source.event_feed;
    if (const std::vector<ServerEvent> last = source.events(1); !last.empty() && last[0].number > feed.newest())
        for (const ServerEvent &event : source.events(events_max))
            if (event.number > feed.newest())
                feed.append(event.number, event_line(event));
    return {200, json_type, "[", feed.after(since), "]\n"};
}

HttpReply samples_reply(std::uint64_t since, HttpSource &source) {
    Feed &feed = source.sample_feed;
    if (source.samples != nullptr)
        source.samples->copy_to(feed);
    const std::string head = "{\"interval_seconds\":" + std::to_string(sample_interval_s) + ",\"newest\":" + std::to_string(feed.newest()) +
                             ",\"series\":" + SampleRing::series_json() + ",\"samples\":[";
    return {200, json_type, head, feed.after(since), "]}\n"};
}

// Documents of numbered items, which take ?since=NUMBER.
struct FeedRoute {
    std::string_view path;
    HttpReply (*reply)(std::uint64_t since, HttpSource &source);
};

constexpr FeedRoute feed_routes[] = {{"/events", events_reply}, {"/samples", samples_reply}};

HttpReply answer_feed(const FeedRoute &route, const HttpRequest &request, bool with_body, HttpSource &source) {
    std::uint64_t since = 0;
    if (const auto given = request.query.find("since"); given != request.query.end()) {
        const char *end = given->second.data() + given->second.size();
        if (const auto [rest, error] = std::from_chars(given->second.data(), end, since); error != std::errc() || rest != end)
            return refusal(400, "The parameter \"since\" must be a number. Use the \"number\" of the last item that you have read.\n");
    }
    return with_body ? route.reply(since, source) : HttpReply{200, json_type, ""};
}

const PageFile *page_file(std::string_view path) {
    constexpr std::string_view directory = "/ui/";
    if (path == "/ui")
        path = "/ui/index.html";
    if (path.starts_with(directory))
        for (const PageFile &file : page_files())
            if (file.name == path.substr(directory.size()))
                return &file;
    return nullptr;
}

std::string_view type_of(const PageFile &file) {
    if (file.name.ends_with(".html"))
        return html_type;
    return file.name.ends_with(".css") ? style_type : script_type;
}

HttpReply answer_get(const HttpRequest &request, bool with_body, HttpSource &source) {
    for (const FeedRoute &route : feed_routes)
        if (request.path == route.path)
            return answer_feed(route, request, with_body, source);
    if (const PageFile *file = page_file(request.path))
        return {200, type_of(*file), "", {nullptr, with_body ? file->text : ""}};
    for (const Document &document : documents) {
        if (request.path != document.path)
            continue;
        if (document.of_cluster && !source.look().known)
            return {0, {}, {}};
        return {200, document.type, with_body ? document.text(source) : ""};
    }
    std::string body = with_body ? status_document(source.look()) : "";
    const std::optional<bool> yes = health(request, source.look());
    if (!yes)
        return refusal(404, "There is nothing at this path. Try /ui, /patroni or /primary.\n");
    return {*yes ? 200u : 503u, json_type, std::move(body)};
}

} // namespace

// Some health checks request /patroni, which is the body of every check.
bool can_wait(std::string_view target) {
    const std::optional<HttpRequest> request = parse_target(target);
    if (!request || request->path == "/patroni")
        return false;
    const auto is_requested = [&request](const auto &route) { return route.path == request->path; };
    return std::ranges::any_of(documents, is_requested) || std::ranges::any_of(feed_routes, is_requested) || page_file(request->path) != nullptr;
}

HttpReply answer(HttpMethod method, std::string_view target, HttpSource &source) {
    if (method == HttpMethod::other)
        return {.status = 405, .type = text_type, .body = "Only GET, HEAD and OPTIONS are allowed: the HTTP interface is read-only.\n", .allowed = "GET, HEAD, OPTIONS"};
    const std::optional<HttpRequest> request = parse_target(target);
    if (!request)
        return refusal(400, "The address of the request is malformed.\n");
    return answer_get(*request, method == HttpMethod::get, source);
}

} // namespace pg_ha
