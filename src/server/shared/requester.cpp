// SPDX-License-Identifier: PostgreSQL
#include "requester.hpp"

extern "C" {
#include "postgres.h"
#include "miscadmin.h"
}

namespace pg_ha {

namespace {

const char *remote_requester = nullptr;

} // namespace

const char *requesting_user() {
    return remote_requester != nullptr ? remote_requester : GetUserNameFromId(GetSessionUserId(), false);
}

void set_requesting_user(const char *description) { remote_requester = description; }

} // namespace pg_ha
