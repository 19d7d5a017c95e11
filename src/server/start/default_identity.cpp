// SPDX-License-Identifier: PostgreSQL
#include "default_identity.hpp"

#include "core/settings.hpp"
#include "net/host_name.hpp"

#include "shared/entry.hpp"
#include "shared/errcodes.hpp"
#include "shared/guc.hpp"
#include "shared/member_addresses.hpp"
#include "shared/standing.hpp"

extern "C" {
#include "utils/guc.h"
#include "utils/guc_tables.h"
}

namespace pg_ha {

namespace {

constexpr const char *name_setting = "pg_ha.node_name";
constexpr const char *address_setting = "pg_ha.advertise_address";

bool is_default_in_use(const char *setting) { return guc_find(setting)->source == PGC_S_DYNAMIC_DEFAULT; }

void set_default(const char *setting, const std::string &value) {
    guarded([&] { SetConfigOption(setting, value.c_str(), PGC_POSTMASTER, PGC_S_DYNAMIC_DEFAULT); });
}

} // namespace

void set_default_identity() {
    if (standing() != Standing::alone)
        return;
    const Failure failure = run_cpp([] {
        if (const std::string name = name_of_host(host_name()); guc_node_name[0] == '\0' && valid_node_name(name))
            set_default(name_setting, name);
        if (guc_advertise_address[0] != '\0' || !listens_everywhere())
            return;
        if (const std::string own = own_host_in_peers(); !own.empty() || is_default_in_use(name_setting))
            set_default(address_setting, own.empty() ? host_name() : own);
    });
    if (failure.failed)
        ereport(LOG, (errmsg("pg_ha: could not choose this server's name and address: %s", failure.text)));
}

void require_listening(const char *action, const char *setting) {
    if (guc_find(setting)->source != PGC_S_DEFAULT || guc_find(address_setting)->source > PGC_S_DYNAMIC_DEFAULT)
        return;
    bool is_needed = false;
    (void)run_cpp([&is_needed] { is_needed = has_peer_on_other_host(); });
    if (is_needed)
        ereport(ERROR, (errcode(errcode_not_configured), errmsg("cannot %s: %s is not set", action, setting),
                        errdetail("This server listens only on localhost, but pg_ha.peers lists other hosts."),
                        errhint("Add this line to postgresql.conf, and restart the server: %s = '*'", setting)));
}

void store_default_identity() {
    for (const char *setting : {name_setting, address_setting})
        if (is_default_in_use(setting))
            AlterSystemSetConfigFile(make_alter_system(setting, GetConfigOption(setting, false, false)));
}

} // namespace pg_ha
