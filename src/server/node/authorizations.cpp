// SPDX-License-Identifier: PostgreSQL
#include "authorizations.hpp"

#include "driver/outside.hpp"
#include "shared/shmem.hpp"

namespace pg_ha {

std::vector<RequestDigest> own_authorizations() {
    std::vector<RequestDigest> digests;
    const uint64 now = boot_now_ns();
    for (Versioned<Authorization> &slot : shared->authorizations.own)
        if (Authorization authorization{}; slot.read(&authorization) != 0 && now < authorization.until_ns)
            digests.push_back(authorization.digest);
    return digests;
}

void publish_received_authorizations(const Status &status) {
    ReceivedAuthorizations received{};
    for (const MemberStatus &other : status.members) {
        if (other.self || other.member.kind != MemberKind::data || other.liveness != Liveness::alive)
            continue;
        for (const RequestDigest &digest : outside_board().said_by(other.member.id).authorizations)
            if (received.count < received.rows.size())
                received.rows[received.count++] = {raw(other.member.id), digest};
    }
    shared->authorizations.received.write(received);
}

} // namespace pg_ha
