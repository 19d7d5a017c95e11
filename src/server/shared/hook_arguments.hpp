// SPDX-License-Identifier: PostgreSQL
//
// The types that the callees of hooks.cpp take.
#pragma once

extern "C" {
#include "postgres.h"
#include "access/xact.h"
#include "access/xlogreader.h"
#include "catalog/objectaccess.h"
#include "fmgr.h"
#include "tcop/utility.h"
}

struct Port;
struct QueryDesc;

namespace pg_ha {

struct UtilityCall;

// It calls proceed() at most once. Without that call, the statement does not run.
using UtilityWrapper = void (*)(UtilityCall &call);

// The arguments of ProcessUtility(), on their way through a list of wrappers.
struct UtilityCall {
    PlannedStmt *planned;
    const char *text;
    bool read_only_tree;
    ProcessUtilityContext context;
    ParamListInfo parameters;
    QueryEnvironment *environment;
    DestReceiver *destination;
    QueryCompletion *completion;
    const UtilityWrapper *next;

    void proceed() { (*next++)(*this); }
};

} // namespace pg_ha
