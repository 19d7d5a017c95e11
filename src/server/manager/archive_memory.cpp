// SPDX-License-Identifier: PostgreSQL
#include "archive_memory.hpp"

#include "os/descriptor.hpp"
#include "shared/guc.hpp"

#include <cerrno>
#include <cstdint>
#include <fstream>
#include <string>
#include <unistd.h>

namespace pg_ha {

namespace {

std::string path_of_memory() { return std::string(state_directory()) + "/archived"; }

} // namespace

std::optional<Position> recall_archived() {
    std::ifstream in(path_of_memory());
    std::uint32_t timeline = 0;
    std::uint64_t lsn = 0;
    if (!in)
        return std::nullopt;
    if (!(in >> timeline >> lsn))
        return Position{};
    return Position{static_cast<Timeline>(timeline), static_cast<Lsn>(lsn)};
}

void remember_archived(Position archived) {
    const std::string text = std::to_string(raw(archived.timeline)) + " " + std::to_string(raw(archived.lsn)) + "\n";
    if (Fd(create_durably(path_of_memory(), text)).get() < 0)
        fail("write file", path_of_memory());
}

void forget_archived() {
    if (unlink(path_of_memory().c_str()) != 0 && errno != ENOENT)
        fail("remove file", path_of_memory());
}

} // namespace pg_ha
