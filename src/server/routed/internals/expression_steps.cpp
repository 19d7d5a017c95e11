// SPDX-License-Identifier: PostgreSQL
#include "expression_steps.hpp"

#include "shared/compat_statements.hpp"

extern "C" {
#include "executor/instrument.h"
#include "executor/executor.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
}

#include <algorithm>

namespace pg_ha {

namespace {

// Each of these rows takes memory until the end of the query.
constexpr int visited_rows_max = 1000;

struct StepVisit {
    StepVisitor visit;
    void *context;
};

void visit_expression(ExprState *expression, const StepVisit *visit) {
    if (expression == nullptr || (expression->flags & EEO_FLAG_INTERPRETER_INITIALIZED) == 0)
        return;
    for (int i = 0; i < expression->steps_len; i++)
        visit->visit(expression, &expression->steps[i], visit->context);
}

// PostgreSQL prepares a row when it reads it, unless the row is prepared already.
void visit_values(ValuesScanState *scan, const StepVisit *visit) {
    for (int row = 0; row < std::min(scan->array_len, visited_rows_max); row++) {
        List *&prepared = scan->exprstatelists[row];
        if (prepared == NIL && contain_volatile_functions(reinterpret_cast<Node *>(scan->exprlists[row])))
            prepared = ExecInitExprList(scan->exprlists[row], nullptr);
        for (ExprState *value : items_of<ExprState>(prepared))
            visit_expression(value, visit);
    }
}

bool visit_plan(PlanState *node, void *context) {
    const auto *visit = static_cast<const StepVisit *>(context);
    visit_expression(node->qual, visit);
    if (node->ps_ProjInfo != nullptr)
        visit_expression(&node->ps_ProjInfo->pi_state, visit);
    if (IsA(node, ValuesScanState))
        visit_values(reinterpret_cast<ValuesScanState *>(node), visit);
    return planstate_tree_walker(node, as_walker(visit_plan), context);
}

// The interpreter may replace each opcode by the address of its code. Opcode 0 ends an expression.
intptr_t opcode_of_call() {
    ExprEvalStep steps[2] = {};
    steps[0].opcode = EEOP_FUNCEXPR;
    ExprState sample = {};
    sample.steps = steps;
    sample.steps_len = 2;
    ExecReadyInterpretedExpr(&sample);
    return steps[0].opcode;
}

} // namespace

void visit_expression_steps(QueryDesc *query, StepVisitor visit, void *context) {
    if (query->planstate == nullptr)
        return;
    StepVisit arguments = {visit, context};
    MemoryContext caller = MemoryContextSwitchTo(query->estate->es_query_cxt);
    (void)visit_plan(query->planstate, &arguments);
    MemoryContextSwitchTo(caller);
}

bool is_function_call(ExprState *expression, ExprEvalStep *step) {
    const ExprEvalOp operation = ExecEvalStepOp(expression, step);
    return operation >= EEOP_FUNCEXPR && operation <= EEOP_FUNCEXPR_STRICT_FUSAGE;
}

void replace_by_call(ExprEvalStep *step, PGFunction function, Datum first, Datum second) {
    auto *call = static_cast<FunctionCallInfo>(palloc0(SizeForFunctionCallInfo(2)));
    call->flinfo = static_cast<FmgrInfo *>(palloc0(sizeof(FmgrInfo)));
    call->nargs = 2;
    call->args[0].value = first;
    call->args[1].value = second;
    step->opcode = opcode_of_call();
    step->d.func.finfo = call->flinfo;
    step->d.func.fcinfo_data = call;
    step->d.func.fn_addr = function;
    step->d.func.nargs = 2;
}

// Does the work of ExecProcNodeFirst() and ExecProcNodeInstr(), whose place the caller has taken.
TupleTableSlot *run_node(PlanState *node) {
    check_stack_depth();
    if (node->instrument != nullptr)
        InstrStartNode(node->instrument);
    TupleTableSlot *result = node->ExecProcNodeReal(node);
    if (node->instrument != nullptr)
        InstrStopNode(node->instrument, TupIsNull(result) ? 0.0 : 1.0);
    return result;
}

void wrap_node(PlanState *node, ExecProcNodeMtd wrapper) { node->ExecProcNode = wrapper; }

} // namespace pg_ha
