// SPDX-License-Identifier: PostgreSQL
#include "restart_notice.hpp"

#include "shared/shmem.hpp"

extern "C" {
#undef ENABLE_GSS // libpq/auth.h would need the Kerberos headers for one pointer that is not used here
#include "libpq/auth.h"
#include "libpq/pqsignal.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "tcop/tcopprot.h"
}

#include <unistd.h>

namespace pg_ha {

namespace {

// It replaces quickdie(), because no log hook sees a message that is only for the client. If the message blocks, the
// postmaster kills this process, as it does with quickdie().
template <class... Arguments> void quit_with_reason(Arguments... arguments) {
    if (pg_atomic_read_u32(&shared->planned_restart) == 0 || ClientAuthInProgress)
        quickdie(arguments...);
    sigprocmask(SIG_BLOCK, &BlockSig, nullptr);
    InterruptHoldoffCount = InterruptHoldoffCount + 1;
    error_context_stack = nullptr;
    ereport(WARNING_CLIENT_ONLY,
            (errcode(ERRCODE_CRASH_SHUTDOWN),
             errmsg("terminating connection because pg_ha restarts this server as a standby"),
             errhint("Connect again. If a commit was in progress, check its outcome on the primary.")));
    _exit(2);
}

} // namespace

void replace_quit_handler() {
    if (MyBackendType == B_BACKEND)
        pqsignal(SIGQUIT, quit_with_reason);
}

} // namespace pg_ha
