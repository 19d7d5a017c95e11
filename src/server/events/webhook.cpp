// SPDX-License-Identifier: PostgreSQL
//
// The program curl sends it.  libcurl in this process would bring threads, signals and some thirty libraries into a
// server, most of which have no webhook.  The address is often a secret, so it goes by a file without a name, and not
// by the command line, which everybody on the host can read.
#include "webhook.hpp"

#include "http/tags.hpp"
#include "shared/guc.hpp"
#include "shared/shell.hpp"

#include <strings.h>
#include <sys/mman.h>
#include <unistd.h>

namespace pg_ha {

namespace {

// As in curl's configuration files.
std::string quoted(const std::string &text) {
    std::string out = "\"";
    for (const char c : text) {
        if (c == '"' || c == '\\')
            out += '\\';
        out += c;
    }
    return out + "\"\n";
}

} // namespace

bool webhook_wants(const ServerEvent &event) { return guc_webhook_events == webhook_events_all || matters_to_people(event); }

pid_t start_webhook(const ServerEvent &event, const std::string &id, bool first) {
    const Tags tags = parse_tags(guc_tags).value_or(Tags{});
    const std::string *scope = find_tag(tags, "scope");
    const std::string settings = "url = " + quoted(guc_webhook_url) + "header = \"Content-Type: application/json\"\ndata = " +
                                 quoted(event_message(event, id, guc_node_name, scope != nullptr ? *scope : ""));
    const int file = ::memfd_create("pg_ha webhook", 0); // curl inherits it
    if (file < 0)
        return 0;
    const bool encrypted = ::strncasecmp(guc_webhook_url, "https:", 6) == 0;
    std::string command = "exec curl --silent --fail --globoff --location --post301 --post302 --max-time 9 --output /dev/null " +
                          std::string(encrypted ? "--proto-redir =https " : "--proto-redir =http,https ") +
                          std::string(first ? "--show-error " : "") + "--config /dev/fd/" + std::to_string(file);
    const bool kept = ::write(file, settings.data(), settings.size()) == static_cast<ssize_t>(settings.size());
    const pid_t pid = kept ? run_shell(command.data()) : 0;
    ::close(file);
    return pid;
}

} // namespace pg_ha
