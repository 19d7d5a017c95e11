// SPDX-License-Identifier: PostgreSQL
//
// What the user asked for.  Each subcommand's options in one place, with the text of its --help; what is
// wrong on the command line is said before anything is contacted or touched.
#pragma once

#include "cli/member/clone.hpp"
#include "cli/member/container.hpp"
#include "cli/member/create.hpp"
#include "cli/inspect/diverged.hpp"
#include "cli/doctor/doctor.hpp"
#include "cli/cluster/drill.hpp"
#include "cli/cluster/events.hpp"
#include "cli/cluster/haproxy.hpp"
#include "cli/member/invitation.hpp"
#include "cli/member/join.hpp"
#include "cli/inspect/observed.hpp"
#include "cli/cluster/operator.hpp"
#include "cli/cluster/rolling.hpp"
#include "cli/cluster/site.hpp"
#include "cli/cluster/status.hpp"
#include "cli/cluster/uri.hpp"

#include <variant>

namespace pg_ha::cli {

struct HelpText {
    std::string text;
};
enum class StatusMode { once,
                        watch };
struct StatusCommand {
    StatusMode mode = StatusMode::once;
    StatusOptions options;
};
using Command = std::variant<HelpText, StatusCommand, CreateOptions, JoinOptions, ContainerOptions, InviteOptions, CloneOptions,
                             DivergedOptions, DoctorOptions, DrillOptions, OrderOptions, SiteOptions, RollingOptions,
                             HaproxyOptions, UriOptions, EventsOptions, ObservedOptions>;

// Without the program's name.  Throws Failure with exit_misused.
Command parse_command_line(const std::vector<std::string> &arguments);

} // namespace pg_ha::cli
