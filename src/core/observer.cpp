// SPDX-License-Identifier: PostgreSQL
#include "observer.hpp"

#include <algorithm>
#include <utility>

namespace pg_ha {

namespace {

constexpr Duration takeover = std::chrono::milliseconds(100); // from notice to open for writes: docs/benchmarks.md
constexpr Duration absence_max = std::chrono::hours(24);      // a server that was taken away for good

std::uint64_t missing(Position from, Position to) {
    return from.timeline == to.timeline && to.lsn > from.lsn ? raw(to.lsn) - raw(from.lsn) : 0;
}

} // namespace

const char *to_string(Loss loss) {
    constexpr const char *words[] = {"died", "silent", "stopped", "doubled"};
    return words[static_cast<std::size_t>(loss)];
}

void Observer::heard(const std::string &name, const ObservedServer &server, Instant now) {
    Seen &seen = seen_[name];
    const bool same_life = std::exchange(seen.server, server).life == server.life;
    seen.at = now;
    seen.gone = false;
    if (server.writable) {
        // A server that lived on had only lost its observer.
        if (lost_ && lost_->loss != Loss::silent && lost_->primary == name && same_life) {
            lost_.reset();
            judged_at_ = never;
            primary_ = name;
        }
        return writable(name, now);
    }
    seen.as_standby = server.position;
    end_double(name, now);
    if (name == primary_) // it was restarted as a standby, and its last words were lost
        lose(Loss::stopped, now, now);
}

void Observer::gone(const std::string &name, Loss how, Instant now) {
    const auto found = seen_.find(name);
    if (found == seen_.end())
        return;
    found->second.gone = true;
    end_double(name, now);
    if (name == primary_)
        lose(how, now, now);
    else if (lost_ && lost_->primary == name && lost_->loss == Loss::died)
        lost_->loss = how; // its last words came late
}

void Observer::look(Instant now) {
    if (looked_ != long_ago && now - looked_ >= lease_) // this host stood still, and nobody else was silent
        for (auto &[name, seen] : seen_)
            seen.at = std::min(now, seen.at + (now - looked_));
    looked_ = now;
    if (now >= judged_at_)
        judge();
    std::erase_if(seen_, [&](const auto &entry) {
        return now - entry.second.at > absence_max && entry.first != primary_ && !(lost_ && lost_->primary == entry.first);
    });
    if (doubled_ && !alive(seen_[doubled_->primary]))
        end_double(doubled_->primary, now);
    if (!primary_.empty() && !alive(seen_[primary_]))
        lose(Loss::silent, seen_[primary_].at, now);
}

void Observer::lose(Loss loss, Instant began, Instant now) {
    const Position last = seen_[primary_].server.position;
    lost_ = Incident{loss, std::exchange(primary_, ""), began, now - began};
    lost_->last = last;
    judged_at_ = now + 2 * heartbeat_; // by then everybody has told where its WAL ends
}

// As an election would end, by what this observer hears.
void Observer::judge() {
    judged_at_ = never;
    std::size_t heard = 0;
    Position best;
    for (const auto &[name, seen] : seen_) {
        if (name == lost_->primary || !alive(seen))
            continue;
        if (heard++ == 0 || seen.as_standby > best) {
            best = seen.as_standby;
            lost_->elected = name;
        }
    }
    const std::size_t majority = seen_.size() / 2 + 1;
    lost_->why = std::to_string(heard) + " of " + std::to_string(seen_.size()) + " servers were reachable";
    if (heard < majority) {
        lost_->elected.clear();
        lost_->why += ", and " + std::to_string(majority) + " are needed for a majority";
        return;
    }
    lost_->outage = lost_->noticed + takeover;
    lost_->lacked = missing(best, lost_->last);
}

void Observer::writable(const std::string &name, Instant now) {
    const Seen &seen = seen_[name];
    if (lost_) {
        const bool itself = name == lost_->primary;
        if (!itself && seen.server.position.timeline <= lost_->last.timeline)
            return; // a primary of earlier days
        if (judged_at_ != never)
            judge();
        lost_->successor = primary_ = name;
        lost_->really = now - lost_->began;
        lost_->really_lacked = itself ? 0 : missing(seen.as_standby, lost_->last);
        over_.push_back(*std::exchange(lost_, std::nullopt));
    }
    if (primary_.empty())
        primary_ = name;
    if (primary_ == name || doubled_)
        return;
    const bool newer = seen.server.position.timeline > seen_[primary_].server.position.timeline;
    const std::string older = newer ? std::exchange(primary_, name) : name;
    doubled_ = Incident{Loss::doubled, older, now};
    doubled_->elected = doubled_->successor = primary_;
    doubled_->why = older + " would have acknowledged nothing";
}

void Observer::end_double(const std::string &name, Instant now) {
    if (!doubled_ || doubled_->primary != name)
        return;
    doubled_->really = now - doubled_->began;
    if (doubled_->really >= 2 * heartbeat_) // else one report had only been under way
        over_.push_back(*doubled_);
    doubled_.reset();
}

std::vector<Incident> Observer::take() { return std::exchange(over_, {}); }

std::optional<Incident> Observer::unfinished(Instant now) {
    if (lost_ && judged_at_ != never)
        judge();
    std::optional<Incident> open = lost_ ? lost_ : doubled_;
    if (open)
        open->really = now - open->began;
    return open;
}

void Observer::resume(const Incident &unfinished) { lost_ = unfinished; }

std::string Observer::summary() const {
    std::string text;
    for (const auto &[name, seen] : seen_)
        text += (text.empty() ? "" : ", ") + name + (name == primary_ ? " (primary)" : alive(seen) ? ""
                                                                                                   : " (not reachable)");
    return text;
}

} // namespace pg_ha
