// SPDX-License-Identifier: PostgreSQL
//
// The update is one transaction, so a failure changes nothing. If a failover loses its commit, the next primary
// repeats it.
#include "extension_update.hpp"

#include "config.hpp"
#include "core/short_text.hpp"
#include "server.hpp"
#include "shared/compat.hpp"

extern "C" {
#include "access/xact.h"
#include "executor/spi.h"
#include "utils/snapmgr.h"
}

namespace pg_ha::config {

namespace {

constexpr uint64 update_retry_ns = 5 * second_ns;

// The first three are those of SessionUse::ddl: a standby may be away, and an event trigger may forbid DDL. Readers of
// a view queue behind the update while it waits for that view's lock, so the wait is short. The database may
// have a default role that does not own the extension.
constexpr std::pair<const char *, const char *> update_settings[] = {
    {"synchronous_commit", "local"}, {"session_replication_role", "replica"},
    {"event_triggers", "off"},       {"search_path", "pg_catalog"},
    {"lock_timeout", "100ms"},       {"role", "none"},
};

ExtensionUpdate last_update() {
    ExtensionUpdate update = {};
    return config_state->extension_update.read(&update) != 0 ? update : ExtensionUpdate{};
}

// It may raise.
void update_in_transaction() {
    SetCurrentStatementStartTimestamp();
    StartTransactionCommand();
    XactReadOnly = false;
    for (const auto &[name, value] : update_settings)
        if (find_setting(name) != nullptr) // event_triggers exists from PostgreSQL 17
            (void)set_config_option(name, value, PGC_SUSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true, ERROR, false);
    SPI_connect();
    PushActiveSnapshot(GetTransactionSnapshot());
    SPI_execute("SELECT FROM pg_extension WHERE extname = 'pg_ha' AND extversion ~ '^1[.][0-5]$'", true, 0);
    const bool is_old = SPI_processed > 0;
    if (is_old)
        SPI_execute("ALTER EXTENSION pg_ha UPDATE TO '1.6'", false, 0);
    PopActiveSnapshot();
    SPI_finish();
    CommitTransactionCommand();
    if (is_old)
        ereport(LOG, (errmsg("pg_ha: updated the extension in the database \"%s\" to version 1.6", home_database)));
}

constexpr char update_hint[] = "Remove the cause, such as an open transaction that has read a view of pg_ha. The "
                               "primary tries again every 5 s.";

} // namespace

bool extension_awaits_check() { return !RecoveryInProgress() && !last_update().is_done; }

void update_old_extension() {
    static uint64 due_ns = 0;
    if (!extension_awaits_check() || !lease_holds() || boot_now_ns() < due_ns)
        return;
    ExtensionUpdate update = {};
    try {
        guarded([] { update_in_transaction(); });
        update.is_done = true;
    } catch (const BackendError &error) {
        guarded([] { AbortCurrentTransaction(); });
        const std::string failure = std::string("could not update the extension to version 1.6: ") + error.what();
        strlcpy(update.failure, shortened(failure, sizeof(update.failure) - 1).c_str(), sizeof(update.failure));
        if (strcmp(update.failure, last_update().failure) != 0)
            emit(LOG, "pg_ha: " + failure, "", update_hint);
        due_ns = boot_now_ns() + update_retry_ns;
    }
    config_state->extension_update.write(update);
}

bool read_update_failure(HealthRow *row) {
    *row = {"extension_update", 1, "", ""};
    strlcpy(row->problem, last_update().failure, sizeof(row->problem));
    strlcpy(row->hint, update_hint, sizeof(row->hint));
    make_readable(row->problem);
    return row->problem[0] != '\0';
}

} // namespace pg_ha::config
