// SPDX-License-Identifier: PostgreSQL
#include "observed.hpp"

#include "cli/command/command_line.hpp"
#include "cli/output/json.hpp"
#include "client/failure.hpp"
#include "cli/host/local_server.hpp"
#include "os/files.hpp"
#include "cli/output/table.hpp"

#include <iostream>

namespace pg_ha::cli {

namespace {

double in_seconds(Duration duration) { return std::chrono::duration<double>(duration).count(); }

std::string seconds_text(Duration duration) { return format_seconds(in_seconds(duration), 1); }

Json json_of(const Observed &observed) {
    const Incident &incident = observed.incident;
    const Json predicted = {{"noticed", in_seconds(incident.noticed)},
                            {"elected", text_or_null(incident.elected)},
                            {"why", text_or_null(incident.why)},
                            {"outage", incident.elected.empty() ? Json() : Json(in_seconds(incident.outage))},
                            {"lacked_bytes", incident.lacked}};
    const Json actual = {{"primary", text_or_null(incident.successor)},
                         {"outage", in_seconds(incident.really)},
                         {"lacked_bytes", incident.really_lacked}};
    return {{"at", static_cast<double>(observed.at) / 1e6},
            {"loss", to_string(incident.loss)},
            {"primary", text_or_null(incident.primary)},
            {"pg_ha", predicted},
            {"really", actual}};
}

std::vector<std::string> cells_of(const Observed &observed) {
    const Incident &incident = observed.incident;
    std::vector<std::string> cells = {time_text(observed.at / 1000000), incident.primary + " " + to_string(incident.loss)};
    if (incident.loss == Loss::doubled) {
        cells.insert(cells.end(), {"0.0 s", incident.elected + " alone", "0.0 s", "0 bytes",
                                   "both were writable for " + seconds_text(incident.really), "", "", incident.why});
        return cells;
    }
    const bool elects = !incident.elected.empty();
    cells.insert(cells.end(), {seconds_text(incident.noticed), elects ? incident.elected : "none", elects ? seconds_text(incident.outage) : "",
                               elects ? format_bytes(incident.lacked) : ""});
    cells.insert(cells.end(), {incident.successor.empty() ? "none yet" : incident.successor, seconds_text(incident.really),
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

static int run_observed(const std::string &data_directory, bool json) {
    const std::string directory = find_local_server(data_directory).state_directory() + "/";
    const std::string heard = os::read_text(directory + observing_file);
    if (heard.empty())
        throw Failure("no observer has written anything to \"" + directory + "\"",
                      "Set pg_ha.mode = observe and restart the server. If you have done that, check the server log.");
    const std::vector<Observed> all = read_observed(directory + observed_file);
    if (json) {
        for (const Observed &observed : all)
            std::cout << json_line(json_of(observed));
        return exit_done;
    }
    std::cout << "pg_ha only observes here. Servers: " << heard << "\n"
              << (all.empty() ? "No failure of the primary has been observed yet.\n" : format_observed(all));
    return exit_done;
}

Action observed_command(CommandLine &line) {
    std::string directory;
    bool json = false;
    line.option("pgdata,D", "DIRECTORY", directory, local_directory_help);
    line.flag("json", json, "print one JSON object per line");
    line.parse({
        .description = "pg_hactl observed reports on a server that runs with pg_ha.mode = observe under another\n"
                       "cluster manager. For each loss of the primary, it shows what pg_ha would have done and what\n"
                       "actually happened. The outage under pg_ha is an estimate: the time to detect the loss, plus\n"
                       "0.1 s.",
        .usage = {"[-D DIRECTORY] [--json]"},
        .exit_status = "0 success, 1 no observer has run, 4 invalid command line.",
    });
    return [directory = absolute_if_given(directory), json] { return run_observed(directory, json); };
}

} // namespace pg_ha::cli
