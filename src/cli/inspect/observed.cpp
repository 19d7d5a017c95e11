// SPDX-License-Identifier: PostgreSQL
#include "observed.hpp"

#include "client/failure.hpp"
#include "cli/host/local_server.hpp"
#include "os/files.hpp"
#include "cli/output/table.hpp"

#include <cstdio>
#include <iostream>

namespace pg_ha::cli {

namespace {

double in_seconds(Duration duration) { return std::chrono::duration<double>(duration).count(); }

std::string seconds_text(Duration duration) {
    char text[32];
    std::snprintf(text, sizeof text, "%.1f s", in_seconds(duration));
    return text;
}

std::string json_of(const Observed &observed) {
    const Incident &incident = observed.incident;
    const auto name = [](const std::string &text) { return text.empty() ? "null" : quote_json(text); };
    const auto seconds = [](Duration duration) { return std::to_string(in_seconds(duration)); };
    return "{\"at\": " + std::to_string(static_cast<double>(observed.at) / 1e6) + ", \"loss\": " + quote_json(to_string(incident.loss)) +
           ", \"primary\": " + name(incident.primary) + ", \"pg_ha\": {\"noticed\": " + seconds(incident.noticed) + ", \"elected\": " +
           name(incident.elected) + ", \"why\": " + name(incident.why) + ", \"outage\": " +
           (incident.elected.empty() ? "null" : seconds(incident.outage)) + ", \"lacked_bytes\": " + std::to_string(incident.lacked) +
           "}, \"really\": {\"primary\": " + name(incident.successor) + ", \"outage\": " + seconds(incident.really) +
           ", \"lacked_bytes\": " + std::to_string(incident.really_lacked) + "}}";
}

std::vector<std::string> cells_of(const Observed &observed) {
    const Incident &incident = observed.incident;
    std::vector<std::string> cells = {time_text(observed.at / 1000000), incident.primary + " " + to_string(incident.loss)};
    if (incident.loss == Loss::doubled) {
        cells.insert(cells.end(), {"0.0 s", incident.elected + " alone", "0.0 s", "0 bytes",
                                   "both could be written for " + seconds_text(incident.really), "", "", incident.why});
        return cells;
    }
    const bool elects = !incident.elected.empty();
    cells.insert(cells.end(), {seconds_text(incident.noticed), elects ? incident.elected : "nobody", elects ? seconds_text(incident.outage) : "",
                               elects ? format_bytes(incident.lacked) : ""});
    cells.insert(cells.end(), {incident.successor.empty() ? "nobody yet" : incident.successor, seconds_text(incident.really),
                               incident.successor.empty() ? "" : format_bytes(incident.really_lacked), incident.why});
    return cells;
}

} // namespace

std::string format_observed(const std::vector<Observed> &all) {
    std::vector<std::vector<std::string>> rows = {
        {"AT", "PRIMARY", "PG_HA: NOTICES", "ELECTS", "OUTAGE", "LACKS", "REALLY: NEXT", "OUTAGE", "LACKS", "WHY"}};
    for (const Observed &one : all)
        rows.push_back(cells_of(one));
    return format_table(rows);
}

int run_observed(const ObservedOptions &options) {
    const std::string directory = find_local_server(options.directory).state_directory() + "/";
    const std::string heard = os::read_text(directory + observing_file);
    if (heard.empty())
        throw Failure("no observer has written anything to \"" + directory + "\"",
                      "Set pg_ha.mode = observe and restart the server. If that is done, its log says more.");
    const std::vector<Observed> all = read_observed(directory + observed_file);
    if (options.json) {
        for (const Observed &observed : all)
            std::cout << json_of(observed) << "\n";
        return exit_done;
    }
    std::cout << "pg_ha only observes here. Servers: " << heard << "\n"
              << (all.empty() ? "The primary was not lost yet.\n" : format_observed(all));
    return exit_done;
}

} // namespace pg_ha::cli
