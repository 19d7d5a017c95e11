// SPDX-License-Identifier: PostgreSQL
#include "package.hpp"

#include "client/failure.hpp"
#include "os/descriptor.hpp"
#include "os/process.hpp"

#include <archive.h>
#include <archive_entry.h>
#include <fcntl.h>
#include <filesystem>
#include <memory>
#include <sys/stat.h>

namespace pg_ha::cli {

namespace {

using Package = std::unique_ptr<archive, int (*)(archive *)>;

constexpr int package_block_bytes = 64 * 1024;

void require_package(bool is_good, const Package &package, const std::string &verb) {
    if (is_good)
        return;
    const char *reason = archive_error_string(package.get());
    throw Failure("could not " + verb + " the new catalogs: " + (reason != nullptr ? reason : "they are incomplete"),
                  verb == "receive" ? "--command must pass its standard input on, as ssh does without -n and -t." : "");
}

} // namespace

void write_package(const std::string &data, const std::vector<std::string> &paths, const std::string &file) {
    const Package package(archive_write_new(), archive_write_free);
    require_package(archive_write_set_format_gnutar(package.get()) == ARCHIVE_OK &&
                        archive_write_add_filter_lz4(package.get()) >= ARCHIVE_WARN &&
                        archive_write_set_options(
                            package.get(), "lz4:block-checksum,lz4:!stream-checksum,lz4:block-size=5") == ARCHIVE_OK &&
                        archive_write_open_filename(package.get(), file.c_str()) == ARCHIVE_OK,
                    package, "pack");
    std::vector<char> block(package_block_bytes);
    for (const std::string &name : paths) {
        os::leave_if_stopped();
        const std::string path = std::filesystem::path(data) / name;
        const Fd source(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
        struct stat status = {};
        if (source.get() < 0 || ::fstat(source.get(), &status) != 0)
            fail("open file", path);
        const std::unique_ptr<archive_entry, void (*)(archive_entry *)> entry(archive_entry_new(), archive_entry_free);
        archive_entry_copy_stat(entry.get(), &status);
        archive_entry_set_pathname(entry.get(), name.c_str());
        require_package(archive_write_header(package.get(), entry.get()) == ARCHIVE_OK, package, "pack");
        for (off_t left = S_ISREG(status.st_mode) ? status.st_size : 0; left > 0;) {
            const ssize_t bytes = ::read(source.get(), block.data(), block.size());
            if (bytes <= 0)
                fail("read file", path);
            require_package(archive_write_data(package.get(), block.data(), bytes) == bytes, package, "pack");
            left -= bytes;
        }
    }
    require_package(archive_write_close(package.get()) == ARCHIVE_OK, package, "pack");
}

void unpack_package(int input, const std::string &data) {
    const Package package(archive_read_new(), archive_read_free);
    archive_read_support_format_tar(package.get());
    archive_read_support_filter_lz4(package.get());
    require_package(archive_read_open_fd(package.get(), input, package_block_bytes) == ARCHIVE_OK, package, "receive");
    for (std::string name; name != shared_list_name; os::leave_if_stopped()) {
        archive_entry *entry = nullptr;
        require_package(archive_read_next_header(package.get(), &entry) == ARCHIVE_OK &&
                            archive_entry_pathname(entry) != nullptr,
                        package, "receive");
        name = archive_entry_pathname(entry);
        if (name.starts_with('/') || name.find("..") != std::string::npos)
            throw Failure("the new catalogs have the invalid path \"" + name + "\"");
        const std::string path = std::filesystem::path(data) / name;
        const mode_t mode = archive_entry_perm(entry) & 0750;
        if (archive_entry_filetype(entry) == AE_IFDIR) {
            if (::mkdir(path.c_str(), mode) != 0 && (errno != EEXIST || ::chmod(path.c_str(), mode) != 0))
                fail("create directory", path);
            continue;
        }
        const Fd target(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode));
        if (target.get() < 0)
            fail("create file", path);
        require_package(archive_read_data_into_fd(package.get(), target.get()) == ARCHIVE_OK, package, "unpack");
    }
}

} // namespace pg_ha::cli
