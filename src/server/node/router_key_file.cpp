// SPDX-License-Identifier: PostgreSQL
#include "router_key_file.hpp"

#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "routing/router_key.hpp"
#include "shared/guc.hpp"

#include <sys/stat.h>

namespace pg_ha {

namespace {

// The file has a directory of its own, which a router's service can mount without seeing the secret. The group may
// read the file, and has access only if the directory grants it.
void write_router_keys(const std::vector<routing::Key> &keys) {
    const std::string path = router_key_file();
    const std::string text = routing::key_file_text(keys);
    if (os::read_for_edit(path) == text)
        return;
    if (keys.empty())
        return os::remove_tree(path);
    os::make_directory(parent_of(path), S_IRWXU);
    const std::string unfinished = path + ".next";
    if (const Fd file(create_durably(unfinished, text)); file.get() < 0 || fchmod(file.get(), 0640) != 0)
        fail("write file", unfinished);
    os::move(unfinished, path);
}

} // namespace

void update_router_key_file(const ClusterSecret &secret) {
    if (guc_router_key_file[0] != '\0')
        return;
    try {
        std::vector<routing::Key> keys;
        keys.reserve(secret.keys.size());
        for (const SecretKey &key : secret.keys)
            keys.push_back(routing::derive_router_key(key));
        write_router_keys(keys);
    } catch (const std::runtime_error &error) {
        ereport(WARNING, (errmsg("pg_ha: could not update the router key: %s", error.what())));
    }
}

} // namespace pg_ha
