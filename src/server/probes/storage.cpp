// SPDX-License-Identifier: PostgreSQL
#include "storage.hpp"

#include "os/descriptor.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <cstring>
#include <dirent.h>
#include <fcntl.h>
#include <map>
#include <memory>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr std::uint64_t space_needed_for_data = std::uint64_t{1} << 20;
constexpr std::uint64_t segments_needed = 2;
constexpr std::size_t probe_bytes = 8192;

// pg_basebackup, pg_rewind and pg_checksums skip a file with this prefix in a subdirectory.
constexpr const char *named_probe_file = "/pgsql_tmp.pg_ha_probe";

struct Place {
    std::string name;
    std::string directory;

    // A directory that must exist. The probe does not write there, because DROP TABLESPACE needs it empty.
    std::string content;

    bool is_wal = false;
    bool is_tablespace = false;
};

bool is_out_of_space(int error) { return error == ENOSPC || error == EDQUOT; }

// Other errors, such as EMFILE, ENOMEM or a denial by a security module, may affect the probe alone.
bool is_storage_error(int error) {
    constexpr std::array errors = {EROFS, EIO, EUCLEAN, ENOENT, ENOTDIR, ESTALE, ENODEV, ENXIO, ENOTCONN};
    return is_out_of_space(error) || std::ranges::count(errors, error) > 0;
}

// Returns 0 or an errno. NFS reports errors when the file is closed.
int write_and_close(int descriptor, bool flush) {
    Fd file(descriptor);
    const bool written =
        write_at(file.get(), std::string(probe_bytes, 'x'), 0) && (!flush || fdatasync(descriptor) == 0);
    return written && close(file.release()) == 0 ? 0 : errno;
}

// Returns 0 or an errno.
int try_write(const std::string &directory, bool flush) {
    if (const int fd = open(directory.c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600); fd >= 0)
        return write_and_close(fd, flush);
    if (errno != EOPNOTSUPP && errno != EISDIR)
        return errno;
    const std::string path = directory + named_probe_file;
    const int fd = open(path.c_str(), O_CREAT | O_TRUNC | O_NOFOLLOW | O_WRONLY | O_CLOEXEC, 0600);
    const int error = fd < 0 ? errno : write_and_close(fd, flush);
    unlink(path.c_str());
    return error;
}

std::vector<Place> list_places(const StorageLayout &layout) {
    const std::string base = layout.data_directory + "/base";
    const std::string wal = layout.data_directory + "/pg_wal";
    const std::string links = layout.data_directory + "/pg_tblspc/";
    std::vector<Place> places = {{data_directory_place, base, base}, {"pg_wal", wal, wal, true}};
    const std::unique_ptr<DIR, int (*)(DIR *)> listing(opendir(links.c_str()), &closedir);
    while (const dirent *entry = listing ? readdir(listing.get()) : nullptr) {
        const std::string oid = entry->d_name;
        if (oid.find_first_not_of("0123456789") != std::string::npos)
            continue;
        const std::string link = links + oid;
        std::array<char, PATH_MAX> target{};
        const bool is_link = readlink(link.c_str(), target.data(), target.size() - 1) > 0;
        const std::string location = is_link ? target.data() : "pg_tblspc/" + oid;
        const std::string content = link + "/" + layout.tablespace_subdirectory;
        places.push_back({"the tablespace in \"" + location + "\"", link, content, false, true});
    }
    return places;
}

// The result of the write on each file system. A read-only bind mount counts as another file system.
using Writes = std::map<std::pair<dev_t, bool>, int>;

// Sets `error` to 0 or an errno.
std::optional<Finding> examine(const Place &place, std::uint64_t space_needed, bool flush, Writes &writes, int &error) {
    struct stat file = {};
    struct statvfs space = {};
    error = stat(place.content.c_str(), &file) == 0 && statvfs(place.content.c_str(), &space) == 0 ? 0 : errno;
    if (error == 0) {
        const auto [write, is_first] = writes.try_emplace({file.st_dev, (space.f_flag & ST_RDONLY) != 0});
        if (is_first)
            write->second = try_write(place.directory, flush);
        error = write->second;
    }
    // On a full disk PostgreSQL continues in recycled WAL segments, and shuts down by itself when it has none left.
    // A full tablespace affects only its own tables, and the standbys' copies fill at the same time.
    const bool only_full = (place.is_wal || place.is_tablespace) && is_out_of_space(error);
    if (is_storage_error(error))
        return Finding{only_full ? Defect::disk_full : Defect::write_failed,
                       "cannot write to " + place.name + ": " + std::strerror(error)};
    if (space.f_blocks != 0 && std::uint64_t{space.f_bavail} * space.f_frsize < space_needed)
        return Finding{Defect::disk_full,
                       "has less than " + std::to_string(space_needed >> 20) + " MB free for " + place.name};
    return std::nullopt;
}

} // namespace

std::vector<Finding> StorageProbe::run(const Entering &entering, bool flush) {
    std::vector<Finding> confirmed;
    std::vector<std::pair<std::string, Defect>> found;
    Writes writes;
    entering(data_directory_place);
    for (const Place &place : list_places(layout_)) {
        entering(place.name);
        const std::uint64_t needed = place.is_wal ? segments_needed * layout_.wal_segment_bytes : space_needed_for_data;
        // A tablespace for temporary files may be on a disk that each boot empties, and PostgreSQL does without it.
        if (access(place.content.c_str(), F_OK) == 0)
            existed_.insert(place.directory);
        else if (place.is_tablespace && errno == ENOENT && !existed_.contains(place.directory))
            continue;
        int error = 0;
        std::optional<Finding> finding = examine(place, needed, flush, writes, error);
        if (!place.is_wal && !place.is_tablespace)
            data_directory_fails_ = error == EROFS || error == EIO;
        if (!finding)
            continue;
        if (std::ranges::count(earlier_, found.emplace_back(place.directory, finding->defect)) > 0)
            confirmed.push_back(std::move(*finding));
    }
    earlier_ = std::move(found);
    return confirmed;
}

} // namespace pg_ha
