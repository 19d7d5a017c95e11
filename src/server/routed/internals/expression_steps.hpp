// SPDX-License-Identifier: PostgreSQL
//
// No hook sees the arguments or the result of a built-in function. So its address is replaced in the expressions of a
// started query. That changes no plan and needs no catalog entry, but callers must tolerate a call that it misses.
#pragma once

extern "C" {
#include "postgres.h"
#include "executor/execExpr.h"
#include "executor/execdesc.h"
}

namespace pg_ha {

using StepVisitor = void (*)(ExprState *expression, ExprEvalStep *step, void *context);

// Visits the target lists, filters and VALUES lists that are not compiled by JIT, in the query's memory context.
void visit_expression_steps(QueryDesc *query, StepVisitor visit, void *context);

// True if step->d.func is valid.
bool is_function_call(ExprState *expression, ExprEvalStep *step);

// The step then returns function(first, second).
void replace_by_call(ExprEvalStep *step, PGFunction function, Datum first, Datum second);

// The executor then gets each row of the node from `wrapper`, which calls run_node().
void wrap_node(PlanState *node, ExecProcNodeMtd wrapper);
TupleTableSlot *run_node(PlanState *node);

} // namespace pg_ha
