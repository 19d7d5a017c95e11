// SPDX-License-Identifier: PostgreSQL
//
// Blocks all signals of this thread during its lifetime. A thread that starts meanwhile never runs a signal handler.
#pragma once

#include <csignal>

namespace pg_ha::os {

class SignalsBlocked {
public:
    SignalsBlocked() {
        sigset_t all;
        sigfillset(&all);
        pthread_sigmask(SIG_SETMASK, &all, &before_);
    }
    ~SignalsBlocked() { pthread_sigmask(SIG_SETMASK, &before_, nullptr); }
    SignalsBlocked(const SignalsBlocked &) = delete;
    SignalsBlocked &operator=(const SignalsBlocked &) = delete;

private:
    sigset_t before_{};
};

} // namespace pg_ha::os
