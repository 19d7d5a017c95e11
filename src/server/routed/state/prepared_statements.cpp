// SPDX-License-Identifier: PostgreSQL
#include "prepared_statements.hpp"

#include "routed/link/answer.hpp"
#include "stored_statements.hpp"
#include "transaction_locks.hpp"

extern "C" {
#include "access/htup_details.h"
#include "catalog/pg_type.h"
#include "commands/prepare.h"
#include "common/hashfn.h"
#include "mb/pg_wchar.h"
#include "utils/timeout.h"
}

namespace pg_ha {

namespace {

// ---- reporting ----

constexpr std::size_t report_bytes_max = routing::message_bytes_max - 1024;

std::string_view in_client_encoding(std::string_view text) {
    const char *converted = pg_server_to_client(text.data(), static_cast<int>(text.size()));
    return converted == text.data() ? text : converted;
}

uint32 signature_of(const CachedPlanSource *statement) {
    uint32 signature = 0;
    if (statement->resultDesc == nullptr || statement->query_list == NIL ||
        static_cast<const Query *>(linitial(statement->query_list))->commandType == CMD_UTILITY)
        return signature;
    for (int i = 0; i < statement->resultDesc->natts; i++)
        signature = hash_combine(signature, TupleDescAttr(statement->resultDesc, i)->atttypid);
    return signature;
}

// Appends nothing if the contract is too large.
void encode_contract(Buffer *out, const CachedPlanSource *statement) {
    Buffer lists = new_buffer();
    for (int i = 0; i < statement->num_params; i++)
        routing::encode(lists, statement->param_types[i]);
    const std::size_t type_bytes = lists.view().size();
    for (int i = 0; statement->resultDesc != nullptr && i < statement->resultDesc->natts; i++) {
        const FormData_pg_attribute *column = TupleDescAttr(statement->resultDesc, i);
        routing::encode(lists, routing::Column{NameStr(column->attname), column->atttypid, column->atttypmod,
                                               column->attcollation});
    }
    if (lists.view().size() < report_bytes_max)
        routing::encode_fields(*out,
                               routing::Contract{static_cast<uint8>(pg_get_client_encoding()),
                                                 standard_conforming_strings, lists.view().substr(0, type_bytes),
                                                 statement->resultDesc != nullptr, lists.view().substr(type_bytes)});
    pfree(lists.bytes.data);
}

// ---- restoring ----

const char *in_server_encoding(std::string_view text, int encoding) {
    if (encoding != GetDatabaseEncoding())
        ensure_transaction();
    const char *copy = c_string(text);
    return pg_any_to_server(copy, static_cast<int>(strlen(copy)), encoding);
}

// Returns null for an empty statement.
RawStmt *parse_again(const char *text, bool from_sql, const routing::Contract &contract) {
    // The statement comes from before a major upgrade. Only a backslash can have had another meaning.
    if (has_only_standard_strings && !contract.standard_conforming_strings && strchr(text, '\\') != nullptr)
        ereport(FATAL, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
                        errmsg("cannot restore a statement that was prepared with standard_conforming_strings = off"),
                        errhint("Write its strings as E'...', and connect again.")));
    const bool own_strings = std::exchange(standard_conforming_strings, contract.standard_conforming_strings);
    const int own_quote = std::exchange(backslash_quote, BACKSLASH_QUOTE_ON);
    const int own_level = std::exchange(client_min_messages, ERROR); // the client has had the notices
    const List *statements = raw_parser(text, RAW_PARSE_DEFAULT);
    client_min_messages = own_level;
    standard_conforming_strings = own_strings;
    backslash_quote = own_quote;
    auto *parsed = statements != NIL ? static_cast<RawStmt *>(linitial(statements)) : nullptr;
    if (list_length(statements) > 1 || (from_sql && (parsed == nullptr || !IsA(parsed->stmt, PrepareStmt))))
        reject_router_message();
    if (from_sql)
        parsed->stmt = reinterpret_cast<PrepareStmt *>(parsed->stmt)->query;
    return parsed;
}

TupleDesc columns_of(const routing::Contract &contract) {
    if (!contract.returns_rows)
        return nullptr;
    int count = 0;
    routing::Column column;
    for (std::string_view rest = contract.columns; routing::decode(rest, column);)
        count++;
    if (count > MaxTupleAttributeNumber)
        reject_router_message();
    TupleDesc columns = CreateTemplateTupleDesc(count);
    std::string_view rest = contract.columns;
    for (AttrNumber number = 1; routing::decode(rest, column); number++) {
        const bool type_exists = get_typisdefined(column.type);
        TupleDescInitEntry(columns, number, c_string(column.name), type_exists ? column.type : TEXTOID, column.modifier,
                           0);
        TupleDescInitEntryCollation(columns, number, column.collation);
        TupleDescAttr(columns, number - 1)->atttypid = column.type;
        // Such columns must match no result, even if the type appears later. From 17 on, PostgreSQL does not compare
        // their storage, and EXECUTE would read the values as text.
        if (!type_exists)
            columns->tdtypeid = InvalidOid;
    }
    return columns;
}

// PostgreSQL never checks these columns again, so they cannot come from the router. For SHOW, its own function would
// raise an error if the current role may not read the setting.
TupleDesc columns_of_utility(Node *statement, const routing::Contract &contract) {
    if (!IsA(statement, VariableShowStmt) ||
        pg_strcasecmp(reinterpret_cast<VariableShowStmt *>(statement)->name, "all") == 0)
        return UtilityTupleDescriptor(statement);
    TupleDesc columns = columns_of(contract);
    if (columns == nullptr || columns->natts != 1 || TupleDescAttr(columns, 0)->atttypid != TEXTOID)
        reject_router_message();
    return columns;
}

routing::Contract contract_of(std::string_view encoded) {
    routing::Contract contract;
    if (!routing::decode_fields(encoded, contract) || !PG_VALID_ENCODING(int{contract.encoding}))
        reject_router_message();
    return contract;
}

// `statement` has no query yet.
void define_statement(CachedPlanSource *statement, const StatementText &given) {
    const char *text = given.text;
    const routing::Contract contract = contract_of(given.contract);
    RawStmt *parsed = parse_again(text, given.from_sql, contract);
    auto *types = static_cast<Oid *>(palloc(contract.parameter_types.size() + sizeof(Oid)));
    int count = 0;
    for (std::string_view rest = contract.parameter_types; routing::decode(rest, types[count]);)
        count++;
    statement->is_complete = false;
    CompleteCachedPlan(statement, NIL, nullptr, types, count, nullptr, nullptr, CURSOR_OPT_PARALLEL_OK, true);
    statement->query_string = MemoryContextStrdup(statement->context, text);
    if (parsed == nullptr)
        return;
    const bool depends_on_schema = analyze_requires_snapshot(parsed);
    TupleDesc columns = nullptr;
    if (IsTransactionState())
        columns = depends_on_schema ? columns_of(contract) : columns_of_utility(parsed->stmt, contract);
    else if (contract.returns_rows)
        columns = CreateTemplateTupleDesc(0);
    const List *queries =
        depends_on_schema ? NIL : pg_analyze_and_rewrite_fixedparams(parsed, text, types, count, nullptr);
    MemoryContext caller = MemoryContextSwitchTo(statement->context);
    statement->raw_parse_tree = static_cast<RawStmt *>(copyObjectImpl(parsed));
    statement->commandTag = CreateCommandTag(parsed->stmt);
    statement->resultDesc = columns != nullptr ? CreateTupleDescCopy(columns) : nullptr;
    MemoryContextSwitchTo(statement->query_context);
    statement->query_list = static_cast<List *>(copyObjectImpl(queries));
    statement->is_valid = !depends_on_schema;
    MemoryContextSwitchTo(caller);
}

} // namespace

void describe_parsed_statement(Buffer *body) {
    const CachedPlanSource *statement = newest_saved_statement();
    routing::encode(*body, signature_of(statement));
    encode_contract(body, statement);
}

// pg_prepared_statements shows the text with its semicolon.
void report_prepared(const PlannedStmt *planned, const char *query) {
    std::string_view text = query;
    if (planned->stmt_location >= 0)
        text = text.substr(planned->stmt_location,
                           is_last_statement(planned, query) ? std::string_view::npos : planned->stmt_len);
    text = in_client_encoding(text);
    const char *name = reinterpret_cast<const PrepareStmt *>(planned->utilityStmt)->name;
    Buffer contract = new_buffer();
    encode_contract(&contract, FetchPreparedStatement(name, true)->plansource);
    const bool fits = text.size() + contract.view().size() < report_bytes_max;
    send_to_router(routing::Prepared{in_client_encoding(name), fits ? text : "", contract.view()});
}

void report_deallocated(const char *name) {
    if (name == nullptr)
        hide_stored_statements();
    send_to_router(routing::Deallocated{name != nullptr ? in_client_encoding(name) : ""});
}

CachedPlanSource *build_statement(const StatementText &given) {
    CachedPlanSource *statement = CreateCachedPlan(nullptr, "", CMDTAG_UNKNOWN);
    define_statement(statement, given);
    return statement;
}

const char *name_of_statement(const routing::AttachedStatement &given) {
    return routing::is_ascii_name(given.name) ? c_string(given.name)
                                              : in_server_encoding(given.name, contract_of(given.contract).encoding);
}

StatementText text_of_statement(const routing::AttachedStatement &given) {
    return {in_server_encoding(given.text, contract_of(given.contract).encoding), given.from_sql, given.contract};
}

bool restore_unnamed_if_announced() {
    if (debug_query_string == nullptr || debug_query_string[0] != routing::unnamed_command[0] ||
        debug_query_string != routing::unnamed_command)
        return false;
    without_errors([] {
        CachedPlanSource *statement = newest_saved_statement();
        routing::AttachedStatement given;
        // A transaction that a switchover has carried gets its unnamed statement after the router's BEGIN.
        if (IsTransactionBlock() && !holds_transaction_locks())
            reject_router_message();
        if (!routing::decode_message(receive_from_router(routing::attach_bytes_max), given))
            reject_router_message();
        define_statement(statement, text_of_statement(given));
        disable_timeout(STATEMENT_TIMEOUT, false);
    });
    return true;
}

} // namespace pg_ha
