// SPDX-License-Identifier: PostgreSQL
//
// A copy of a member's data and state, made on another host, is taken for that member while the real one is down, and gets its
// vote.  Where both the machine and the address have changed, it is such a copy, or the member has moved: only an operator
// knows.  One of the two alone says nothing: a container gets a new machine each time, and a machine a new address.
//
// Not told: a copy with the address of the original, and one of a whole virtual machine (docs/protocol-timelines.md).
#include "machine.hpp"

#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/strings.hpp"
#include "shared/guc.hpp"

namespace pg_ha {

namespace {

std::string file_beside_state() { return std::string(state_directory()) + "/machine"; }

std::string first_line(const std::string &path) { return os::split(os::read_text(path), '\n').front(); }

std::string this_machine() {
    const std::string id = first_line("/etc/machine-id");
    return id == "uninitialized" ? "" : id;
}

} // namespace

std::string why_elsewhere(const DurableState &state, const Settings &settings) {
    const Member *own = state.configuration.find(state.self);
    if (!own || own->peer == settings.peer)
        return "";
    const std::string before = first_line(file_beside_state()), now = this_machine();
    if (before.empty() || now.empty() || before == now)
        return "";
    return "its state was saved on another machine, at " + own->peer.host + ", and this is " + settings.peer.host +
           ": if the server has moved, remove \"" + file_beside_state() + "\"; if this is a copy of it, remove its state directory";
}

void note_machine() {
    const std::string now = this_machine();
    if (now != first_line(file_beside_state()) && Fd(create_durably(file_beside_state(), now + "\n")).get() < 0)
        fail("write file", file_beside_state());
}

} // namespace pg_ha
