// SPDX-License-Identifier: PostgreSQL
//
// The output of pg_hactl verify. It must never advise a re-clone of a member that may have a page which its source
// lacks. In each list of members, the primary comes first.
#pragma once

#include "compared_standbys.hpp"
#include "relation_names.hpp"

#include <list>

namespace pg_ha::cli {

struct VerifyReport {
    const std::list<ComparedMember> &members;
    const RelationNames &names;

    // What was read on each member.
    std::uint64_t bytes = 0;

    // The role for the printed commands. It is absent if the user has a login only on each member's own host.
    std::optional<std::string> remote_user;
};

std::string wrong_page_text(const RelationNames &names, const RelationId &id, const WrongPage &page);

void print_verify_json(const VerifyReport &report);
void print_verify_text(const VerifyReport &report);

} // namespace pg_ha::cli
