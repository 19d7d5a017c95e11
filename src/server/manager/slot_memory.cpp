// SPDX-License-Identifier: PostgreSQL
//
// The file has one name on each line. If it cannot be written, each pass tries again, and the other members'
// heartbeats still have the names.
#include "slot_memory.hpp"

#include "os/files.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"

#include <iterator>
#include <optional>
#include <sstream>

namespace pg_ha {

namespace {

std::string slot_names_path() { return std::string(state_directory()) + "/slots"; }

SlotNames &remembered_slots() {
    static SlotNames names = [] {
        std::istringstream lines(os::read_text(slot_names_path()));
        return SlotNames(std::istream_iterator<std::string>(lines), {});
    }();
    return names;
}

void remember_slots(const SlotNames &names) {
    static bool is_written = true;
    if (is_written && remembered_slots() == names)
        return;
    remembered_slots() = names;
    std::string lines;
    for (const std::string &name : names)
        lines += name + "\n";
    is_written = !run_cpp([&lines] { os::write_file(slot_names_path(), lines); }).failed;
}

// `member` 0 stands for all.
void add_heard_names(const HeardSlots &heard, uint64 member, SlotNames &names) {
    for (const SlotNote &note : heard.rows)
        if (note.name[0] != '\0' && (member == 0 || note.member == member))
            names.insert(note.name.data());
}

} // namespace

// A new primary may have missed the last heartbeats of its predecessor, so it also takes the names of the others.
SlotNames remember_as_primary(const std::vector<UserSlot> &slots, const HeardSlots &heard) {
    static std::optional<SlotNames> lost;
    if (!lost)
        add_heard_names(heard, 0, lost.emplace(remembered_slots()));
    if (const uint32 key = pg_atomic_exchange_u32(&shared->slot_exchange.forgotten, 0); key != 0)
        std::erase_if(*lost, [key](const std::string &name) { return slot_key(name) == key; });
    SlotNames names;
    for (const UserSlot &slot : slots)
        if (slot.is_lasting()) {
            lost->erase(slot.name());
            names.insert(slot.name());
        }
    names.insert(lost->begin(), lost->end());
    remember_slots(names);
    return *lost;
}

const SlotNames &remember_as_standby(const std::vector<UserSlot> &slots, const HeardSlots &heard) {
    SlotNames names;
    if (heard.head.primary != 0)
        add_heard_names(heard, heard.head.primary, names);
    else
        names = remembered_slots();
    for (const UserSlot &slot : slots)
        if (is_copy(slot.data) && slot.is_lasting())
            names.insert(slot.name());
    remember_slots(names);
    return remembered_slots();
}

} // namespace pg_ha
