// SPDX-License-Identifier: PostgreSQL
#include "next_start.hpp"

#include "os/descriptor.hpp"
#include "os/file_watch.hpp"

#include "config/member_files.hpp"
#include "config/preload.hpp"
#include "config/server.hpp"
#include "config/trial.hpp"
#include "shared/guc.hpp"

extern "C" {
#include "miscadmin.h"
}

#include <system_error>
#include <unistd.h>

namespace pg_ha::readiness {

namespace {

std::uint32_t files_of_start = 0;

std::uint32_t checksum_of_files(const config::Lines &lines) {
    config::Settings settings = {{"ssl_cert_file", "server.crt"}, {"ssl_key_file", "server.key"}};
    for (const config::Line &line : lines)
        settings[line.name] = line.value;
    settings.erase("synchronous_standby_names"); // pg_ha writes that line after the start
    std::string text = config::settings_text(settings) + os::stamp_of(pkglib_path);
    for (const auto &[name, value] : settings)
        if (name.starts_with("ssl_") && name.ends_with("_file"))
            text += os::stamp_of(value);
    for (const std::string &library : config::library_entries(settings["shared_preload_libraries"]))
        if (library.starts_with('/'))
            text += os::stamp_of(library) + os::stamp_of(library + ".so");
    return crc32c(0, text.data(), text.size());
}

// PostgreSQL would start without these, but the server would not be a member.
void check_membership(const config::Lines &lines) {
    for (const char *path :
         std::initializer_list<const char *>{secret_file(), guc_ssl_cert_file, guc_ssl_key_file, guc_ssl_ca_file})
        if (path[0] != '\0' && access(path, R_OK) != 0)
            throw config::Refusal("it cannot read " + config::in_quotes(path), "", "");
    const config::Line *name = config::last_line(lines, "pg_ha.node_name");
    if (name == nullptr || name->value != guc_node_name)
        throw config::Refusal("pg_ha.node_name has changed", "", "");
}

} // namespace

void note_files_of_start() {
    (void)run_cpp([] { files_of_start = checksum_of_files(config::read_lines()); });
}

void check_next_start(Round &round) {
    if (round.ignores(Defect::would_not_start))
        return;
    try {
        const config::Lines lines = config::read_lines();
        const std::uint32_t files = checksum_of_files(lines);
        if (files != files_of_start && files != round.report.startable_files)
            config::try_start(lines);
        round.report.startable_files = files;
        check_membership(lines);
    } catch (const config::TrialTimeout &timeout) {
        round.add(Defect::not_checked, std::string("cannot check its next start: ") + timeout.what());
    } catch (const config::Refusal &refusal) {
        round.add(Defect::would_not_start, std::string("would not start again: ") + refusal.what(), refusal.detail);
    } catch (const std::system_error &error) {
        round.add(Defect::not_checked, "cannot check its next start: " + error.code().message(), error.what());
    }
}

} // namespace pg_ha::readiness
