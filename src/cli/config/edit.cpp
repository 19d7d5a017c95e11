// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl config edit: replaces one part of the cluster's configuration by the text of an editor or a file.
// It must never overwrite a change that was made while the editor was open, or lose an edit that was refused.
#include "change.hpp"
#include "cli/cluster/connection_option.hpp"
#include "cli/host/account.hpp"
#include "cli/host/assignment.hpp"
#include "cli/host/programs.hpp"
#include "client/failure.hpp"
#include "os/files.hpp"
#include "os/user_text.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <iostream>
#include <system_error>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr std::size_t text_size_max = std::size_t{256} * 1024;

struct Part {
    const char *name;
    const char *file; // for the editor's syntax highlighting
    std::optional<std::string> ConfigParts::*text;
    const char *when_empty;
};

constexpr std::array<Part, 3> parts = {{
    {"settings", "postgresql.conf", &ConfigParts::settings,
     "# Settings for all members, as in postgresql.conf. Comments are not stored.\n"},
    {"hba", "pg_hba.conf", &ConfigParts::hba, "# Lines for all members. They come before each member's own lines.\n"},
    {"ident", "pg_ident.conf", &ConfigParts::ident, "# Lines for all members.\n"},
}};

// "-" is the standard input.
std::string read_input(const std::string &path) {
    const std::string name = path == "-" ? "the standard input" : "file \"" + path + "\"";
    try {
        const std::string bytes =
            path == "-" ? os::read_limited(STDIN_FILENO, path, text_size_max) : os::read_limited(path, text_size_max);
        if (bytes.size() > text_size_max)
            throw Failure(name + " is larger than 256 kB");
        std::string text;
        for (int count = 0; const std::string &line : os::text_lines(bytes, text_size_max)) {
            refuse_invisible_characters(line, "line " + std::to_string(++count) + " of " += name);
            text += line + "\n";
        }
        return text;
    } catch (const std::system_error &error) {
        throw Failure("could not read " + name + ": " + error.code().message());
    } catch (const os::TextError &error) {
        throw Failure(name + " " + error.what());
    }
}

std::string store_part(Cluster &cluster, const ConfigVersion &base, const Part &part, const std::string &text) {
    ConfigParts changed;
    changed.*part.text = text;
    return replace_config(cluster, base, changed);
}

int replace_from_file(const Conninfo &conninfo, const Part &part, const std::string &path) {
    const std::string text = read_input(path);                  // before root becomes the server's user
    if (text.find_first_not_of(" \t\r\n") == std::string::npos) // as from a failed command in a pipeline
        throw Failure("the input is empty", "To remove all lines, give a text that has only a comment.");
    Cluster cluster(conninfo);
    const ConfigVersion before = current_config(cluster);
    return report_change(cluster, before, store_part(cluster, before, part, text));
}

std::string editor_command() {
    for (const char *variable : {"VISUAL", "EDITOR"})
        if (const char *value = std::getenv(variable); value != nullptr && value[0] != '\0')
            return value;
    if (isatty(STDIN_FILENO) == 0)
        throw Failure("there is no terminal for an editor", "Use --file, with \"-\" for the standard input.");
    return access("/usr/bin/editor", X_OK) == 0 ? "/usr/bin/editor" : "vi";
}

// The directory also keeps the editor's swap and backup files private.
std::string make_private_directory() {
    const char *parent = std::getenv("TMPDIR");
    std::string path = absolute(parent != nullptr && parent[0] != '\0' ? parent : "/tmp") + "/pg_hactl.XXXXXX";
    if (mkdtemp(path.data()) == nullptr)
        throw Failure("could not create directory \"" + path + "\": " + std::strerror(errno));
    return path;
}

std::string edited_text(const std::string &editor, const std::string &path) {
    if (!run_on_terminal_as_caller(editor + " " + shell_word(path)))
        throw Failure("the editor \"" + editor + "\" failed, so nothing has been changed");
    const AsRoot as_caller;
    return read_input(path);
}

int replace_from_editor(const Conninfo &conninfo, const Part &part) {
    const std::string editor = editor_command();
    Cluster cluster(conninfo);
    const ConfigVersion before = current_config(cluster);
    const std::string stored = (before.parts.*part.text).value_or("");
    const std::string shown = stored.empty() ? part.when_empty : stored;
    std::string directory;
    {
        const AsRoot as_caller;
        directory = make_private_directory();
        os::write_file(directory + "/" + part.file, shown);
    }
    const std::string path = directory + "/" + part.file;
    std::string version = before.number;
    try {
        if (const std::string text = edited_text(editor, path); text != shown)
            version = store_part(cluster, before, part, text);
    } catch (const Failure &failure) {
        throw Failure(failure.what(),
                      failure.hint() + (failure.hint().empty() ? "" : " ") +
                          "Your text is kept. Correct it, and run: " + "pg_hactl config edit " + part.name +
                          " --file " + shell_argument(path),
                      failure.status());
    }
    {
        const AsRoot as_caller;
        os::remove_tree(directory);
    }
    return report_change(cluster, before, version);
}

} // namespace

Action config_edit_command(CommandLine &line) {
    std::string name = parts.front().name;
    std::string file;
    std::string conninfo;
    line.operand("part", name);
    line.option("file,f", "FILE", file, "take the text from this file, or from the standard input if it is -");
    line.option("dbname,d", "CONNINFO", conninfo, any_members_help);
    line.parse({
        .description =
            "pg_hactl config edit opens the cluster's settings, or its lines of pg_hba.conf or pg_ident.conf,\n"
            "in $VISUAL or $EDITOR. The saved text replaces that part on all members. If the change is\n"
            "refused, the text is kept in a file.",
        .usage = {"[settings | hba | ident] [--file FILE] [-d CONNINFO]"},
        .exit_status = change_exit_status,
    });
    const auto *part =
        std::ranges::find_if(parts, [&name](const Part &one) { return name == one.name || name == one.file; });
    if (part == parts.end())
        line.misuse("there is no part \"" + name + "\": give settings, hba or ident");
    return [members = Conninfo(conninfo), part, file, has_file = line.given("file")] {
        return has_file ? replace_from_file(members, *part, file) : replace_from_editor(members, *part);
    };
}

} // namespace pg_ha::cli
