// SPDX-License-Identifier: PostgreSQL
#include "writer.hpp"

#include "cli/host/programs.hpp"
#include "cli/output/json.hpp"
#include "driver/state_file.hpp"
#include "member/control_data.hpp"
#include "os/files.hpp"
#include "pgbackrest.hpp"
#include "wal_archive.hpp"

#include <utility>

namespace pg_ha::cli {

namespace {

constexpr const char *writer_file = "pg_ha.writer";
constexpr int writer_format = 1;

// archive-push stores any file that is not a segment under its own name, in place of an earlier one.
void write_writer(const Repository &repository, const StanzaWriter &writer) {
    RepositoryOptions retention = repository.options;
    std::erase_if(retention, [](const auto &option) { return !option.first.starts_with(retention_prefix); });
    os::make_directory(repository.work_directory(), 0700);
    const std::string file = repository.work_directory() + "/" + writer_file;
    os::write_file(
        file, json_line({{"format", writer_format},
                         {"cluster", writer.cluster},
                         {"retention", retention},
                         {"retention_seconds", writer.retention_seconds ? Json(*writer.retention_seconds) : Json()},
                         {"released_timeline", writer.released_timeline},
                         {"predecessors", writer.predecessors}}));
    archive_file(repository, {file});
}

} // namespace

std::string cluster_id_of(const LocalServer &server) {
    const StateView view = read_state(server.state_directory());
    if (view.condition != StateCondition::valid)
        throw Failure(server.name() + " is not a member of a cluster", "Run the command on a member.");
    return to_string(view.state.configuration.cluster);
}

std::optional<StanzaWriter> read_writer(const Repository &repository, const RepositoryInfo &info) {
    const std::string directory = archive_path(repository, info);
    const std::optional<std::string> text = read_repository_file(repository, directory + "/" + writer_file);
    if (!text && std::ranges::count(list_names(repository, directory), writer_file) == 0)
        return std::nullopt;
    try {
        const Json record = Json::parse(text.value_or(""));
        if (record.at("format").get<int>() > writer_format)
            throw Failure("a later release of pg_ha has written to stanza \"" + repository.stanza() + "\"",
                          "Update pg_ha on this host.");
        StanzaWriter writer = {record.at("cluster"), record.at("retention"), record.at("released_timeline"),
                               record.value("predecessors", std::set<std::string>())};
        if (const Json seconds = record.value("retention_seconds", Json()); !seconds.is_null())
            writer.retention_seconds = seconds.get<std::int64_t>();
        std::erase_if(writer.retention, [](const auto &option) {
            const std::string line = option.first + option.second;
            return !line.starts_with(retention_prefix) || line.find('\n') != std::string::npos;
        });
        return writer;
    } catch (const Json::exception &) {
        return StanzaWriter{};
    }
}

Failure other_writer(const Repository &repository) {
    return Failure(
        "stanza \"" + repository.stanza() + "\" in " + repository.location() + " belongs to another cluster",
        "Only if that cluster is permanently stopped, run \"pg_hactl backup setup\" with --take-over. "
        "Otherwise choose a new name with --stanza. To practice a restore, use \"pg_hactl backup rehearse\".");
}

std::optional<StanzaWriter> require_writer(const Repository &repository, const std::string &cluster) {
    std::optional<StanzaWriter> writer = read_writer(repository, read_stanza(repository));
    if (writer && writer->cluster != cluster)
        throw other_writer(repository);
    return writer;
}

void claim_stanza(const Repository &repository, const std::string &cluster,
                  std::optional<std::int64_t> retention_seconds) {
    const std::optional<StanzaWriter> recorded = require_writer(repository, cluster);
    StanzaWriter writer = recorded.value_or(StanzaWriter{cluster});
    if (std::exchange(writer.retention_seconds, retention_seconds) != retention_seconds || !recorded)
        write_writer(repository, writer);
}

void hand_over_stanza(const Repository &repository, const std::string &from, const std::string &to) {
    StanzaWriter writer = read_writer(repository, read_stanza(repository)).value_or(StanzaWriter{from});
    if (writer.cluster != from && writer.cluster != to)
        throw other_writer(repository);
    if (from != to && !from.empty())
        writer.predecessors.insert(from);
    writer.cluster = to;
    write_writer(repository, writer);
}

void release_way_back(const Repository &repository, const std::string &cluster, const LocalServer &server) {
    StanzaWriter writer = require_writer(repository, cluster).value_or(StanzaWriter{cluster});
    writer.released_timeline = raw(read_control_data(program_directory(), server.directory).redo.timeline);
    write_writer(repository, writer);
}

} // namespace pg_ha::cli
