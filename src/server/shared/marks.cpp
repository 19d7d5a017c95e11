// SPDX-License-Identifier: PostgreSQL
#include "marks.hpp"

#include "guc.hpp"
#include "wal_files.hpp"

#include <cerrno>
#include <fcntl.h>
#include <unistd.h>

namespace pg_ha {

namespace {

struct MarkPath {
    explicit MarkPath(const char *name) { snprintf(text, sizeof(text), "%s/%s", state_directory(), name); }
    char text[MAXPGPATH];
};

} // namespace

bool mark_exists(const char *name) { return access(MarkPath(name).text, F_OK) == 0; }

bool read_mark(const char *name, char *text, std::size_t size) {
    const ssize_t length = read_start_of(MarkPath(name).text, text, size - 1);
    text[Max(length, 0)] = '\0';
    return length >= 0;
}

void write_mark(const char *name, const char *text) {
    const MarkPath path(name);
    const int fd = open(path.text, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd >= 0 && text[0] != '\0')
        (void)!write(fd, text, strlen(text)); // the mark counts without its text
    if (sync_and_close(fd) &&
        sync_and_close(open(state_directory(), O_RDONLY | O_DIRECTORY | O_CLOEXEC))) // or its name may be lost with the power
        return;
    if (errno != ENOENT) // no state directory yet
        ereport(LOG, (errcode_for_file_access(), errmsg("could not write file \"%s\": %m", path.text)));
}

void clear_mark(const char *name) {
    const MarkPath path(name);
    if (unlink(path.text) != 0 && errno != ENOENT)
        ereport(LOG, (errcode_for_file_access(), errmsg("could not remove file \"%s\": %m", path.text)));
}

} // namespace pg_ha
