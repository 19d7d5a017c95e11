// SPDX-License-Identifier: PostgreSQL
#include "new_secret.hpp"

#include "cli/host/programs.hpp"
#include "driver/state_file.hpp"
#include "client/failure.hpp"
#include "net/secret.hpp"
#include "os/files.hpp"
#include "os/user_text.hpp"

#include <system_error>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

// What a server makes of its settings (src/server/shared/guc.cpp).
constexpr const char *path_on_source =
    "coalesce(nullif(pg_catalog.current_setting('pg_ha.secret_file'), ''),"
    " coalesce(nullif(pg_catalog.current_setting('pg_ha.state_directory'), ''),"
    " pg_catalog.current_setting('data_directory') || '.pg_ha') || '/secret')";

ClusterSecret given_secret(const std::string &file, const std::string &text) {
    try {
        return secret_from_text(!text.empty() ? text
                                : file == "-" ? os::read_limited(STDIN_FILENO, file, secret_text_bytes_max)
                                              : os::read_limited(file, secret_text_bytes_max));
    } catch (const os::TextError &error) {
        throw Failure("there is no valid cluster secret in \"" + file + "\": the text " + error.what(),
                      "Copy the file secret from the state directory of a member.");
    } catch (const std::system_error &error) {
        throw Failure("could not read the secret from \"" + file + "\": " + error.code().message());
    }
}

[[noreturn]] void tell_how_to_get_it(Session &source) {
    const auto known = source.try_ask(std::string("SELECT ") + path_on_source + " AS path");
    const std::string host = source.conninfo().get("host"), path = known ? known->text(0, "path") : "STATE_DIRECTORY/secret";
    throw Failure("role \"" + source.conninfo().get("user") + "\" may copy the data of " + source.server() +
                      ", but not read the cluster's secret, which makes a server a member",
                  "Copy it manually: ssh " + shell_argument(host) + " sudo cat " + shell_argument(shell_argument(path)) + // ssh starts a second shell
                      " | pg_hactl clone ... --secret-file=-\nOr name a superuser in --from.");
}

bool begin_alike(const std::vector<SecretKey> &a, const std::vector<SecretKey> &b) {
    return a.empty() || b.empty() ? a.empty() == b.empty() : a.front() == b.front();
}

// As far as the role may know it.
void check_cluster(Session &source, const ClusterSecret &secret, const std::string &where) {
    const auto schema = source.schema();
    const auto answer = schema ? source.try_ask("SELECT cluster_id FROM " + *schema + "ha_cluster") : std::nullopt;
    const std::string cluster = answer && answer->rows() == 1 ? answer->text(0, "cluster_id") : "";
    if (!cluster.empty() && cluster != to_string(secret.cluster))
        throw Failure("the secret in \"" + where + "\" belongs to another cluster, " + to_string(secret.cluster),
                      "Remove it if no server needs it, or correct --secret-file.");
}

} // namespace

std::optional<ClusterSecret> ask_for_secret(Session &member) {
    const auto answer = member.try_ask(std::string("SELECT pg_catalog.encode(pg_catalog.pg_read_binary_file(") + path_on_source + "), 'hex') AS secret");
    return answer ? parse_secret(from_hexadecimal(answer->text(0, "secret"))) : std::nullopt;
}

NewSecret find_secret(const CloneOptions &options, NewSettings &settings, Session &source, const std::string &state_directory) {
    NewSecret found;
    const std::string set = settings.get("pg_ha.secret_file").value_or("");
    found.path = set.empty() ? state_directory + "/secret" : set;
    found.in_copy = !options.restored && found.path.starts_with(options.directory + "/");
    const std::string &given = options.secret_file, &text = options.secret;
    if (!given.empty() || !text.empty()) {
        found.to_write = given_secret(given, text);
        check_cluster(source, *found.to_write, given);
    }
    if (os::exists(found.path)) {
        const ClusterSecret present = read_secret(found.path);
        check_cluster(source, present, found.path);
        if (found.to_write && (found.to_write->cluster != present.cluster || !begin_alike(found.to_write->keys, present.keys)))
            throw Failure("there is another secret in \"" + found.path + "\"", "Remove it if no server needs it.");
        found.to_write.reset();
    } else if (!found.to_write) {
        found.to_write = ask_for_secret(source);
        if (!found.to_write && !found.in_copy)
            tell_how_to_get_it(source);
    }
    return found;
}

void write_secret(const NewSecret &secret, const std::string &state_directory) {
    if (!secret.to_write || secret.in_copy)
        return;
    make_state_directory(state_directory);
    pg_ha::write_secret(secret.path, *secret.to_write);
}

void write_secret_into_copy(const NewSecret &secret, const CloneOptions &options, Session &source, const std::string &copy) {
    if (!secret.in_copy)
        return;
    const std::string path = copy + secret.path.substr(options.directory.size());
    if (secret.to_write) {
        os::remove_tree(path);
        pg_ha::write_secret(path, *secret.to_write);
    } else if (!os::exists(path)) {
        tell_how_to_get_it(source);
    }
}

} // namespace pg_ha::cli
