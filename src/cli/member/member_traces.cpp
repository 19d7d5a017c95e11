// SPDX-License-Identifier: PostgreSQL
#include "member_traces.hpp"

#include "cli/backup/repository.hpp"
#include "cli/backup/site_settings.hpp"
#include "cli/host/libraries.hpp"
#include "cli/host/member_settings.hpp"
#include "driver/state_echo.hpp"
#include "member/kept_list.hpp"
#include "member/watermark_block.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "server_settings.hpp"

#include <filesystem>
#include <regex>
#include <sstream>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr const char *libraries_setting = "shared_preload_libraries";
constexpr const char *sync_setting = "synchronous_standby_names";

// As in src/server/config.
constexpr std::string_view block_begin = "# BEGIN pg_ha ";
constexpr std::string_view block_end = "# END pg_ha";

std::vector<std::string> lines_with_ends(const std::string &text) {
    std::vector<std::string> lines;
    std::istringstream in(text);
    for (std::string line; std::getline(in, line);)
        lines.push_back(in.eof() ? line : line + "\n");
    return lines;
}

std::set<std::string> pg_ha_settings_in(const std::string &text) {
    std::set<std::string> names;
    for (const auto &[name, value] : values_in(text))
        if (name.starts_with("pg_ha."))
            names.insert(name);
    return names;
}

// The commands of pg_ha's backups need the library and the state directory.
std::set<std::string> backup_settings_in(const std::string &text) {
    std::map<std::string, std::string> values = values_in(text);
    const auto is_ours = [&values](const char *name) { return !values[name].empty() && is_our_command(values[name]); };
    std::set<std::string> names;
    if (is_ours("archive_command"))
        names = {"archive_command", "archive_mode"};
    if (is_ours("archive_command") && values["archive_timeout"] == default_archive_timeout)
        names.insert("archive_timeout");
    if (is_ours("restore_command"))
        names.insert("restore_command");
    return names;
}

std::string without_backups(const std::string &text) { return without_settings(text, backup_settings_in(text)); }

std::string without_pg_ha_settings(const std::string &text) { return without_settings(text, pg_ha_settings_in(text)); }

std::string with_setting_disabled(const std::string &text, const std::string &name) {
    std::string result;
    for (const std::string &line : lines_with_ends(text))
        result += values_in(line)[name].empty() ? line : "#" + line;
    return result;
}

std::string auto_conf_of(const LocalServer &server) { return server.directory + "/postgresql.auto.conf"; }

std::string cluster_settings_of(const LocalServer &server) {
    return parent_of(server.config_file) + "/" + cluster_conf_name;
}

std::vector<std::string> rules_files_of(const LocalServer &server) {
    std::vector<std::string> files;
    for (const char *name : {"hba_file", "ident_file"})
        if (const std::string file = server.setting(name).value_or(""); os::exists(file))
            files.push_back(file);
    return files;
}

void replace_if_different(const std::string &file, const std::string &text) {
    if (os::exists(file) && os::read_for_edit(file) != text)
        write_configuration(file, text);
}

std::vector<std::string> entries_if_any(const std::string &directory) {
    return os::exists(directory + "/.") ? os::entries(directory) : std::vector<std::string>{};
}

// The text of postgresql.conf with pg_ha's block dissolved, and `cluster_settings` in place of the include line.
// pg_ha's own settings, those of its backups, and shared_preload_libraries are left out.
std::string with_cluster_settings_inlined(const std::string &text, const std::string &cluster_settings) {
    std::string inlined;
    for (const std::string &line : lines_with_ends(without_backups(cluster_settings)))
        if (!line.starts_with('#'))
            inlined += line;
    std::string result;
    bool in_block = false;
    for (const std::string &line : lines_with_ends(text)) {
        const bool is_include = line.starts_with("include") && line.find(cluster_conf_name) != std::string::npos;
        if (line.starts_with(block_begin) || line.starts_with(block_end))
            in_block = line.starts_with(block_begin);
        else if (in_block)
            result += without_settings(without_pg_ha_settings(is_include ? inlined : line), {libraries_setting});
        else
            result += line;
    }
    return result;
}

} // namespace

std::string without_member_rules(const std::string &text) {
    static const std::regex members_rule(R"(^host[a-z]*  (?:replication,)?postgres  ((?:"[^"]*")+|[^ ]+)  )");
    std::string result;
    bool after_comment = false;
    std::string role; // of the first rule after the comment; a rule for another role is the site's
    for (const std::string &line : lines_with_ends(text)) {
        if (line.starts_with("# pg_ha: members reach each other")) {
            after_comment = true;
            role.clear();
        } else if (std::smatch fields; after_comment && std::regex_search(line, fields, members_rule)) {
            if (role.empty())
                role = fields.str(1);
            after_comment = fields.str(1) == role;
        } else {
            after_comment = false;
        }
        if (!after_comment && !line.starts_with(block_begin) && !line.starts_with(block_end))
            result += line;
    }
    return result;
}

void check_can_edit_configuration(const LocalServer &server) {
    const auto check = [](const std::string &file, const std::string &text) {
        if (os::read_for_edit(file) != text)
            check_can_write(file, "Nothing has been changed. Make the file writable, or remove pg_ha's lines from it.");
    };
    for (const std::string &file : rules_files_of(server))
        check(file, without_member_rules(os::read_for_edit(file)));
    check(server.config_file, with_cluster_settings_inlined(os::read_for_edit(server.config_file), ""));
    if (const std::string managed = cluster_settings_of(server);
        os::exists(managed) || os::exists(managed + ".previous"))
        check_can_write(parent_of(managed), "Nothing has been changed. Make the directory writable, so that " +
                                                std::string(cluster_conf_name) + " can be removed.");
}

// The other libraries stay loaded at every step. The override remains only if the site's files need it.
void remove_library(const LocalServer &server) {
    const std::string file = auto_conf_of(server);
    if (!os::exists(server.directory + "/PG_VERSION"))
        return;
    std::vector<std::string> others = path_entries(server.setting(libraries_setting).value_or(""));
    std::erase_if(others, [](const std::string &entry) { return library_name(entry) == "pg_ha"; });
    std::string list;
    for (const std::string &entry : others)
        list +=
            (list.empty() ? "" : ", ") + (entry.find_first_of(", ") == std::string::npos ? entry : '"' + entry + '"');
    const std::string with_override =
        edit_settings(without_backups(os::read_for_edit(file)), {{libraries_setting, list}});
    os::write_file(file, with_override);

    const std::string managed = cluster_settings_of(server);
    replace_if_different(server.config_file, with_cluster_settings_inlined(os::read_for_edit(server.config_file),
                                                                           os::read_for_edit(managed)));
    os::remove_tree(managed + ".previous");
    os::remove_tree(managed);

    os::write_file(file, without_settings(with_override, {libraries_setting}));
    if (path_entries(server.setting(libraries_setting).value_or("")) != others)
        os::write_file(file, with_override);
}

void remove_member_rules(const LocalServer &server) {
    for (const std::string &file : rules_files_of(server))
        replace_if_different(file, without_member_rules(os::read_for_edit(file)));
}

void remove_slots(const LocalServer &server, const std::string &prefix) {
    // PostgreSQL does not start with half a slot, but removes one whose name ends with .tmp.
    const std::string slots = server.directory + "/pg_replslot/";
    for (const std::string &name : entries_if_any(slots))
        if (name.starts_with(prefix) && !name.ends_with(".tmp")) {
            const std::string slot = slots + name;
            os::remove_tree(slot + ".tmp");
            os::move(slot, slot + ".tmp");
            os::remove_tree(slot + ".tmp");
        }
}

void remove_data_traces(const LocalServer &server) {
    remove_slots(server, "pg_ha_");
    for (const char *name : {echo_file_name, "pg_ha.members", "pg_ha.lock", watermark_path, site_settings_name})
        os::remove_tree(server.directory + "/" + name);
}

// The state file goes first: as long as it exists, a repeated pg_hactl leave needs the secret.
void remove_member_state(const LocalServer &server) {
    const std::string directory = server.state_directory();
    const bool is_private = directory == server.directory + ".pg_ha";
    os::remove_tree(directory + "/state");
    for (const std::string &name : entries_if_any(directory)) {
        const std::string stem = name.substr(0, name.find('.'));
        if (is_private ? name != "diverged" && name != "lost+found"
                       : stem == "state" || stem == "secret" || stem == "password" || stem == "self_signed" ||
                             stem == "collations" || stem == "source" || name == "router" || name == "backup" ||
                             name == "slots")
            os::remove_tree(std::filesystem::path(directory) / name);
    }
    if (const std::string secret = server.secret_file(); secret.starts_with(server.directory + "/"))
        os::remove_tree(secret);
    ::rmdir((directory + "/diverged").c_str()); // each only if it is empty
    ::rmdir(directory.c_str());
}

// The empty synchronous_standby_names would override what the next manager writes. But without it, a value from before
// pg_ha would make commits wait for standbys that are gone. So it stays if an included or read-only file has one.
void remove_pg_ha_settings(const LocalServer &server) {
    const std::string &site_file = server.config_file;
    if (::access(site_file.c_str(), W_OK) == 0)
        replace_if_different(site_file, with_setting_disabled(os::read_for_edit(site_file), sync_setting));
    const std::string file = auto_conf_of(server);
    const std::string kept = without_settings(without_pg_ha_settings(os::read_for_edit(file)), {sync_setting});
    replace_if_different(file, kept);
    if (!server.setting(sync_setting).value_or("").empty())
        replace_if_different(file, kept + sync_setting + " = ''\n");
}

std::vector<std::string> kept_traces(const LocalServer &server, const std::string &state_directory,
                                     const std::string &secret_file) {
    std::vector<std::string> kept;
    if (os::exists(server.directory + "/PG_VERSION"))
        kept.push_back("the data in " + server.directory);
    for (const auto &[path, content] : list_kept_directories(server.directory))
        kept.push_back(std::string(path).append(", ").append(content));
    if (os::exists(state_directory + "/diverged"))
        kept.push_back(state_directory + "/diverged, the WAL that was saved before a rewind or re-clone");
    else if (os::exists(state_directory))
        kept.push_back("the directory " + state_directory + ", without secret and password");
    if (os::exists(secret_file))
        kept.push_back("the cluster secret in " + secret_file + ", which you should remove");
    std::string names;
    for (const auto &[name, value] : values_in(os::read_for_edit(auto_conf_of(server))))
        names += (names.empty() ? "" : ", ") + name;
    if (!names.empty())
        kept.push_back("these settings in postgresql.auto.conf: " + names);
    if (names.find(sync_setting) != std::string::npos)
        kept.emplace_back("an empty synchronous_standby_names there, which turns off synchronous replication, also "
                          "another manager's: remove the old value from your own files, and then that line");
    if (os::exists(server.directory + "/PG_VERSION") && server.setting("archive_mode").value_or("off") != "off" &&
        server.setting("archive_command").value_or("").empty() &&
        server.setting("archive_library").value_or("").empty())
        kept.emplace_back("your own archive_mode, without an archive_command: set one or turn it off, or WAL piles up");
    if (!pg_ha_settings_in(os::read_for_edit(server.config_file)).empty())
        kept.push_back("your own pg_ha settings in " + server.config_file + ", which have no effect");
    return kept;
}

} // namespace pg_ha::cli
