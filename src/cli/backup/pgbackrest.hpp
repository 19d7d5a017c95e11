// SPDX-License-Identifier: PostgreSQL
//
// Runs pgBackRest. No command line contains a credential, and no process of pgBackRest outlives pg_hactl.
// Depend only on the commands and options that "pgbackrest help" lists: a release may remove any other.
#pragma once

#include "os/process.hpp"
#include "repository.hpp"

#include "client/failure.hpp"

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

namespace pg_ha::cli {

class PgBackRestError : public Failure {
public:
    PgBackRestError(const std::string &text, const std::string &hint, int code) : Failure(text, hint), code_(code) {}
    [[nodiscard]] int code() const { return code_; } // pgBackRest's exit status

private:
    int code_;
};

struct PgBackRestCall {
    std::string command;                  // "restore"
    std::vector<std::string> arguments{}; // "--pg1-path=..."; the configuration, stanza and lock path are added

    // For "backup" and "restore": if it is not empty, standard error shows this text with the percentage.
    std::string progress{};

    std::chrono::seconds timeout = std::chrono::hours(24 * 365);
    bool returns_warnings = false; // as part of the output
    std::string stanza{};          // in place of the repository's

    // The label of a backup is its local time. No other variable reaches a repository host.
    os::Environment environment = {{"TZ", "UTC"}};
};

// Returns its output. Throws PgBackRestError with pgBackRest's message, or Failure if it is not installed.
std::string run_pgbackrest(const Repository &repository, const PgBackRestCall &call);

// Runs archive-push, also while the server archives.
void archive_file(const Repository &repository, const std::vector<std::string> &arguments);

// Whether that error comes from a lack of space, as far as this host can tell.
bool is_repository_full(const Repository &repository, const PgBackRestError &error);

// The paths below are relative to the repository. A missing directory is empty.
std::vector<std::string> list_names(const Repository &repository, const std::string &directory);

// The size of each file below the directory. File times are left out, because a copy changes them.
using FileSizes = std::map<std::string, std::uint64_t>;
FileSizes list_files(const Repository &repository, const std::string &directory);

// The decrypted file, or nothing if it is missing or too damaged to decrypt.
std::optional<std::string> read_repository_file(const Repository &repository, const std::string &path);

// Needs no free disk space, unlike "pgbackrest expire". The repository must be on a file system.
void remove_repository_directory(const Repository &repository, const std::string &directory);

// pgBackRest's error output without its margins, and shortened.
std::string pgbackrest_message(const std::string &output);

// For an error that may be recorded, and is then shown to pg_monitor and over HTTP.
std::string without_credentials(std::string text, const Repository &repository);

bool pgbackrest_has_option(const std::string &command, const std::string &option);

// The output of "pgbackrest version" on this host. Throws Failure if it is not installed.
std::string pgbackrest_version();

// The user that pgBackRest runs as, which is the server's.
std::string system_user_name();

// The version on `host`, as the repository host gets it over SSH. Throws Failure.
std::string version_from_repository_host(const Repository &repository, const std::string &host);

// Why the pgBackRest that prints this for "pgbackrest version" cannot serve that PostgreSQL. Empty if it can.
std::string version_problem(const std::string &version_output, int postgres_major);

// pgBackRest names a backup after the local time, and refuses a label that does not sort after the earlier ones.
// The value of TZ for a backup at `now`. It is UTC, unless another zone or clock has made a label that is still ahead.
std::string label_zone(const std::vector<std::string> &labels, std::int64_t now);

} // namespace pg_ha::cli
