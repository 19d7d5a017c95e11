// SPDX-License-Identifier: PostgreSQL
#include "undo.hpp"

#include "cli/host/member_settings.hpp"
#include "client/failure.hpp"
#include "host_member.hpp"
#include "os/files.hpp"
#include "os/process.hpp"

namespace pg_ha::cli {

void Undo::on_failure_of(const std::function<void()> &body) {
    try {
        body();
    } catch (const Failure &failure) {
        throw Failure(failure.what() + run(), failure.hint(), failure.status(), failure.sqlstate());
    } catch (const std::exception &error) {
        throw Failure(error.what() + run());
    } catch (const os::Stopped &) {
        if (stopped_ == nullptr)
            throw;
        throw Failure("interrupted" + run());
    }
}

void Undo::stop_server(const LocalServer &server) {
    stopped_ = &server;
    stop_host_server(server);
}

// Ctrl-C also ends the program that starts the server, which then looks like a failure.
void Undo::start_server() {
    const LocalServer &server = *stopped_;
    try {
        try {
            control(server, "start");
        } catch (const Failure &) {
            os::leave_if_stopped();
            throw;
        }
    } catch (const os::Stopped &) {
        commit();
        os::forget_stop();
        stop_host_server(server);
        control(server, "start");
        throw Failure("interrupted", server.name() + " runs with its new settings. Run the same command again.");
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
        return stopped_ == nullptr ? "" : "\n" + stopped_->name() + " may still be stopped";
    } catch (const std::exception &error) {
        return std::string("\nNot all changes could be undone: ") + error.what();
    }
}

} // namespace pg_ha::cli
