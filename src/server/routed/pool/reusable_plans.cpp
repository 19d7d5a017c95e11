// SPDX-License-Identifier: PostgreSQL
#include "reusable_plans.hpp"

#include "core/planted.hpp"
#include "shared/compat_statements.hpp"

extern "C" {
#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_am.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "nodes/plannodes.h"
#include "utils/rel.h"
#include "utils/syscache.h"
}

namespace pg_ha {

namespace {

template <class Type> const Type *node_as(const void *node) { return static_cast<const Type *>(node); }

// ---- expressions ----

// With the values of the parameters, the planner evaluates what has become constant, and drops what has become
// needless. So an error could come at Bind instead of Execute, come although no row matches, or not come at all.
struct Traits {
    bool is_reusable = true;
    bool has_parameter = false;
    bool needs_row = false; // no values make it a constant other than null
    bool can_fail = false;
};

constexpr Traits unknown_expression = {.is_reusable = false};

Traits traits_of(const void *expression);

// One argument's value can make the planner drop the others.
Traits traits_of_arguments(const List *arguments) { // NOLINT(misc-no-recursion)
    Traits all;
    for (const Node *argument : items_of<Node>(arguments)) {
        const Traits one = traits_of(argument);
        const bool may_drop_error = (one.has_parameter && all.can_fail) || (all.has_parameter && one.can_fail);
        all = {all.is_reusable && one.is_reusable && !may_drop_error, all.has_parameter || one.has_parameter,
               all.needs_row || one.needs_row, all.can_fail || one.can_fail};
    }
    return all;
}

Traits traits_of_condition(const List *arguments) { // NOLINT(misc-no-recursion)
    Traits traits = traits_of_arguments(arguments);
    traits.needs_row = false;
    return traits;
}

// The planner inlines an SQL function and runs an immutable one, whose result may depend on anything.
Traits traits_of_call(Oid function, const List *arguments, bool is_equality) { // NOLINT(misc-no-recursion)
    HeapTuple row = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
    if (!HeapTupleIsValid(row))
        return unknown_expression;
    const FormData_pg_proc definition = *reinterpret_cast<Form_pg_proc>(GETSTRUCT(row));
    ReleaseSysCache(row);
    const bool is_built_in = function < FirstUnpinnedObjectId && definition.prolang == INTERNALlanguageId;
    if (!is_built_in && (definition.prolang == SQLlanguageId || definition.provolatile == PROVOLATILE_IMMUTABLE))
        return unknown_expression;
    Traits traits = traits_of_arguments(arguments);
    traits.needs_row = traits.needs_row && definition.proisstrict;
    if (is_built_in && (definition.proleakproof || is_equality))
        return traits;
    if (traits.has_parameter && !traits.needs_row && !planted(Bug::reuse_ignores_folding))
        return unknown_expression;
    traits.can_fail = true;
    return traits;
}

// The input function of any other type may read the clock or a catalog. A constant without a location is not a literal.
bool is_reusable_constant(const Const *constant) {
    const std::initializer_list<Oid> plain_types = {BOOLOID, INT2OID,    INT4OID,   INT8OID, FLOAT4OID,
                                                    TEXTOID, NUMERICOID, FLOAT8OID, UUIDOID, VARCHAROID,
                                                    JSONOID, BPCHAROID,  JSONBOID};
    return constant->constisnull || constant->location < 0 ||
           std::ranges::count(plain_types, constant->consttype) > 0 || type_is_enum(constant->consttype);
}

Traits traits_of(const void *expression) { // NOLINT(misc-no-recursion)
    if (expression == nullptr)
        return {};
    check_stack_depth();
    switch (nodeTag(expression)) {
    case T_Var:
        return {.needs_row = true};
    case T_Param:
        return {.is_reusable = node_as<Param>(expression)->paramkind == PARAM_EXTERN, .has_parameter = true};
    case T_Const:
        return {.is_reusable = is_reusable_constant(node_as<Const>(expression))};
    case T_NextValueExpr:
    case T_SQLValueFunction:
        return {.can_fail = true};
    case T_RelabelType:
        return traits_of(node_as<RelabelType>(expression)->arg);
    case T_BoolExpr:
        return traits_of_condition(node_as<BoolExpr>(expression)->args);
    case T_CoalesceExpr:
        return traits_of_condition(node_as<CoalesceExpr>(expression)->args);
    case T_NullTest:
        return traits_of_condition(lappend(NIL, node_as<NullTest>(expression)->arg));
    case T_FuncExpr:
        return traits_of_call(node_as<FuncExpr>(expression)->funcid, node_as<FuncExpr>(expression)->args, false);
    case T_OpExpr: {
        const auto *call = node_as<OpExpr>(expression);
        const bool is_equality = op_mergejoinable(call->opno, exprType(static_cast<Node *>(linitial(call->args))));
        return traits_of_call(get_opcode(call->opno), call->args, is_equality);
    }
    default:
        return unknown_expression;
    }
}

bool are_reusable_targets(const List *targets) {
    for (const TargetEntry *target : items_of<TargetEntry>(targets))
        if (!traits_of(target->expr).is_reusable)
            return false;
    return true;
}

// A null parameter drops out of COALESCE, whose column then has the type modifier of the other arguments.
bool have_fixed_types(const List *columns) {
    return std::ranges::none_of(items_of<TargetEntry>(columns), [](const TargetEntry *column) {
        return IsA(column->expr, CoalesceExpr) && traits_of(column->expr).has_parameter;
    });
}

// The planner evaluates more of these for its estimates, and its plan decides which rows they see.
bool is_reusable_filter(const Node *filter) {
    const Traits traits = traits_of(filter);
    return traits.is_reusable && !traits.can_fail;
}

// ---- the table ----

const Query *query_of(const CachedPlanSource *statement) { return node_as<Query>(linitial(statement->query_list)); }

// A virtual column stands for an expression that the statement does not have yet.
bool is_reusable_table(const RangeTblEntry *entry) {
    if (entry->rtekind != RTE_RELATION || entry->relkind != RELKIND_RELATION || entry->tablesample != nullptr)
        return false;
    Relation table = table_open(entry->relid, NoLock);
    const FormData_pg_class *row = table->rd_rel;
    const bool is_reusable = (!row->relrowsecurity || planted(Bug::reuse_ignores_row_security)) &&
                             !row->relhassubclass && !row->relispartition &&
                             row->relpersistence != RELPERSISTENCE_TEMP && !has_virtual_columns(table->rd_att);
    table_close(table, NoLock);
    return is_reusable;
}

// ---- the plan ----

bool has_equality(const List *conditions, int column, Oid family) {
    for (const OpExpr *condition : items_of<OpExpr>(conditions)) {
        if (!IsA(condition, OpExpr))
            continue;
        const void *key = linitial(condition->args);
        if (IsA(key, Var) && node_as<Var>(key)->varattno == column &&
            get_op_opfamily_strategy(condition->opno, family) == BTEqualStrategyNumber)
            return true;
    }
    return false;
}

// With indcheckxmin, the planner decides by the transaction's snapshot whether it may use the index.
bool finds_one_row(Oid index_id, const List *conditions) {
    Relation index = index_open(index_id, NoLock);
    bool finds_one = index->rd_rel->relam == BTREE_AM_OID && index->rd_index->indisunique &&
                     index->rd_index->indimmediate && !index->rd_index->indcheckxmin &&
                     RelationGetIndexPredicate(index) == NIL;
    for (int i = 0; finds_one && i < index->rd_index->indnkeyatts; i++)
        finds_one = has_equality(conditions, i + 1, index->rd_opfamily[i]);
    index_close(index, NoLock);
    return finds_one;
}

} // namespace

const RangeTblEntry *table_of_statement(const CachedPlanSource *statement) {
    return node_as<RangeTblEntry>(linitial(query_of(statement)->rtable));
}

// A view, a rule, a join and a list of rows each add a query or an entry of the range table.
bool is_reusable_statement(const CachedPlanSource *statement) {
    if (list_length(statement->query_list) != 1 || statement->num_params == 0)
        return false;
    const Query *query = query_of(statement);
    if (query->commandType == CMD_UTILITY || query->commandType == CMD_MERGE || list_length(query->rtable) != 1 ||
        query->cteList != NIL || query->onConflict != nullptr || query->havingQual != nullptr || query->hasTargetSRFs ||
        (query->commandType != CMD_INSERT && query->jointree->quals == nullptr))
        return false;
    return is_reusable_table(table_of_statement(statement)) && is_reusable_filter(query->jointree->quals) &&
           is_reusable_filter(query->limitCount) && is_reusable_filter(query->limitOffset) &&
           are_reusable_targets(query->targetList) && are_reusable_targets(query->returningList) &&
           have_fixed_types(query->commandType == CMD_SELECT ? query->targetList : query->returningList);
}

// A sequential scan is refused, because it is right only while the table is small.
bool is_reusable_plan(const CachedPlan *plan) {
    const auto *planned = node_as<PlannedStmt>(linitial(plan->stmt_list));
    const Plan *node = planned->planTree;
    while (IsA(node, Limit) || IsA(node, LockRows) || IsA(node, ModifyTable) ||
           (IsA(node, Result) && node->lefttree != nullptr))
        node = node->lefttree;
    if (planned->transientPlan)
        return false;
    if (IsA(node, IndexScan))
        return finds_one_row(node_as<IndexScan>(node)->indexid, node_as<IndexScan>(node)->indexqual);
    if (IsA(node, IndexOnlyScan))
        return finds_one_row(node_as<IndexOnlyScan>(node)->indexid, node_as<IndexOnlyScan>(node)->indexqual);
    return IsA(node, Result) && planned->commandType == CMD_INSERT;
}

} // namespace pg_ha
