// SPDX-License-Identifier: PostgreSQL
//
// The setting pg_ha.following, which shows the status of a following site without the extension.
#pragma once

namespace pg_ha {

void define_following_setting();

} // namespace pg_ha
