// SPDX-License-Identifier: PostgreSQL
//
// A bounded file of lines that outlives a restart.  A full one becomes PATH.old, in place of the one before.  A crash may
// tear the last line: readers leave it out, and the next writer cuts it off.
//
// Nothing waits for the disk: a power failure may cost the lines of the last seconds, a crash costs none.
#pragma once

#include "descriptor.hpp"

#include <optional>
#include <vector>

namespace pg_ha {

class LineLog {
public:
    explicit LineLog(std::string path, off_t size_max = 512 * 1024) : path_(std::move(path)), size_max_(size_max) {}
    void append(std::string_view lines); // each with its newline.  Throws std::system_error; then none counts

private:
    void open();

    std::string path_;
    off_t size_max_;
    std::optional<Fd> file_;
    off_t size_ = 0; // of its whole lines
};

std::vector<std::string> read_lines(const std::string &path); // of both files, oldest first.  Throws std::system_error

} // namespace pg_ha
