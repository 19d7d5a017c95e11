// SPDX-License-Identifier: PostgreSQL
#include "clock_literals.hpp"

#include "shared/compat_statements.hpp"

extern "C" {
#include "catalog/pg_proc.h"
#include "executor/functions.h"
#include "nodes/nodeFuncs.h"
#include "utils/builtins.h"
#include "utils/date.h"
#include "utils/lsyscache.h"
}

#include <array>

namespace pg_ha {

namespace {

bool may_contain_time(Oid type) { // NOLINT(misc-no-recursion)
    if (!OidIsValid(type))
        return false;
    type = getBaseType(type);
    return type == DATEOID || type == TIMEOID || type == TIMETZOID || type == TIMESTAMPOID || type == TIMESTAMPTZOID ||
           type_is_rowtype(type) || may_contain_time(get_element_type(type)) ||
           may_contain_time(get_range_subtype(type)) || may_contain_time(get_multirange_range(type));
}

// The margin covers 'tomorrow 24:00' in any two time zones.
bool is_about_today(int64 day) { return std::abs(day - GetCurrentTransactionStartTimestamp() / USECS_PER_DAY) <= 4; }

bool find_clock_literal(Node *node, void *context) {
    if (node == nullptr)
        return false;
    if (IsA(node, Query))
        return has_clock_literal(reinterpret_cast<Query *>(node));
    if (!IsA(node, Const))
        return expression_tree_walker(node, as_walker(find_clock_literal), context);
    const auto *constant = reinterpret_cast<const Const *>(node);
    if (constant->constisnull)
        return false;
    if (constant->consttype == DATEOID)
        return is_about_today(DatumGetDateADT(constant->constvalue));
    if (constant->consttype == TIMESTAMPOID || constant->consttype == TIMESTAMPTZOID)
        return is_about_today(DatumGetInt64(constant->constvalue) / USECS_PER_DAY);
    if (constant->consttype == TIMEOID)
        return (DatumGetTimeADT(constant->constvalue) - GetCurrentTransactionStartTimestamp()) % USECS_PER_SEC == 0;
    return may_contain_time(constant->consttype);
}

bool has_quotes(const char *text) {
    while ((text = strpbrk(text, "'$")) != nullptr && text[0] == '$' && isdigit(static_cast<uint8>(text[1])) != 0)
        text++;
    return text != nullptr;
}

void describe_inlining(void *name) { errcontext("body of SQL function \"%s\"", static_cast<const char *>(name)); }

} // namespace

bool has_clock_literal(Query *query) {
    Node *utility = query->utilityStmt;
    if (utility != nullptr && IsA(utility, CallStmt))
        return expression_tree_walker(reinterpret_cast<Node *>(reinterpret_cast<CallStmt *>(utility)->funcexpr),
                                      as_walker(find_clock_literal), nullptr);
    query = utility != nullptr ? UtilityContainsQuery(utility) : query;
    return query != nullptr && query_tree_walker(query, as_walker(find_clock_literal), nullptr, 0);
}

// The planner analyzes each of these bodies too, so an error here is the one that it would raise.
bool inlines_clock_literal(HeapTuple function) {
    const auto *form = reinterpret_cast<Form_pg_proc>(GETSTRUCT(function));
    if (form->prokind != PROKIND_FUNCTION || form->prosecdef || form->proretset || form->prorettype == RECORDOID ||
        !heap_attisnull(function, Anum_pg_proc_proconfig, nullptr))
        return false;
    bool is_null = false;
    const Datum body = SysCacheGetAttr(PROCOID, function, Anum_pg_proc_prosrc, &is_null);
    const char *source = TextDatumGetCString(body); // NOLINT(performance-no-int-to-ptr)
    const List *statements = has_quotes(source) ? raw_parser(source, RAW_PARSE_DEFAULT) : NIL;
    auto *parsed = list_length(statements) == 1 ? static_cast<RawStmt *>(linitial(statements)) : nullptr;
    if (parsed == nullptr || !IsA(parsed->stmt, SelectStmt) ||
        reinterpret_cast<SelectStmt *>(parsed->stmt)->fromClause != NIL)
        return false;
    // Only the call has the types of such arguments, so the body cannot be analyzed here.
    const Oid *types = form->proargtypes.values;
    if (std::any_of(types, types + form->pronargs, [](Oid type) { return IsPolymorphicType(type); }))
        return std::ranges::any_of(std::array{"now", "day", "morrow", "\\"},
                                   [source](auto word) { return strcasestr(source, word); });
    ErrorContextCallback context = {error_context_stack, describe_inlining, const_cast<char *>(NameStr(form->proname))};
    error_context_stack = &context;
    ParseState *state = make_parsestate(nullptr);
    sql_fn_parser_setup(state, prepare_sql_fn_parse_info(function, nullptr, InvalidOid));
    Query *query = transformTopLevelStmt(state, parsed);
    error_context_stack = context.previous;
    return has_clock_literal(query);
}

} // namespace pg_ha
