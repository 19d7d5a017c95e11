// SPDX-License-Identifier: PostgreSQL
//
// For the commands that take one server out of service at a time: a rolling restart, a drill, a switchover of a site.
#pragma once

#include <string>

namespace pg_ha::cli {

struct View;
std::string obstacle_in(const View &view); // why no server may be missing now; empty: one may
bool can_ever_switch_over(const View &view);

// Throws Failure if the shell could take a value for more than a word.
std::string fill_in(std::string command, const std::string &name, const std::string &host, const std::string &port);

} // namespace pg_ha::cli
