// SPDX-License-Identifier: PostgreSQL
#include "proof.hpp"

#include "core/address_text.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

// A follower never opens by itself, so its WAL is final unless it follows a third site that can write.
std::string why_followers_may_have_more(const std::vector<SiteReport> &reports, Position own) {
    for (const SiteReport &report : reports) {
        if (report.servers.empty())
            return "a server of the source does not report its WAL yet";
        for (const SourceHost &host : report.source)
            if (!host.is_standby)
                return "the source itself follows " + address_text(host.address) + ", which " + host.state;
        for (const Follower &each : report.servers) {
            const std::string name = "the source's " + each.name;
            if (!each.is_alive || each.position == Position{})
                return name + " does not report its WAL yet";
            if (each.halt == Halt::promoting)
                return name + " is being promoted";
            if (each.position > own)
                return name + " has more WAL";
        }
    }
    return "";
}

// PostgreSQL writes nothing after a shutdown checkpoint, until it is started again or a standby is promoted.
std::string why_stop_is_unproven(const SiteReport &site, const Follower &self, bool is_stopped_by_caller) {
    for (const SourceHost &host : site.source)
        if (!host.is_stopped && !is_stopped_by_caller)
            return "the source's server " + address_text(host.address) + " is not known to be stopped: it " +
                   host.state;
    if (!self.ends_with_shutdown)
        return "the last WAL that has arrived is not the end of a clean shutdown of the source";
    if (!self.has_watched_source)
        return "the source was not watched all the time since its shutdown, so it may have run again";
    return "";
}

} // namespace

bool streams_from_primary(const SiteReport &site) {
    return std::ranges::any_of(site.servers, &Follower::is_head_of_stream);
}

std::string why_not_forcible(const SiteReport &site) {
    const Follower *self = site.self();
    if (self == nullptr || self->position == Position{})
        return "this server does not know the end of its WAL yet";
    for (const Follower &other : site.servers) {
        if (!other.is_alive || &other == self)
            continue;
        if (other.halt == Halt::promoting)
            return "a promotion of " + other.name + " has begun, so continue it there";
        if (other.position > self->position && other.halt != Halt::diverged && !streams_from_primary(site))
            return other.name + " has more WAL than this server";
    }
    return "";
}

std::string why_site_is_not_ready(const SiteReport &site) {
    if (std::string why = why_not_forcible(site); !why.empty())
        return why;
    for (const Follower &each : site.servers) {
        if (!each.is_alive)
            return each.name + " is unreachable, and may have been promoted";
        if (each.halt == Halt::diverged || each.halt == Halt::lacks_wal)
            return each.name + " " + each.problem;
    }
    return "";
}

std::string why_unproven(const SiteReport &site, const SourceFacts &source) {
    if (std::string why = why_site_is_not_ready(site); !why.empty())
        return why;
    if (streams_from_primary(site))
        return "the source's primary is still running";
    const Follower &self = *site.self();
    return source.as_followers.empty() ? why_stop_is_unproven(site, self, source.is_stopped_by_caller)
                                       : why_followers_may_have_more(source.as_followers, self.position);
}

} // namespace pg_ha::cli
