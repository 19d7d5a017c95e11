// SPDX-License-Identifier: PostgreSQL
//
// Makes replay wait before a WAL record that would end the server.
#pragma once

#include "shared/hook_arguments.hpp"

namespace pg_ha {

// For hooks.cpp.
void wait_before_tablespace_record(XLogReaderState *record);
void wait_before_xlog_record(XLogReaderState *record);

} // namespace pg_ha
