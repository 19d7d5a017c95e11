// SPDX-License-Identifier: PostgreSQL
//
// How the records of following.hpp are stored and sent: as JSON, whose readers ignore unknown keys. This is a header,
// so that a witness can be built without the JSON library.
#pragma once

#include "following.hpp"
#include "os/files.hpp"
#include "os/strings.hpp"

// PostgreSQL's headers make a macro of this name, which the library calls as std::snprintf.
#pragma push_macro("snprintf")
#undef snprintf
#include <nlohmann/json.hpp>
#pragma pop_macro("snprintf")

#include <stdexcept>

namespace pg_ha {

NLOHMANN_JSON_SERIALIZE_ENUM(Halt, {{Halt::none, nullptr},
                                    {Halt::diverged, "diverged"},
                                    {Halt::lacks_wal, "lacks_wal"},
                                    {Halt::promoting, "promoting"}})
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Endpoint, host, port)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Position, timeline, lsn)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Source, hosts, login, login_in_site)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Follower, name, peer, postgres, http_port, position, replayed,
                                                source_end, lag_ms, upstream, is_streaming, reaches_source,
                                                streams_from_source, upstream_is_primary, ends_with_shutdown,
                                                has_watched_source, halt, is_opening, yields_to, is_rejoining, problem,
                                                defect, hears, is_alive)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(SourceHost, address, is_stopped, state, is_standby)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(SiteReport, asked, source, servers, problems)

// One line of ASCII. Another server's error message may be in any encoding.
template <class Record> std::string record_text(const Record &record) {
    return nlohmann::json(record).dump(-1, ' ', true, nlohmann::json::error_handler_t::replace);
}

// Nothing if the text is not such a record.
template <class Record> std::optional<Record> parse_record(const std::string &text) try {
    return nlohmann::json::parse(text).get<Record>();
} catch (const nlohmann::json::exception &) {
    return std::nullopt;
}

// Nothing if there is no such file. Throws std::runtime_error if it cannot be read.
inline std::optional<Source> read_source(const std::string &path) {
    if (!os::exists(path))
        return std::nullopt;
    std::optional<Source> source = parse_record<Source>(os::read_whole_file(path));
    if (!source || source->hosts.empty())
        throw std::runtime_error("file \"" + path + R"(" is damaged: run "pg_hactl follow" again)");
    return source;
}

// The other followers that this server has heard of. They are also the seeds of its first run as a member.
inline std::vector<Follower> stored_followers(const std::string &state_directory) {
    std::vector<Follower> followers;
    for (const std::string &line : os::lines_of(os::read_text(state_directory + followers_file)))
        if (const std::optional<Follower> follower = parse_record<Follower>(line))
            followers.push_back(*follower);
    return followers;
}

} // namespace pg_ha
