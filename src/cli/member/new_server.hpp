// SPDX-License-Identifier: PostgreSQL
//
// What a clone and a restored directory have in common: a member that is to be, checked against the
// cluster, given its settings, and handed over to whoever starts it.
#pragma once

#include "cli/host/member_settings.hpp"
#include "clone_source.hpp"
#include "net/credentials.hpp"
#include "server_settings.hpp"

namespace pg_ha::cli {

inline constexpr std::uint64_t wal_allowance = 96u << 20; // that comes along with a copy

// The cluster's secret for a new server.  A copy does not bring it: whoever may read the data may not therefore rule the
// cluster.  It comes from whoever runs the clone, or from a member that lets the role read its files.
struct NewSecret {
    std::string path;
    std::optional<ClusterSecret> to_write; // nothing: it is there already, or comes with the copy
    bool in_copy = false;                  // pg_ha.secret_file is inside the data directory that is being cloned
};
std::optional<ClusterSecret> ask_for_secret(Session &member); // nothing if the role may not read it

// Its settings come from the command line, from its own configuration file outside the data directory, or else from
// the source's, which the copy brings along.
struct NewServer {
    NewServer(const CloneOptions &o, CloneSource s);

    std::optional<std::string> setting(const std::string &name) const; // nothing: not set, or not to be seen by this role
    bool from_source() const { return config_file.empty(); }
    NewNode node() const;

    const CloneOptions &options;
    CloneSource source;
    std::string config_file;
    ReadSetting in_file;
    Settings cluster_wide; // that it needs for its first start, before it has the cluster's configuration
    Settings copied;       // that come with the copy, as far as a check needs them
    Settings to_write;     // filled by check_new_server()
    NewSecret secret;      // as well
};
std::string state_directory_of(NewServer &server);
ReadSetting settings_of(NewServer &server); // that it will have

// Throws Failure unless the server's user can write the cluster-wide configuration beside this postgresql.conf.
void check_can_take_cluster_wide(const std::string &config_file);
void check_new_server(NewServer &server); // throws Failure
void write_secret(NewServer &server);     // before the directory is whole: a member without it would join nobody
// If the secret belongs inside the data directory: puts it into the finished copy.  Throws Failure if there is none.
void write_secret_into_copy(const NewServer &server, const std::string &copy);
// postgresql.auto.conf and standby.signal in a directory that no server has opened yet.  What tells the source from other
// servers does not come along.  Cluster-wide values go beside postgresql.conf instead.
void write_settings(const std::string &directory, const NewServer &server);
// The paths and contents that it writes, if the copy's postgresql.auto.conf has this text.
using FileTexts = std::vector<std::pair<std::string, std::string>>;
FileTexts files_with_settings(const std::string &directory, std::string text, const NewServer &server);
void tell_what_is_next(NewServer &server);

} // namespace pg_ha::cli
