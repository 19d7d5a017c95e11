// SPDX-License-Identifier: PostgreSQL
//
// The cluster's secret for a new server.  A copy does not bring it: whoever may read the data may not therefore rule the
// cluster.  It comes from whoever runs the clone, or from a member that lets the role read its files.
#pragma once

#include "client/session.hpp"
#include "net/runtime.hpp"
#include "server_settings.hpp"

#include <optional>
#include <string>

namespace pg_ha::cli {

struct NewSecret {
    std::string path;
    std::optional<ClusterSecret> to_write; // nothing: it is there already, or comes with the copy
    bool in_copy = false;                  // pg_ha.secret_file is inside the data directory that is being cloned
};
// Nothing if the role may not read it.
std::optional<ClusterSecret> ask_for_secret(Session &member);
// Writes nothing.  Throws Failure.
NewSecret find_secret(const CloneOptions &options, NewSettings &settings, Session &source, const std::string &state_directory);
void write_secret(const NewSecret &secret, const std::string &state_directory);
// If the secret belongs inside the data directory: puts it into the finished copy.  Throws Failure if there is none.
void write_secret_into_copy(const NewSecret &secret, const CloneOptions &options, Session &source, const std::string &copy);

} // namespace pg_ha::cli
