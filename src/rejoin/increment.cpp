// SPDX-License-Identifier: PostgreSQL
//
// pg_combinebackup wants directories that look like backups.  For the old one that is a directory of links, so that the
// server's own stays as it is.
#include "increment.hpp"

#include "driver/timeline_history.hpp"
#include "member/control_data.hpp"
#include "core/configuration.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "member/wal_files.hpp"
#include "os/strings.hpp"

#include <cstdio>
#include <nlohmann/json.hpp>
#include <openssl/sha.h>
#include <stdexcept>

namespace pg_ha::rejoin {

namespace {

std::string text_of(const char *format, auto... values) {
    char line[400];
    std::snprintf(line, sizeof line, format, values...);
    return line;
}

// "16384", "16384.1".  Maps are small and come whole; not every release has written each of their changes down for the summaries.
bool is_of_relation(const std::string &name) { return name.find_first_not_of("0123456789.") == std::string::npos; }

using ManifestJson = nlohmann::ordered_json;

std::string manifest_text(const ManifestJson &json) { return json.dump(-1, ' ', false, ManifestJson::error_handler_t::replace); }

std::string file_entry(const std::string &data, const std::string &path) {
    return manifest_text({{"Path", path}, {"Size", os::size_of(data + "/" + path)}});
}

struct Files {
    const std::string &data;
    const std::set<std::string> &shortened;
    std::string list{};

    void add(const std::string &directory) {
        for (const std::string &name : os::entries(data + "/" + directory))
            if (is_of_relation(name) && !shortened.contains(name.substr(0, name.find('.'))))
                list += (list.empty() ? "" : ",\n") + file_entry(data, directory + "/" + name);
    }
};

std::string hex_sha256(const std::string &text) {
    unsigned char sum[SHA256_DIGEST_LENGTH];
    SHA256(reinterpret_cast<const unsigned char *>(text.data()), text.size(), sum);
    return os::to_hex(sum);
}

std::string line_of_label(const std::string &directory, const std::string &name) {
    const std::string label = os::read_text(directory + "/backup_label");
    const std::size_t at = label.find(name);
    if (at == std::string::npos)
        throw std::runtime_error("the backup does not contain its \"" + name + "\"");
    return label.substr(at + name.size(), label.find_first_of(" \n", at + name.size()) - at - name.size());
}

// The primary compares only where the old copy begins.
void require_one_history(const OldCopy &old, const std::string &changes) {
    const auto timeline = static_cast<Timeline>(std::stoul(line_of_label(changes, "START TIMELINE: ")));
    const History history = history_in(os::read_text(changes + "/pg_wal/" + history_name(timeline)), timeline);
    if (!descends_from(old.end, history))
        throw std::runtime_error("the data files here go to " + to_string(old.end) + ", which is not in the primary's history");
}

std::string label_of(const OldCopy &old) {
    return "START WAL LOCATION: " + to_string(old.begin.lsn) + " (file 0)\nSTART TIMELINE: " + std::to_string(raw(old.begin.timeline)) + "\n";
}

} // namespace

std::optional<OldCopy> find_old_copy(const RejoinJournal &journal) {
    if (journal.by_operator)
        return std::nullopt;
    if (journal.numbers_shared || journal.own != journal.fork) // it has WAL of another history, and its files what that changed
        return std::nullopt;
    if (!os::exists(journal.program_directory + "/pg_combinebackup") || journal.hidden || os::exists(journal.data_directory + "/backup_label"))
        return std::nullopt;
    const ControlData control = read_control_data(journal.program_directory, journal.data_directory);
    if (!control.consistent_standby())
        return std::nullopt;
    return OldCopy{control.redo, {control.recovery_timeline, control.end}};
}

Lsn begin_of_backup(const std::string &directory) {
    return parse_lsn(line_of_label(directory, "START WAL LOCATION: ")).value_or(Lsn::none);
}

std::string manifest_of(const std::string &data, std::uint64_t system_identifier, const OldCopy &old, const std::set<std::string> &shortened) {
    Files files{data, shortened};
    files.add("global");
    for (const std::string &database : os::entries(data + "/base"))
        files.add("base/" + database);
    for (const std::string &oid : os::entries(data + "/pg_tblspc"))
        for (const std::string &version : os::entries(data + "/pg_tblspc/" + oid))
            if (version.starts_with("PG_"))
                for (const std::string &database : os::entries(data + "/pg_tblspc/" + oid + "/" + version))
                    files.add("pg_tblspc/" + oid + "/" + version + "/" + database);
    const std::string begin = to_string(old.begin.lsn);
    const ManifestJson range = {{"Timeline", raw(old.begin.timeline)}, {"Start-LSN", begin}, {"End-LSN", begin}};
    // The frame is text: there can be millions of files, and the checksum on the last line covers the bytes before it.
    const std::string manifest = "{ \"PostgreSQL-Backup-Manifest-Version\": 2,\n\"System-Identifier\": " + std::to_string(system_identifier) +
                                 ",\n\"Files\": [\n" + files.list + "\n],\n\"WAL-Ranges\": [\n" + manifest_text(range) + "\n],\n";
    return manifest + "\"Manifest-Checksum\": \"" + hex_sha256(manifest) + "\"}\n";
}

std::string links_for_old_copy(const RejoinJournal &journal) { return journal.data_directory + "/pg_ha.links"; }

void combine(const RejoinJournal &journal, const OldCopy &old, const ServerData &changes, const ServerData &copy) {
    require_one_history(old, changes.place);
    const auto checksums = [&](const std::string &data) { return read_control_data(journal.program_directory, data).checksums; };
    if (checksums(changes.place) != checksums(journal.data_directory)) // PostgreSQL would only warn
        throw std::runtime_error("this server and the primary differ in whether data checksums are enabled");
    const std::string links = links_for_old_copy(journal);
    os::make_directory(links, 0700);
    for (const char *name : {"PG_VERSION", "global", "base", "pg_tblspc"})
        os::make_link(journal.data_directory + "/" + name, links + "/" + name);
    os::write_file(links + "/backup_label", label_of(old));
    std::vector<std::string> command = {journal.program_directory + "/pg_combinebackup", "--no-manifest", "-o", copy.place};
    for (const auto &[name, place] : copy.outer)
        if (name != "pg_wal")
            command.push_back("--tablespace-mapping=" + changes.part_of(place) + "=" + copy.part_of(place));
    command.insert(command.end(), {links, changes.place});
    const os::Ran ran = os::run(command);
    os::remove_tree(links);
    if (ran.status != 0)
        throw std::runtime_error("pg_combinebackup failed: " + os::last_lines(ran.output));
}

} // namespace pg_ha::rejoin
