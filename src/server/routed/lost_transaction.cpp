// SPDX-License-Identifier: PostgreSQL
#include "lost_transaction.hpp"

extern "C" {
#include "postgres.h"
}

namespace pg_ha {

namespace {

enum class LostTransaction { none, expected, open };
LostTransaction lost_transaction = LostTransaction::none;

} // namespace

void expect_lost_transaction() { lost_transaction = LostTransaction::expected; }

void lost_transaction_at_ready(bool idle) {
    if (lost_transaction == LostTransaction::expected && !idle)
        lost_transaction = LostTransaction::open;
    else if (transaction_is_lost() && idle)
        lost_transaction = LostTransaction::none;
}

bool transaction_is_lost() { return lost_transaction == LostTransaction::open; }

void fail_if_transaction_is_lost() {
    if (transaction_is_lost())
        ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
                        errmsg("the transaction was rolled back because its server failed or was replaced")));
}

std::string_view lost_transaction_error() {
    static constexpr char body[] = "SERROR\0VERROR\0C40001\0"
                                   "Mthe transaction was rolled back because its server failed or was replaced\0"
                                   "HThe session continues on another backend. Retry the transaction.\0";
    return {body, sizeof(body)};
}

} // namespace pg_ha
