// SPDX-License-Identifier: PostgreSQL
//
// Fields between tabs.  A later version may add some at the end.
#include "observed.hpp"

#include "os/line_log.hpp"

#include <cstdlib>
#include <initializer_list>
#include <sstream>

namespace pg_ha {

namespace {

constexpr std::int64_t clock_moves_us = 1000000;

std::int64_t milliseconds_of(Duration duration) {
    return std::chrono::duration_cast<std::chrono::milliseconds>(duration).count();
}

} // namespace

std::string observed_line(const Observed &observed) {
    const Incident &incident = observed.incident;
    std::ostringstream line;
    line << observed.at << '\t' << to_string(incident.loss) << '\t' << incident.primary << '\t' << milliseconds_of(incident.noticed)
         << '\t' << incident.elected << '\t' << incident.why << '\t' << milliseconds_of(incident.outage) << '\t' << incident.lacked
         << '\t' << incident.successor << '\t' << milliseconds_of(incident.really) << '\t' << incident.really_lacked
         << '\t' << raw(incident.last.timeline) << '\t' << raw(incident.last.lsn) << '\n';
    return line.str();
}

std::optional<Observed> parse_observed(const std::string &line) {
    std::istringstream in(line);
    Observed observed;
    Incident &incident = observed.incident;
    const auto text = [&in](std::string &to) { std::getline(in, to, '\t'); };
    const auto number = [&](auto &to) {
        std::string field;
        text(field);
        if (!(std::istringstream(field) >> to))
            in.setstate(std::ios::failbit);
    };
    const auto duration = [&](Duration &to) {
        std::int64_t count = 0;
        number(count);
        to = std::chrono::milliseconds(count);
    };
    std::string loss;
    number(observed.at);
    text(loss);
    text(incident.primary);
    duration(incident.noticed);
    text(incident.elected);
    text(incident.why);
    duration(incident.outage);
    number(incident.lacked);
    text(incident.successor);
    duration(incident.really);
    number(incident.really_lacked);
    if (!in)
        return std::nullopt;
    std::uint32_t timeline = 0;
    std::uint64_t lsn = 0;
    if (in >> timeline >> lsn)
        incident.last = {static_cast<Timeline>(timeline), static_cast<Lsn>(lsn)};
    for (const Loss known : {Loss::died, Loss::silent, Loss::stopped, Loss::doubled})
        if (loss == to_string(known)) {
            incident.loss = known;
            return observed;
        }
    return std::nullopt;
}

std::vector<Observed> read_observed(const std::string &path) {
    std::vector<Observed> all;
    for (const std::string &line : read_lines(path)) {
        const std::optional<Observed> observed = parse_observed(line);
        if (!observed)
            continue;
        const bool goes_on = !all.empty() && all.back().incident.successor.empty() && all.back().incident.primary == observed->incident.primary &&
                             std::abs(all.back().at - observed->at) < clock_moves_us;
        if (goes_on)
            all.pop_back();
        all.push_back(*observed);
    }
    return all;
}

} // namespace pg_ha
