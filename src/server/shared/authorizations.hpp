// SPDX-License-Identifier: PostgreSQL
//
// The digests of authorized requests (session/requests.cpp) on their way through shared memory: from a session to the
// node worker, which sends them in its heartbeats, and from the node worker of another member to its sessions.
#pragma once

#include "driver/request_digest.hpp"
#include "versioned.hpp"

namespace pg_ha {

struct Authorization {
    RequestDigest digest;
    uint64 until_ns; // BOOTTIME
};

struct ReceivedAuthorization {
    uint64 member;
    RequestDigest digest;
};

inline constexpr std::size_t received_authorizations_max = 8 * authorizations_max;

struct ReceivedAuthorizations {
    uint32 count;
    std::array<ReceivedAuthorization, received_authorizations_max> rows;
};

struct AuthorizationBoard {
    // A ring. Writers: sessions, each of the slot that it has drawn from `next`. Reader: node worker.
    pg_atomic_uint32 next;
    std::array<Versioned<Authorization>, authorizations_max> own;

    // Those of the other data members that are alive. Writer: node worker. Readers: sessions.
    Versioned<ReceivedAuthorizations> received;
};

} // namespace pg_ha
