// SPDX-License-Identifier: PostgreSQL
#include "database_commands.hpp"

#include "shared/sessions.hpp"

extern "C" {
#include "storage/lock.h"
}

#include <algorithm>

namespace pg_ha {

namespace {

bool awaits_database = false;

const DefElem *find_database_option(const List *options, std::string_view name) {
    for (const auto *option : items_of<DefElem>(options))
        if (option->defname == name)
            return option;
    return nullptr;
}

const char *template_of(const CreatedbStmt *statement) {
    const DefElem *option = find_database_option(statement->options, "template");
    if (option == nullptr || option->arg == nullptr)
        return "template1";
    return IsA(option->arg, String) ? reinterpret_cast<const String *>(option->arg)->sval : nullptr;
}

// Returns the name for which the statement calls CountOtherDBBackends(), or null.
const char *database_to_vacate(const Node *statement) {
    switch (nodeTag(statement)) {
    case T_AlterDatabaseStmt: {
        const auto *change = reinterpret_cast<const AlterDatabaseStmt *>(statement);
        return find_database_option(change->options, "tablespace") != nullptr ? change->dbname : nullptr;
    }
    case T_CreatedbStmt:
        return template_of(reinterpret_cast<const CreatedbStmt *>(statement));
    case T_DropdbStmt:
        return reinterpret_cast<const DropdbStmt *>(statement)->dbname;
    case T_RenameStmt: {
        const auto *rename = reinterpret_cast<const RenameStmt *>(statement);
        return rename->renameType == OBJECT_DATABASE ? rename->subname : nullptr;
    }
    default:
        return nullptr;
    }
}

void stop_awaiting_database() {
    if (awaits_database)
        pg_atomic_write_u32(&own_session_slot()->awaited_database, InvalidOid);
    awaits_database = false;
}

bool has_pooled_backend(Oid database) {
    return std::ranges::any_of(session_slots(), [database](SessionSlot &slot) {
        return routed_pid_of(slot) != 0 && slot.is_pooled && slot.database == database;
    });
}

} // namespace

[[gnu::hot]] void run_database_command(UtilityCall &call) {
    if (const char *name = database_to_vacate(call.planned->utilityStmt);
        name != nullptr && MyBackendType == B_BACKEND) {
        pg_atomic_write_u32(&own_session_slot()->awaited_database, get_database_oid(name, true));
        awaits_database = true;
    }
    call.proceed();
    stop_awaiting_database();
}

// A command that fails, or whose backend exits, aborts its transaction or subtransaction.
[[gnu::hot]] void end_database_command(XactEvent event) {
    if (event == XACT_EVENT_ABORT)
        stop_awaiting_database();
}

void end_nested_database_command(SubXactEvent event) {
    if (event == SUBXACT_EVENT_ABORT_SUB)
        stop_awaiting_database();
}

// InitPostgres() takes this lock. A standby allows its mode too.
bool own_database_is_locked() {
    LOCKTAG tag;
    SET_LOCKTAG_OBJECT(tag, InvalidOid, DatabaseRelationId, MyDatabaseId, 0);
    if (LockAcquire(&tag, RowExclusiveLock, true, true) == LOCKACQUIRE_NOT_AVAIL)
        return true;
    (void)LockRelease(&tag, RowExclusiveLock, true);
    return false;
}

Oid database_awaited_by(SessionSlot &slot) {
    const Oid database = pg_atomic_read_u32(&slot.awaited_database);
    return OidIsValid(database) && has_pooled_backend(database) ? database : InvalidOid;
}

} // namespace pg_ha
