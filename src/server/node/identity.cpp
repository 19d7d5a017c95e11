// SPDX-License-Identifier: PostgreSQL
//
// Who this server is.  A state that is missing, unreadable, an old copy, beside an old or foreign data directory, older
// than the WAL or of another cluster never votes: the server gets a new identity, joins as a learner, and the primary
// retires the old one.  A state
// under another node name is an operator's mix-up: the server stays passive until it is resolved.
#include "identity.hpp"
#include "shared/backend.hpp"
#include "driver/following_text.hpp"
#include "machine.hpp"
#include "net/addresses.hpp"
#include "shared/timeline_files.hpp"

#include "shared/guc.hpp"
#include "shared/member_addresses.hpp"
#include "shared/own_limits.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "access/xlog.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
}

#include <algorithm>
#include <stdexcept>

namespace pg_ha {

using std::chrono::milliseconds;

namespace {

DurableState fresh_state() {
    DurableState state;
    state.self = static_cast<NodeId>(strong_random());
    state.node_name = guc_node_name;
    if (const std::optional<Echo> echo = read_echo(echo_file_name))
        state.by_hand = echo->by_hand;
    return state;
}

Timeline from_control_file(Timeline (*read)()) {
    Timeline timeline = Timeline::none;
    guarded([&timeline, read] { timeline = read(); });
    return timeline;
}

Identity replaced_state(StateFile &file, const std::string &why, const char *hint = nullptr) {
    ereport(LOG, (errmsg("pg_ha: the state in \"%s\" is not usable: %s", state_directory(), why.c_str()),
                  errdetail("The state file was set aside in that directory. This server continues under a new identity, without a vote, until the primary admits it."),
                  hint ? errhint("%s", hint) : 0));
    file.set_aside();
    return {fresh_state(), why};
}

} // namespace

std::uint64_t strong_random() {
    std::uint64_t number = 0;
    while (number == 0)
        if (!pg_strong_random(&number, sizeof(number)))
            throw std::runtime_error("could not get random numbers from the kernel");
    return number;
}

Settings make_settings(const ClusterSecret &secret) { return make_settings(secret, GetSystemIdentifier()); }

Settings make_settings(const ClusterSecret &secret, std::uint64_t system_identifier) {
    Settings settings;
    settings.cluster = secret.cluster;
    settings.system_identifier = system_identifier;
    settings.node_name = guc_node_name;
    settings.peer = {advertised_host(), static_cast<std::uint16_t>(guc_port)};
    settings.postgres = {advertised_host(), static_cast<std::uint16_t>(PostPortNumber)};
    // The default may be too slow for a short lease; see check_heartbeat_interval() in guc.cpp.
    settings.heartbeat_interval = milliseconds(std::min(guc_heartbeat_interval_ms, guc_lease_duration_ms / 3));
    settings.lease_duration = milliseconds(guc_lease_duration_ms);
    settings.lease_learned = guc_lease_learned;
    settings.synchronous = guc_synchronous;
    settings.min_sync_standbys = guc_min_sync_standbys;
    settings.max_lag_on_failover = static_cast<std::uint64_t>(guc_max_lag_on_failover_kb) * 1024;
    settings.priority = static_cast<std::uint16_t>(guc_voter ? guc_failover_priority : 0);
    settings.reads_only = !guc_voter;
    settings.zone = guc_zone;
    settings.parameters = running_limits();
    settings.tracing = guc_trace;
    settings.unfit_timeout = std::chrono::seconds(guc_unfit_primary_timeout_s);
    settings.disk_timeout = std::chrono::seconds(guc_wal_stall_timeout_s);
    return settings;
}

CredentialFiles credential_files() {
    return {secret_file(), {guc_ssl_cert_file, guc_ssl_key_file, guc_ssl_ca_file}, advertised_host()};
}

void note_certificate(const Credentials &credentials) {
    const CertificateTimes times = certificate_times(credentials);
    pg_atomic_write_u64(&shared->certificate_renew_s, static_cast<uint64>(times.renew));
    pg_atomic_write_u64(&shared->certificate_end_s, static_cast<uint64>(times.end));
}

void note_witness_certificate(const Runtime &runtime, const std::vector<Member> &members) {
    WitnessCertificate first = {};
    for (const Member &member : members) {
        const CertificateTimes times = member.kind == MemberKind::witness ? runtime.certificate_of(member.id) : CertificateTimes{};
        if (times.end != 0 && (first.end_s == 0 || times.end < first.end_s)) {
            first = {"", times.renew, times.end};
            strlcpy(first.name, member.name.c_str(), sizeof(first.name));
        }
    }
    shared->witness_certificate.write(first);
}

NetOptions make_net_options(const Credentials &credentials, const Settings &settings, NodeId self) {
    NetOptions options;
    options.credentials = credentials;
    options.listen_addresses = split_list(guc_listen_addresses);
    options.port = static_cast<std::uint16_t>(guc_port);
    options.seeds = parse_peers(guc_peers, 7432).value_or(std::vector<Endpoint>{});
    for (const Follower &follower : stored_followers(state_directory()))
        options.seeds.push_back(follower.peer);
    std::erase(options.seeds, settings.peer); // the same list may be used on every server
    options.self = self;
    options.node_name = settings.node_name;
    options.system_identifier = settings.system_identifier;
    options.heartbeat_interval = settings.heartbeat_interval;
    return options;
}

Identity choose_identity(StateFile &file, const ClusterSecret &secret, const Settings &settings) {
    if (file.condition() == StateCondition::missing)
        return {fresh_state(), ""};
    if (file.condition() != StateCondition::valid)
        return replaced_state(file, describe(file.condition()), advice(file.condition()));
    const DurableState &loaded = file.loaded();
    // A voter stores a term before its server gets on that term's timeline.  A newer timeline was made behind
    // our back, by a promotion by hand, or the state is an old copy.  Such WAL would outrank that of the
    // elected primary in the next election, so it must not come with a vote, nor with one that it gets later.
    if (loaded.configuration.cluster != no_cluster && raw(newest_timeline()) > raw(loaded.term)) {
        Identity fresh = replaced_state(file, "it knows terms up to " + std::to_string(raw(loaded.term)) +
                                                  ", but the server is on timeline " +
                                                  std::to_string(raw(newest_timeline())));
        if (fresh.state.by_hand == Timeline::none && raw(from_control_file(timeline_of_wal)) > raw(loaded.term)) // not the mere history of somebody else's
            fresh.state.by_hand = static_cast<Timeline>(raw(loaded.term) + 1);
        return fresh;
    }
    if (const std::string why = why_foreign(loaded, secret.cluster, settings.system_identifier); !why.empty())
        return replaced_state(file, why);
    if (loaded.node_name != settings.node_name)
        throw std::runtime_error("the state directory belongs to node \"" + loaded.node_name +
                                 "\", but pg_ha.node_name is \"" + settings.node_name +
                                 "\": set the old name again, or give this server a state directory of its own");
    if (const std::string why = why_elsewhere(loaded, settings); !why.empty())
        throw std::runtime_error(why);
    return {loaded, ""};
}

Timeline elected_timeline(NodeId self) { return elected_timeline(read_echo(echo_file_name), self, from_control_file(timeline_written)); }

} // namespace pg_ha
