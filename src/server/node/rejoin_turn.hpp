// SPDX-License-Identifier: PostgreSQL
//
// Who may be rewound or cloned now.  Such a server has no usable data meanwhile.  If two of three rejoined at a time, the
// primary would have the only copy.
#pragma once

#include "core/status.hpp"

namespace pg_ha {

// One at a time.  `waited`: for how long this server has wanted to.
bool has_its_turn(const Status &status, Duration waited);

// Returns why the pages of `source` must not replace this server's, or nothing. A rewind replaces pages too, and cuts
// each file to the source's length.
std::string refusal_of_source(const Status &status, NodeId source);

} // namespace pg_ha
