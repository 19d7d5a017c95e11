// SPDX-License-Identifier: PostgreSQL
//
// Machines that are put back to an earlier time, in whole or in part.  Only where somebody can tell: by the
// echo, or, of a whole machine, while every other worker remembers (docs/protocol-timelines.md).  Beyond that
// nothing is promised, so a worker that starts while a whole copy is at large takes the copy away.
#include "faults.hpp"
#include "world.hpp"

namespace pg_ha::sim {

const MemberReport *report_in(const Message &message) {
    const auto *heartbeat = std::get_if<Heartbeat>(&message.body);
    const auto *reply = std::get_if<HeartbeatReply>(&message.body);
    return heartbeat ? &heartbeat->self : reply ? &reply->self
                                                : nullptr;
}

// First a copy is made; a later strike at the same host puts it back.
void Faults::put_back(Fault fault, Host &host) {
    std::optional<Copy> &copy = copies_[static_cast<std::size_t>(host.index)];
    const DurableState *present = host.disk.usable();
    if (!present || host.impostor != NodeId::none)
        return;
    const bool usable = copy && copy->state.self == present->self && (fault != Fault::memory_put_back || copy->memory);
    if (!usable || world_.random.chance(0.3)) {
        copy = copy_of(fault, host);
        return;
    }
    if (!world_.can_lose_identity(host) || !told(fault, host, *copy))
        return;
    host.kill_all();
    world_.trace(host, std::string("an older copy is put back: ") + to_string(fault));
    world_.election->identity_lost();
    host.disk.note_lost();
    host.impostor = present->self;
    host.known_by_peers_only = fault == Fault::machine_put_back || fault == Fault::memory_put_back;
    host.impostor_started = false;
    if (fault != Fault::data_put_back)
        host.disk.put_back(copy->state);
    if (fault != Fault::state_put_back) {
        host.postgres.echo = copy->echo;
        host.postgres.wal = copy->wal;
        host.postgres.files = copy->files;
        host.postgres.wrote_last = copy->wrote_last;
        world_.copies->wal_put_back(host);
        host.postgres.saved_rule = copy->rule;
    }
    if (fault == Fault::memory_put_back)
        host.resume(*copy->memory);
    else
        restart_later(host);
}

// With its memory only while it is a standby: what a primary's sessions and walsenders remember the fakes cannot copy.
Faults::Copy Faults::copy_of(Fault fault, Host &host) const {
    Copy copy{*host.disk.usable(), host.postgres.echo, host.postgres.wal, host.postgres.saved_rule, host.postgres.wrote_last, host.postgres.files};
    if (fault == Fault::memory_put_back && host.postgres.idle() && !host.saves()) {
        copy.memory = std::make_shared<Driver>(*host.driver());
        copy.reported = host.reported;
    }
    return copy;
}

bool Faults::told(Fault fault, Host &host, const Copy &copy) {
    if (fault == Fault::machine_put_back || fault == Fault::memory_put_back)
        return copy.state.configuration.voter_count() > 1 && remembered(host, copy.state.self, {copy.state.saves, copy.reported});
    if (host.witness()) // has no echo
        return false;
    // By the numbers of the saves, not by what the core would find: a crash leaves one of difference.
    return fault == Fault::state_put_back ? copy.state.saves < host.postgres.echo->saves
                                          : host.disk.state()->saves > copy.echo->saves + 1;
}

bool Faults::remembered(const Host &host, NodeId identity, Heard copy) {
    for (int i = 0; i < world_.options.hosts; i++) {
        Host &other = world_.host(i);
        if (&other != &host && (!other.driver() || other.impostor != NodeId::none || !other.knows_of_later(host.index, identity, copy)))
            return false;
    }
    return true;
}

// Beyond what peers can tell (docs/protocol-timelines.md): by now the copy has come further than they remember of the original.
bool Faults::overtakes(Host &host, NodeId identity, Heard copy) {
    if (host.impostor == NodeId::none || host.impostor != identity || !host.known_by_peers_only || remembered(host, identity, copy))
        return false;
    world_.trace(host, "it has overtaken what others remember: the copy is taken away");
    host.disk.lose();
    host.impostor = NodeId::none;
    host.doom(Doom::kill_all);
    return true;
}

void Host::told(int by, const Message &message) {
    Told &known = told_[static_cast<std::size_t>(by)];
    const MemberReport *report = report_in(message);
    const Heard heard{message.saves, report && report->saves == message.saves ? report->sequence : 0};
    known = {message.from, known.by == message.from ? std::max(known.heard, heard) : heard};
}

bool Host::knows_of_later(int of, NodeId identity, Heard copy) const {
    const Told &known = told_[static_cast<std::size_t>(of)];
    return known.by == identity && known.heard > copy;
}

void Faults::memory_lost(const Host &restarted) {
    for (int i = 0; i < world_.options.hosts; i++) {
        Host &host = world_.host(i);
        if (&host == &restarted || host.impostor == NodeId::none || !host.known_by_peers_only)
            continue;
        world_.trace(host, "not everybody remembers any more: the copy is taken away");
        host.kill_all();
        host.disk.lose();
        host.impostor = NodeId::none;
        restart_later(host);
    }
}

} // namespace pg_ha::sim
