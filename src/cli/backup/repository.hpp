// SPDX-License-Identifier: PostgreSQL
//
// A pgBackRest repository as this host knows it: one configuration file in the state directory
// (driver/repository_file.hpp). The file may hold credentials, so no message quotes it.
#pragma once

#include "cli/host/local_server.hpp"
#include "client/session.hpp"
#include "core/configuration.hpp"
#include "net/credentials.hpp"
#include "driver/repository_file.hpp"

#include <map>
#include <optional>
#include <string>
#include <vector>

namespace pg_ha::cli {

// pgBackRest's options by their long names, such as "repo1-path".
using RepositoryOptions = std::map<std::string, std::string>;

struct ObjectStore {
    const char *type;   // the value of repo1-type
    const char *scheme; // of its location
    const char *bucket_option;
};

inline constexpr std::array object_stores = {ObjectStore{"s3", "s3://", "repo1-s3-bucket"},
                                             ObjectStore{"azure", "azure://", "repo1-azure-container"},
                                             ObjectStore{"gcs", "gs://", "repo1-gcs-bucket"}};

// For the other side of an SSH connection. The site's /etc/pgbackrest.conf may be unreadable, or for another cluster.
inline constexpr const char *no_config_file = "/dev/null";

inline constexpr const char *default_archive_timeout = "61s"; // an odd value, by which --off recognizes it

// Whether this archive_command or restore_command is empty, or comes from pg_hactl.
bool is_our_command(const std::string &command);

struct Repository {
    std::string state_directory;
    std::string id; // the value of its setting
    RepositoryOptions options;
    bool is_staged = false; // pg_hactl backup setup has yet to test it

    [[nodiscard]] Which which() const { return which_is(id); }
    [[nodiscard]] std::string stanza() const;
    [[nodiscard]] std::uint64_t setup_time() const; // in seconds since 1970
    [[nodiscard]] std::string config_file() const;

    // For its locks and temporary files, so that no run waits for the other repository.
    [[nodiscard]] std::string work_directory() const;

    [[nodiscard]] std::string option(const std::string &name) const; // empty if it is not set
    [[nodiscard]] std::string location() const;                      // as "backup setup" takes it
    [[nodiscard]] std::string description() const;                   // "stanza main in /mnt/backups"
    [[nodiscard]] bool has_stanza_of(const Repository &other) const; // whatever the other options are

    // The cluster-wide settings that make the members archive to it and take backups.
    [[nodiscard]] std::map<std::string, std::string> settings() const;
};

std::string config_text(const RepositoryOptions &options);

// Nothing if the state directory has no such file.
std::optional<Repository> read_repository(const std::string &state_directory, const std::string &id);

// Throws Failure instead.
Repository require_repository(const std::string &state_directory, const std::string &id);

// The one that was set up last. It needs neither a server nor a data directory.
std::optional<Repository> newest_repository(const std::string &state_directory, Which which = Which::first);

// Writes the file into this state directory, which it creates if necessary.
Repository install_repository(const Repository &repository, const std::string &state_directory);

// Gets the file from one of `peers`, unless the state directory has it. Throws Failure.
Repository fetch_repository(const std::string &state_directory, const std::string &id, const Credentials &credentials,
                            const std::vector<Member> &peers);

// The repository that the server's settings name, or else the newest one. The server may be stopped, and its data
// directory may be empty. Throws Failure if this host knows none.
Repository host_repository(const LocalServer &server, Which which = Which::first);

// Makes restores on this member read another repository than the cluster's, until the cluster's setup changes.
void attach_for_restores(const LocalServer &server, const Repository &repository);
void detach_for_restores(const LocalServer &server);

// That repository, with a notice on standard error, or else host_repository(). None replaces the second.
Repository restore_source(const LocalServer &server, Which which);

// The repository's setting on a running member; empty if it is not set up. It needs pg_monitor.
std::string repository_id_of(Session &member, Which which = Which::first);
std::string require_repository_id(Session &member, Which which); // throws Failure instead

// The name of an SQL object about that repository, such as "ha_second_backups" for "backups".
std::string sql_name_for(Which which, const char *name);

} // namespace pg_ha::cli
