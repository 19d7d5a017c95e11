// SPDX-License-Identifier: PostgreSQL
#include "undo.hpp"

#include "cli/host/member_settings.hpp"
#include "client/failure.hpp"
#include "host_member.hpp"
#include "os/files.hpp"
#include "os/process.hpp"

#include <iostream>

namespace pg_ha::cli {

namespace {

// Ctrl-C also ends a program that `work` runs, which then looks like a failure.
void run_interruptible(const std::function<void()> &work) {
    try {
        work();
    } catch (const Failure &) {
        os::leave_if_stopped();
        throw;
    }
}

} // namespace

void Undo::on_failure_of(const std::function<void()> &body) {
    try {
        run_interruptible(body);
    } catch (const Failure &failure) {
        throw Failure(failure.what() + run(), failure.hint(), failure.status(), failure.sqlstate());
    } catch (const std::exception &error) {
        throw Failure(error.what() + run());
    } catch (const os::Stopped &) {
        if (stopped_ != nullptr)
            std::cerr << run() << ".\n";
        throw;
    }
}

void Undo::stop_server(const LocalServer &server) {
    stopped_ = &server;
    stop_host_server(server);
}

void Undo::start_server() {
    const LocalServer &server = *stopped_;
    try {
        run_interruptible([&server] { control(server, "start"); });
    } catch (const os::Stopped &) {
        commit();
        os::forget_stop();
        stop_host_server(server);
        control(server, "start");
        std::cerr << server.name() << " runs with its new settings. Run the same command again.\n";
        throw;
    }
    commit();
}

void Undo::add(std::function<void()> action) { actions_.push_back(std::move(action)); }

void Undo::keep_file(const std::string &path) {
    if (!os::exists(path))
        return keep_absent(path);
    add([path, text = os::read_for_edit(path)] {
        if (os::read_for_edit(path) != text)
            write_configuration(path, text);
    });
}

void Undo::keep_absent(const std::string &path) {
    if (!os::exists(path))
        add([path] { os::remove_tree(path); });
}

// Returns a line to add to the error message.
std::string Undo::run() {
    if (actions_.empty() && stopped_ == nullptr)
        return "";
    std::string still_stopped = stopped_ == nullptr ? "" : "\n" + stopped_->name() + " may still be stopped";
    try {
        if (stopped_ != nullptr) {
            os::forget_stop();
            stop_host_server(*stopped_); // an interrupted stop may still be in progress
        }
        os::leave_if_stopped();
        for (; !actions_.empty(); actions_.pop_back())
            actions_.back()();
        if (stopped_ == nullptr)
            return "\nThe changes have been undone";
        control(*stopped_, "start");
        return "\nThe changes have been undone, and " + stopped_->name() + " runs again";
    } catch (const os::Stopped &) {
        return still_stopped;
    } catch (const std::exception &error) {
        return std::string("\nNot all changes could be undone: ") + error.what() + still_stopped;
    }
}

} // namespace pg_ha::cli
