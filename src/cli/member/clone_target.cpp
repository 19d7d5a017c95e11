// SPDX-License-Identifier: PostgreSQL
#include "clone_target.hpp"

#include "client/failure.hpp"
#include "client/wait.hpp"
#include "member/replacement.hpp"
#include "os/files.hpp"
#include "member/wal_files.hpp"

#include <algorithm>
#include <fcntl.h>
#include <fstream>
#include <iostream>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

// For the programs of an interrupted run to notice that they are alone.
constexpr std::chrono::seconds clone_lock_timeout{5};

} // namespace

void check_lost_and_found(const std::string &directory) {
    if (const std::string lost = directory + "/lost+found"; os::exists(lost) && ::access(lost.c_str(), R_OK | X_OK) != 0)
        throw Failure("\"" + lost + "\" is not readable: base backups of the new server would fail",
                      "Name a directory inside that file system, or remove lost+found.");
}

bool has_clone_marker(const std::string &directory) { return os::exists(directory + "/pg_hactl.clone"); }

CloneTarget::CloneTarget(std::string directory) : directory_(std::move(directory)), marker_(directory_ + "/pg_hactl.clone") {
    if (const std::string parent = directory_.substr(0, std::max<std::size_t>(directory_.rfind('/'), 1)); !os::exists(parent))
        throw Failure("directory \"" + parent + "\" does not exist", "Create it, owned by the server's user.");
    if (!os::exists(directory_))
        return;
    struct stat info;
    if (const std::string link = os::link_target(directory_); !link.empty() && ::stat(directory_.c_str(), &info) != 0)
        throw Failure("\"" + directory_ + "\" is a symbolic link to \"" + link + "\", which is missing",
                      "Mount that disk, or create the directory for the server's user.");
    if (::stat(directory_.c_str(), &info) != 0)
        fail("access", directory_);
    if (!S_ISDIR(info.st_mode))
        throw Failure("\"" + directory_ + "\" is not a directory");
    if (info.st_uid != ::geteuid())
        throw Failure("directory \"" + directory_ + "\" belongs to another user", "Run pg_hactl as the server's user.");
    check_lost_and_found(directory_);
    if (os::exists(marker_)) {
        unfinished_ = true;
        complete_ = os::exists(directory_ + "/PG_VERSION");
        read_marker();
        return;
    }
    if (!contents_of(directory_).empty())
        throw Failure("directory \"" + directory_ + "\" is not empty",
                      os::exists(directory_ + "/PG_VERSION")
                          ? "If it was restored from a backup, adopt it with --restored. Otherwise remove it yourself, if "
                            "it is not needed, or name another directory."
                          : "Name another directory, or empty it yourself.");
}

// A last line that was cut off was not acted on yet.
void CloneTarget::read_marker() {
    std::ifstream in(marker_);
    for (std::string line; std::getline(in, line) && !in.eof();) {
        const std::size_t blank = line.find(' ');
        const std::string key = line.substr(0, blank), value = blank == std::string::npos ? "" : line.substr(blank + 1);
        if (key == "entry")
            moved_.push_back(value);
        else if (key == "tablespace" || key == "tablespace-made")
            places_[value] = key == "tablespace-made";
        else if (key == "directory-made")
            directory_made_ = true;
    }
}

void CloneTarget::check_place(const std::string &place, const std::string &what, const std::string &option) const {
    const std::string there = os::existing_part_of(place);
    if (::access(there.c_str(), W_OK | X_OK) != 0)
        throw Failure(what + " cannot go to \"" + place + "\": \"" + there + "\" is not writable",
                      "Create the directory, owned by the server's user, or choose another place with " + option +
                          "=NEW.");
    if (places_.contains(place) || !os::exists(place) || os::entries(place).empty())
        return;
    throw Failure("directory \"" + place + "\", where " + what + " would go, is not empty",
                  contents_of(place).empty()
                      ? "It is the root of a file system (lost+found): choose a directory inside it with " + option +
                            "=NEW."
                      : "Choose another place with " + option + "=NEW, or empty it yourself.");
}

void CloneTarget::lock() {
    // Our children inherit it: the lock is free when the last of them is gone.
    fd_.emplace(::open(marker_.c_str(), O_RDWR | O_CREAT | O_APPEND, 0600));
    if (fd_->get() < 0)
        fail("open", marker_);
    const auto is_locked = [this] { return try_lock(fd_->get(), LOCK_EX, marker_); };
    if (!is_locked())
        std::cerr << "waiting for another clone into this directory to end\n";
    if (!poll_until(clone_lock_timeout, is_locked))
        throw Failure("another pg_hactl clone is running in \"" + directory_ + "\"");
    // Whoever held it may have removed the file, and then it is not the marker any more.
    struct stat ours, there;
    if (::fstat(fd_->get(), &ours) != 0 || ::stat(marker_.c_str(), &there) != 0 || ours.st_ino != there.st_ino)
        throw Failure("another pg_hactl clone in \"" + directory_ + "\" has just ended");
}

void CloneTarget::check_nothing_else() const {
    std::vector<std::string> rest = contents_of(directory_);
    std::erase(rest, "pg_hactl.clone");
    if (!rest.empty())
        throw Failure("directory \"" + directory_ + "\" contains \"" + rest.front() + "\", which pg_hactl did not create",
                      "Remove it yourself, if it is not needed, or name another directory.");
}

void CloneTarget::note(const std::string &line) {
    const std::string text = line + "\n";
    if (::write(fd_->get(), text.data(), text.size()) != static_cast<ssize_t>(text.size()) || ::fsync(fd_->get()) != 0)
        fail("write", marker_);
}

void CloneTarget::remove_from(const std::string &place, bool made_by_us) {
    if (!os::exists(place))
        return;
    for (const std::string &name : contents_of(place))
        if (name.starts_with("PG_") ||
            is_made_in_pg_wal(name)) // it was empty before us; PostgreSQL makes nothing else there
            os::remove_tree(place + "/" + name);
    if (made_by_us && contents_of(place).empty())
        os::remove_tree(place);
}

void CloneTarget::remove_leftovers() {
    lock();
    read_marker(); // whoever was at work may have written on
    if (os::exists(directory_ + "/PG_VERSION"))
        throw Failure("another pg_hactl clone has just finished in \"" + directory_ + "\"");
    discard_copy();
    for (const std::string &name : moved_)
        os::remove_tree(directory_ + "/" + name);
    moved_.clear();
    places_.clear();
    check_nothing_else();
}

void CloneTarget::begin(const std::vector<std::string> &places) {
    if (!os::exists(directory_)) {
        os::make_directory(directory_, 0700);
        directory_made_ = true;
    } else if (::chmod(directory_.c_str(), 0700) != 0) {
        fail("change the mode of", directory_);
    }
    if (!fd_)
        lock();
    check_nothing_else();
    if (::ftruncate(fd_->get(), 0) != 0)
        fail("write", marker_);
    note("Made by pg_hactl clone, which has not finished: run it again, or remove this directory.");
    if (directory_made_)
        note("directory-made");
    for (const std::string &place : places) {
        places_[place] = !os::exists(place);
        note((places_[place] ? "tablespace-made " : "tablespace ") + place);
    }
    os::sync_directory(directory_);
}

void CloneTarget::bring_out() {
    std::string lines;
    for (const std::string &name : contents_of(copy()))
        lines += (lines.empty() ? "entry " : "\nentry ") + name;
    note(lines);
    put_everything_in(copy(), directory_);
}

void CloneTarget::finish() {
    os::remove_tree(copy()); // empty by now
    os::remove_tree(marker_);
}

void CloneTarget::discard_copy() {
    for (const auto &[place, made_by_us] : places_)
        remove_from(place, made_by_us);
    os::remove_tree(copy());
}

void CloneTarget::remove() {
    discard_copy();
    os::remove_tree(marker_);
    if (directory_made_)
        ::rmdir(directory_.c_str());
}

} // namespace pg_ha::cli
