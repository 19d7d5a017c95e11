// SPDX-License-Identifier: PostgreSQL
//
// pg_ha_webhook sends it.  libcurl in this process would bring threads, signals and some thirty libraries into a
// server, most of which have no webhook.  The address is often a secret, so it goes by a file without a name, and not
// by the command line, which everybody on the host can read.
#include "webhook.hpp"

#include "core/tags.hpp"
#include "shared/child.hpp"
#include "shared/guc.hpp"
#include "shared/shell.hpp"

#include <sys/mman.h>
#include <unistd.h>

namespace pg_ha {

bool webhook_wants(const ServerEvent &event) { return guc_webhook_events == webhook_events_all || matters_to_people(event); }

pid_t start_webhook(const ServerEvent &event, const std::string &id, bool first) {
    const Tags tags = parse_tags(guc_tags).value_or(Tags{});
    const std::string *scope = find_tag(tags, "scope");
    const std::string input = std::string(guc_webhook_url) + "\n" + event_message(event, id, guc_node_name, scope != nullptr ? *scope : "");
    const int file = ::memfd_create("pg_ha webhook", 0); // the shell inherits it
    if (file < 0)
        return 0;
    const std::string command = "exec \"$PG_HA_PROGRAM\" " + std::string(first ? "" : "--quiet ") + "</dev/fd/" + std::to_string(file);
    const bool kept = ::write(file, input.data(), input.size()) == static_cast<ssize_t>(input.size());
    const pid_t pid = kept ? run_shell(command, {"PG_HA_PROGRAM=" + installed_program("pg_ha_webhook")}) : 0;
    ::close(file);
    return pid;
}

} // namespace pg_ha
