// SPDX-License-Identifier: PostgreSQL
#include "repeated_login.hpp"

#include "router/protocol/invariant.hpp"

namespace pg_ha::router {

void RepeatedLogin::take_confirmation(const routing::Admitted &now, std::string &to_client) {
    if (!now.is_repeatable || now.fingerprint != admission_->fingerprint)
        return withdraw();
    is_confirmed_ = true;
    if (has_begun_)
        return;
    has_begun_ = true;
    Output output;
    authentication_.begin_check(admission_->verifier, client_channel_, output);
    to_client += output.to_client;
}

void RepeatedLogin::withdraw() { is_withdrawn_ = admission_->is_withdrawn = true; }

RepeatedLogin::Progress RepeatedLogin::progress() const {
    if (is_withdrawn_)
        return Progress::needs_server;
    if (authentication_.awaits_client())
        return Progress::needs_proof;
    if (has_begun_ && !authentication_.succeeded() && !is_injected(InjectedBug::password_not_checked))
        return Progress::needs_server;
    return is_confirmed_ ? Progress::accepted : Progress::needs_confirmation;
}

} // namespace pg_ha::router
