// SPDX-License-Identifier: PostgreSQL
#include "shared_relations.hpp"

#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "replacement.hpp"
#include "server_data.hpp"

#include <algorithm>
#include <fcntl.h>
#include <filesystem>
#include <sstream>
#include <unistd.h>

namespace pg_ha {
inline namespace member_files {

namespace {

namespace fs = std::filesystem;

std::string relation_of(const std::string &file) { return file.substr(0, file.find_first_of("._")); }

struct RelationSearch {
    fs::path data;
    fs::path old_data;
    SharedRelations &shared;
    std::vector<std::string> others{};

    void visit(const fs::path &directory, const fs::path &old_directory) {
        others.push_back(directory);
        for (const fs::directory_entry &entry : fs::directory_iterator(data / directory)) {
            const std::string name = entry.path().filename();
            if (entry.is_directory()) {
                visit(directory / name, old_directory / name);
            } else if (entry.hard_link_count() == 1) {
                others.push_back(directory / name);
            } else if (fs::equivalent(entry.path(), old_data / old_directory / name)) {
                shared[directory].old_directory = old_directory;
                shared[directory].relations.insert(relation_of(name));
            } else {
                throw std::runtime_error("\"" + entry.path().string() + "\" is a link to an unexpected file");
            }
        }
    }
};

// XFS, Btrfs and ZFS can share the blocks instead of copying them.
void copy_relation_file(const std::string &from, const std::string &to) {
    const Fd source(::open(from.c_str(), O_RDONLY | O_CLOEXEC));
    const auto mode = static_cast<mode_t>(fs::status(from).permissions());
    const Fd target(::open(to.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode));
    const std::uint64_t size = os::size_of(from);
    if (::copy_file_range(source.get(), nullptr, target.get(), nullptr, size, 0) != static_cast<ssize_t>(size))
        fs::copy_file(from, to, fs::copy_options::overwrite_existing);
}

} // namespace

bool SharedDirectory::has(const std::string &file) const {
    return relations.contains(relation_of(file)) && !file.ends_with("_init");
}

std::vector<std::string> find_shared_relations(const std::string &data, const std::string &old_data,
                                               SharedRelations &shared) {
    RelationSearch search = {data, old_data, shared};
    search.visit("global", "global");
    for (const std::string name : data_subdirectories)
        if (name == "pg_tblspc" || name == "pg_replslot")
            search.others.push_back(name);
        else
            search.visit(name, name);
    for (const auto &[oid, directory] : tablespaces_here(data)) {
        const fs::path link = "pg_tblspc/" + oid;
        search.visit(link / directories_of_version(directory, major_version_of(data)).at(0),
                     link / directories_of_version(directory, major_version_of(old_data)).at(0));
    }
    return search.others;
}

std::string text_of(const SharedRelations &shared) {
    std::ostringstream text;
    for (const auto &[directory, entry] : shared)
        for (const std::string &relation : entry.relations)
            text << directory << " " << entry.old_directory << " " << relation << "\n";
    return text.str();
}

SharedRelations parse_shared_relations(const std::string &text) {
    SharedRelations shared;
    std::istringstream words(text);
    for (std::string directory, old_directory, relation; words >> directory >> old_directory >> relation;) {
        shared[directory].old_directory = old_directory;
        shared[directory].relations.insert(relation);
    }
    return shared;
}

void transfer_relations(const SharedDirectory &shared, const std::string &source, const std::string &target,
                        Transfer transfer) {
    const std::vector<std::string> files = os::entries(source);
    // A standby has only the init fork of an unlogged relation.
    for (const std::string &relation : shared.relations)
        if (!std::ranges::binary_search(files, relation) && !std::ranges::binary_search(files, relation + "_init"))
            throw std::runtime_error("file \"" + (fs::path(source) / relation).string() + "\" is missing");
    for (const std::string &file : os::entries(target))
        if (shared.has(file))
            fs::remove(fs::path(target) / file);
    for (const std::string &file : files) {
        os::leave_if_stopped();
        if (shared.has(file))
            (transfer == Transfer::link ? os::link_file : copy_relation_file)(fs::path(source) / file,
                                                                              fs::path(target) / file);
    }
}

} // namespace member_files
} // namespace pg_ha
