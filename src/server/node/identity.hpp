// SPDX-License-Identifier: PostgreSQL
//
// Who this server is: settings for core and network, and its durable state.
#pragma once

#include "driver/state_file.hpp"
#include "core/settings.hpp"
#include "net/runtime.hpp"

namespace pg_ha {

// From the GUCs; also after a reload.
Settings make_settings(const ClusterSecret &secret);
Settings make_settings(const ClusterSecret &secret, std::uint64_t system_identifier); // needs no shared memory
CredentialFiles credential_files();
void note_certificate(const Credentials &credentials); // for ha_health
void note_witness_certificate(const Runtime &runtime, const std::vector<Member> &members);
NetOptions make_net_options(const Credentials &credentials, const Settings &settings, NodeId self);

// The state this server goes on with: what the file says, or a new identity.  Throws
// std::runtime_error with the reason if it must stay passive.
struct Identity {
    DurableState state;
    std::string why_new; // empty: the state that was found goes on
};
Identity choose_identity(StateFile &file, const ClusterSecret &secret, const Settings &settings);
Timeline elected_timeline(NodeId self); // by the files of this server

std::uint64_t strong_random(); // never 0

} // namespace pg_ha
