// SPDX-License-Identifier: PostgreSQL
#include "undo.hpp"

#include "cli/host/member_settings.hpp"
#include "client/failure.hpp"
#include "os/files.hpp"
#include "os/process.hpp"

#include <utility>

namespace pg_ha::cli {

void Undo::on_failure_of(const std::function<void()> &body) {
    try {
        body();
    } catch (const Failure &failure) {
        os::leave_if_stopped(); // Ctrl-C also ends a program that `body` runs
        throw Failure(failure.what() + run(), failure.hint(), failure.status(), failure.sqlstate());
    } catch (const std::exception &error) {
        throw Failure(error.what() + run());
    }
}

bool Undo::revert() {
    std::vector<std::function<void()>> actions = std::exchange(actions_, {});
    for (; !actions.empty(); actions.pop_back())
        actions.back()();
    return true;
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
std::string Undo::run() try {
    return !actions_.empty() && revert() ? "\nThe changes have been undone" : "";
} catch (const std::exception &error) {
    return std::string("\nNot all changes could be undone: ") + error.what();
}

} // namespace pg_ha::cli
