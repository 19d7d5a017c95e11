// SPDX-License-Identifier: PostgreSQL
#include "lost_transaction.hpp"

#include "link.hpp"
#include "shared/guc.hpp"

namespace pg_ha {

namespace {

enum class LostTransaction { none, expected, open };
LostTransaction lost_transaction = LostTransaction::none;
routing::LossText loss_text;
const char *loss_detail = "";

} // namespace

void expect_lost_transaction(bool has_left_standby, routing::ReplayObstacle obstacle) {
    lost_transaction = LostTransaction::expected;
    loss_text = routing::text_of_loss(has_left_standby);
    loss_detail = routing::text_of(obstacle).detail;
}

void lost_transaction_at_ready(bool idle) {
    if (lost_transaction == LostTransaction::expected && !idle)
        lost_transaction = LostTransaction::open;
    else if (transaction_is_lost() && idle)
        lost_transaction = LostTransaction::none;
}

bool transaction_is_lost() { return lost_transaction == LostTransaction::open; }

[[gnu::hot]] void fail_if_transaction_is_lost() {
    if (!transaction_is_lost())
        return;
    // A router of release 1.6 leaves this to the backend. A later one has ended the session itself.
    if (guc_on_lost_transaction == lost_transaction_disconnect && !routed.has(routing::finishes_transactions))
        ereport(FATAL, (errcode(ERRCODE_ADMIN_SHUTDOWN), errmsg("terminating connection: %s", loss_text.message)));
    ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE), errmsg("%s", loss_text.message)));
}

void mark_open_transaction_lost(routing::ReplayObstacle obstacle) {
    expect_lost_transaction(false, obstacle);
    lost_transaction = LostTransaction::open;
}

std::string_view lost_transaction_error() {
    Buffer body = new_buffer();
    appendStringInfo(&body.bytes, "SERROR%cVERROR%cC40001%cM%s%c", 0, 0, 0, loss_text.message, 0);
    if (loss_detail[0] != '\0')
        appendStringInfo(&body.bytes, "D%s%c", loss_detail, 0);
    appendStringInfo(&body.bytes, "H%s%c%c", loss_text.hint, 0, 0);
    return body.view();
}

} // namespace pg_ha
