// SPDX-License-Identifier: PostgreSQL
//
// This member's copy of the cluster's configuration: pg_ha.cluster.conf, a block in postgresql.conf that includes it,
// and a block each in pg_hba.conf and pg_ident.conf. Settings are read by PostgreSQL's parser.
#pragma once

#include "lines.hpp"

namespace pg_ha::config {

// Throws std::system_error on any error. A missing file is empty, unless it is postgresql.conf or pg_hba.conf.
std::string read_config_file(const std::string &path);

// Text in the syntax of postgresql.conf. Throws a Refusal for a syntax error or an include directive.
Settings parse_settings(std::string text);

// All that this server would read at a start. Throws a Refusal if a file has a syntax error.
Lines read_lines();

// True if a file is of another version, or lacks its block. A manual edit does not make a file outdated.
bool files_are_outdated(const Version &version);
// The same for pg_hba.conf and pg_ident.conf alone.
bool rules_are_outdated(const Version &version);

// Writes the outdated files, and with `edited_too` the manually edited ones. The caller holds the FilesLock.
void write_files(const Version &version, bool edited_too);

// Writes only an outdated pg_hba.conf and pg_ident.conf. The caller holds the FilesLock.
void write_rules(const Version &version);

// Throws the Refusal that write_files() would throw, and changes nothing.
void rehearse_writing(const Content &content);

// How the files differ from `version`, or what overrides it; empty: nothing does.
std::string find_drift(const Version &version);

// In the config worker, which proves that this start has succeeded. The caller holds the FilesLock.
void update_fallback();

} // namespace pg_ha::config
