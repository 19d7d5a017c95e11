// SPDX-License-Identifier: PostgreSQL
#include "pooled_client.hpp"

#include "routed/link/client_facts.hpp"
#include "routed/link/client_pids.hpp"
#include "routed/link/link.hpp"

extern "C" {
#include "utils/builtins.h"
}

namespace pg_ha {

namespace {

// As a startup parameter, it is also the value to which RESET returns.
void change_application_name(std::string_view name) {
    static const config_string *setting = as_text(find_setting("application_name"));
    if (name != setting->reset_val)
        SetConfigOption("application_name", c_string(name), PGC_BACKEND, PGC_S_CLIENT);
}

// The setting is a Boolean, or from PostgreSQL 18 on a list.
void log_repeated_login() {
    const char *setting = GetConfigOption("log_connections", false, false);
    if (bool is_on = false; parse_bool(setting, &is_on) ? is_on : setting[0] != '\0')
        ereport(LOG_SERVER_ONLY, (errmsg("connection authorized in a pool: user=%s database=%s host=%s",
                                         MyProcPort->user_name, MyProcPort->database_name, MyProcPort->remote_host)));
}

} // namespace

void change_client(const routing::PooledClient &client) {
    change_cancel_key(client);
    if (routed.proven)
        take_client_address(client.address, client.port);
    if (client.has_application_name)
        change_application_name(client.application_name);
    if (client.is_new)
        log_repeated_login();
}

} // namespace pg_ha
