// SPDX-License-Identifier: PostgreSQL
#include "line_log.hpp"

#include <cerrno>
#include <cstdio>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr std::size_t read_most = 16 * 1024 * 1024; // no such file is as large

// Up to the end of the last whole line; empty if there is no file.
std::string whole_lines(const std::string &path) {
    const Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (file.get() < 0 && errno == ENOENT)
        return "";
    struct stat found;
    if (file.get() < 0 || ::fstat(file.get(), &found) != 0)
        fail("open file", path);
    std::string text = read_up_to(file.get(), std::min(read_most, static_cast<std::size_t>(found.st_size)), path);
    text.resize(text.rfind('\n') + 1); // npos + 1 is 0
    return text;
}

} // namespace

void LineLog::open() {
    size_ = static_cast<off_t>(whole_lines(path_).size());
    file_.emplace(::open(path_.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
    if (file_->get() < 0) {
        file_.reset();
        fail("open file", path_);
    }
}

void LineLog::append(std::string_view lines) {
    if (!file_)
        open();
    if (size_ > 0 && size_ + static_cast<off_t>(lines.size()) > size_max_) {
        if (::rename(path_.c_str(), (path_ + ".old").c_str()) != 0)
            fail("rename file", path_);
        open();
    }
    // First goes what a crash, or an earlier attempt on a full disk, has left of a line.
    if (::ftruncate(file_->get(), size_) != 0 || !write_at(file_->get(), lines, size_))
        fail("write file", path_);
    size_ += static_cast<off_t>(lines.size());
}

std::vector<std::string> read_lines(const std::string &path) {
    const std::string text = whole_lines(path + ".old") + whole_lines(path);
    std::vector<std::string> lines;
    for (std::size_t at = 0; at < text.size();) {
        const std::size_t end = text.find('\n', at);
        lines.push_back(text.substr(at, end - at));
        at = end + 1;
    }
    return lines;
}

} // namespace pg_ha
