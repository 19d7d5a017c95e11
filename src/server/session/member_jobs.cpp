// SPDX-License-Identifier: PostgreSQL
//
// The SQL functions behind pg_hactl reinit and pg_hactl rotate.
// An ERROR may leave from anywhere except run_cpp(), so nothing outside it has a destructor.
#include "driver/password_file.hpp"

#include "orders.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"
#include "spi.hpp"

extern "C" {
#include "libpq/crypt.h"
#include "miscadmin.h"
#include "utils/guc.h"

PG_FUNCTION_INFO_V1(ha_reinit);
PG_FUNCTION_INFO_V1(ha_set_replication_password);
}

Datum ha_reinit(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    const pg_ha::Snapshot *snapshot = require_membership();
    int others = 0;
    for (int i = 0; i < snapshot->member_count; i++) {
        const MemberRow &row = snapshot->members[i];
        others += row.in_sync_set && row.streaming && !row.self && strcmp(row.liveness, "alive") == 0;
    }
    if (snapshot->synchronous && others < snapshot->min_sync_standbys)
        ereport(WARNING, (errmsg("commits wait until the copy is complete, because of min_sync_standbys"),
                          errhint("Start another standby, or run \"pg_hactl set min_sync_standbys=%d\".", others)));
    refuse_if_told(ask_node_worker(mailbox::Reinit{}), "this server cannot be re-cloned in place");
    PG_RETURN_TEXT_P(cstring_to_text("this server restarts to be re-cloned"));
}

// Other members may request this, so the caller cannot choose the role.
Datum ha_set_replication_password(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    const char *verifier = text_to_cstring(PG_GETARG_TEXT_PP(0));
    require_primary(require_membership());
    if (get_password_type(verifier) != PASSWORD_TYPE_SCRAM_SHA_256)
        ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("the argument is not a SCRAM verifier"),
                        errhint("Run \"pg_hactl rotate\", which also gives the password to all members.")));
    char role[NAMEDATALEN] = "";
    (void)run_cpp([&role] {
        if (const std::optional<PasswordFile> file = read_password_file(state_directory()))
            strlcpy(role, file->role.c_str(), sizeof(role));
    });
    if (role[0] == '\0')
        ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
                        errmsg("pg_hactl does not manage the replication password of this server"),
                        errhint("Use ALTER ROLE, and update the password on each member.")));
    // The caller waits for the standbys to replay the flushed WAL, which must include this commit.
    (void)set_config_option("synchronous_commit", "on", PGC_SUSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true, 0, false);
    SPI_connect();
    execute(psprintf("ALTER ROLE %s PASSWORD %s", quote_identifier(role), quote_literal_cstr(verifier)));
    SPI_finish();
    PG_RETURN_VOID();
}
