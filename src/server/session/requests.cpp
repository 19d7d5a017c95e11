// SPDX-License-Identifier: PostgreSQL
//
// Lets a superuser of one member run an operation (driver/operations.hpp) on another member, where only the
// replication role can log in.
//
//   1. On the target, ha_request_challenge() gives the replication role's session a random challenge.
//   2. On the superuser's member, ha_authorize_request() makes the heartbeats carry a digest of the challenge, the
//      target, the superuser's name, the operation and its arguments.
//   3. In the session of step 1, ha_run_request() computes the same digest, waits until a data member advertises it,
//      and runs the operation as that superuser.
//
// A request thus needs both the replication role's login and a member's authenticated link. The challenge exists only
// in one backend, expires, and is used up by the first attempt. So a request that is read on the network can neither
// be altered nor replayed, and no request survives a restart of its target.
//
// An ERROR may leave from anywhere except run_cpp(), so nothing outside it has a destructor.
#include "driver/operations.hpp"

#include "orders.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"
#include "shared/requester.hpp"
#include "spi.hpp"

#include <algorithm>
#include <utility>

extern "C" {
#include "catalog/pg_type.h"
#include "common/cryptohash.h"
#include "funcapi.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/guc.h"
#include "utils/tuplestore.h"

PG_FUNCTION_INFO_V1(ha_request_challenge);
PG_FUNCTION_INFO_V1(ha_authorize_request);
PG_FUNCTION_INFO_V1(ha_run_request);
}

namespace pg_ha {

namespace {

constexpr std::size_t challenge_bytes = 32;
constexpr uint64 base_lifetime_ms = 10000;

// This session's challenge.
char challenge_text[2 * challenge_bytes + 1];
uint64 challenge_until_ns = 0; // BOOTTIME; 0: the session has none

struct Request {
    const char *challenge;
    const char *target;
    const char *user;
    const char *operation;
    Datum *arguments; // of type text
    bool *nulls;
    int count;
};

// In a large cluster, two members may exchange a heartbeat only once in as many rounds as there are members.
uint64 request_deadline_ns(const Snapshot *snapshot) {
    const uint64 interval_ms = std::max(snapshot->settings[setting_heartbeat_interval], guc_heartbeat_interval_ms);
    return boot_now_ns() + (base_lifetime_ms + interval_ms * snapshot->member_count) * UINT64CONST(1000000);
}

void read_arguments(ArrayType *array, Request *request) {
    deconstruct_array(array, TEXTOID, -1, false, TYPALIGN_INT, &request->arguments, &request->nulls, &request->count);
}

// With its length, so that no two requests have the same encoding.
void append_field(StringInfo encoded, const char *field) {
    if (field == nullptr)
        appendStringInfoChar(encoded, '-');
    else
        appendStringInfo(encoded, "%zu:%s", strlen(field), field);
}

RequestDigest digest_of(const Request &request) {
    StringInfo encoded = makeStringInfo();
    for (const char *field : {request.challenge, request.target, request.user, request.operation})
        append_field(encoded, field);
    for (int i = 0; i < request.count; i++)
        append_field(encoded, request.nulls[i] ? nullptr : TextDatumGetCString(request.arguments[i]));
    RequestDigest digest{};
    pg_cryptohash_ctx *hash = pg_cryptohash_create(PG_SHA256);
    if (pg_cryptohash_init(hash) < 0 ||
        pg_cryptohash_update(hash, reinterpret_cast<const uint8 *>(encoded->data), encoded->len) < 0 ||
        pg_cryptohash_final(hash, digest.data(), digest.size()) < 0)
        elog(ERROR, "could not compute the digest of a request: %s", pg_cryptohash_error(hash));
    pg_cryptohash_free(hash);
    return digest;
}

const Operation *require_operation(const char *name) {
    const Operation *operation = find_operation(name);
    if (operation == nullptr)
        ereport(ERROR, (errcode(ERRCODE_UNDEFINED_OBJECT), errmsg("this server knows no operation \"%s\"", name),
                        errhint("Install the same release of pg_ha on all members, and restart them.")));
    return operation;
}

void require_replication_role() {
    if (!superuser() && !has_rolreplication(GetUserId()))
        ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
                        errmsg("only a role with the REPLICATION attribute may submit a request")));
}

// The name of the data member that advertises the digest, or null.
const char *authorizing_member(const RequestDigest &digest) {
    ReceivedAuthorizations received{};
    if (shared->authorizations.received.read(&received) == 0)
        return nullptr;
    for (uint32 row = 0; row < received.count; row++) {
        if (received.rows[row].digest != digest)
            continue;
        const Snapshot *snapshot = look_at_snapshot();
        for (int i = 0; snapshot->valid && i < snapshot->member_count; i++)
            if (snapshot->members[i].id == received.rows[row].member)
                return snapshot->members[i].name;
    }
    return nullptr;
}

// Returns the name of the member on which the request was authorized.
const char *await_authorization(const Request &request, uint64 until_ns) {
    const RequestDigest digest = digest_of(request);
    for (; boot_now_ns() < until_ns; pause_briefly())
        if (const char *member = authorizing_member(digest))
            return member;
    ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
                    errmsg("no member has authorized the request \"%s\"", request.operation),
                    errdetail("The authorization arrives with the heartbeats of the member that pg_hactl runs on."),
                    errhint("Nothing has been changed. \"pg_hactl status\" shows whether the members reach each other. "
                            "If they do not, run the command on \"%s\".",
                            request.target)));
}

const char *statement_for(const Operation &operation, const char *schema) {
    const char *statement = nullptr;
    const Failure failure = run_cpp([&] {
        const std::string text = statement_of(operation, std::string(schema) + ".");
        guarded([&] { statement = pstrdup(text.c_str()); });
    });
    if (failure.failed)
        elog(ERROR, "could not prepare a request: %s", failure.text);
    return statement;
}

// One row of the result for each value that the statement has returned.
void put_values(const SPITupleTable *table, ReturnSetInfo *result) {
    for (uint64 row = 0; table != nullptr && row < table->numvals; row++)
        for (int column = 1; column <= table->tupdesc->natts; column++) {
            const char *value = SPI_getvalue(table->vals[row], table->tupdesc, column);
            Datum values[] = {Int32GetDatum(static_cast<int32>(row + 1)),
                              CStringGetTextDatum(SPI_fname(table->tupdesc, column)),
                              value != nullptr ? CStringGetTextDatum(value) : static_cast<Datum>(0)};
            bool nulls[] = {false, false, value == nullptr};
            tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
        }
}

void execute_request(const char *statement, const Request &request, ReturnSetInfo *result) {
    auto *types = static_cast<Oid *>(palloc(request.count * sizeof(Oid)));
    auto *nulls = static_cast<char *>(palloc(request.count));
    for (int i = 0; i < request.count; i++) {
        types[i] = TEXTOID;
        nulls[i] = request.nulls[i] ? 'n' : ' ';
    }
    SPI_connect();
    const int status = SPI_execute_with_args(statement, request.count, types, request.arguments, nulls, false, 0);
    if (status < 0)
        elog(ERROR, "could not run the request \"%s\": %s", request.operation, SPI_result_code_string(status));
    put_values(SPI_tuptable, result);
    SPI_finish();
}

// After an ERROR, the abort of the transaction restores the user and the settings.
void run_as(Oid user, const char *statement, const Request &request, ReturnSetInfo *result) {
    Oid caller = InvalidOid;
    int context = 0;
    GetUserIdAndSecContext(&caller, &context);
    SetUserIdAndSecContext(user, context | SECURITY_LOCAL_USERID_CHANGE);
    const int level = NewGUCNestLevel();
    // The session's temporary objects must not shadow the catalog's.
    (void)set_config_option("search_path", "pg_catalog, pg_temp", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0,
                            false);
    execute_request(statement, request, result);
    AtEOXact_GUC(true, level);
    SetUserIdAndSecContext(caller, context);
}

} // namespace

} // namespace pg_ha

Datum ha_request_challenge(FunctionCallInfo) {
    using namespace pg_ha;
    require_replication_role();
    const uint64 until_ns = request_deadline_ns(require_membership());
    char random[challenge_bytes];
    if (!pg_strong_random(random, sizeof(random)))
        elog(ERROR, "could not generate a random challenge");
    challenge_text[hex_encode(random, sizeof(random), challenge_text)] = '\0';
    challenge_until_ns = until_ns;
    PG_RETURN_TEXT_P(cstring_to_text(challenge_text));
}

Datum ha_authorize_request(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    const pg_ha::Snapshot *snapshot = require_membership();
    Request request{};
    request.challenge = text_to_cstring(PG_GETARG_TEXT_PP(0));
    request.target = text_to_cstring(PG_GETARG_TEXT_PP(1));
    request.user = GetUserNameFromId(GetUserId(), false);
    request.operation = text_to_cstring(PG_GETARG_TEXT_PP(2));
    read_arguments(PG_GETARG_ARRAYTYPE_P(3), &request);
    require_member(snapshot, request.target);
    const Authorization authorization{digest_of(request), request_deadline_ns(snapshot)};
    AuthorizationBoard &board = shared->authorizations;
    board.own[pg_atomic_fetch_add_u32(&board.next, 1) % board.own.size()].write(authorization);
    wake_latch(shared->node_latch);
    PG_RETURN_TEXT_P(cstring_to_text(request.user));
}

Datum ha_run_request(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    const uint64 until_ns = std::exchange(challenge_until_ns, 0);
    require_replication_role();
    if (until_ns == 0)
        ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE), errmsg("this session has no unused challenge"),
                        errhint("Each request needs a new one from ha_request_challenge().")));
    Request request{};
    request.challenge = challenge_text;
    request.target = require_membership()->node_name;
    request.user = text_to_cstring(PG_GETARG_TEXT_PP(0));
    request.operation = text_to_cstring(PG_GETARG_TEXT_PP(1));
    read_arguments(PG_GETARG_ARRAYTYPE_P(2), &request);
    const char *statement = statement_for(*require_operation(request.operation), extension_schema(fcinfo));
    const char *member = await_authorization(request, until_ns);
    const Oid user = get_role_oid(request.user, false);
    if (!superuser_arg(user)) // the member that has authorized the request may lag behind this one
        ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
                        errmsg("role \"%s\" is not a superuser on this server", request.user)));
    const char *requester = psprintf("%s on %s", request.user, member);
    ereport(LOG, (errmsg("pg_ha: running the request \"%s\" for %s", request.operation, requester), errhidestmt(true)));
    InitMaterializedSRF(fcinfo, 0);
    set_requesting_user(requester);
    PG_TRY();
    { run_as(user, statement, request, reinterpret_cast<ReturnSetInfo *>(fcinfo->resultinfo)); }
    PG_FINALLY();
    { set_requesting_user(nullptr); }
    PG_END_TRY();
    return static_cast<Datum>(0);
}
