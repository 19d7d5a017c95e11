// SPDX-License-Identifier: PostgreSQL
//
// An OAuth validator for t/pool/oauth.pl, never installed. It accepts every token, and takes it for the name of a
// person. Before PostgreSQL 18, the library is empty.
extern "C" {
#include "postgres.h"

#include "fmgr.h"

PG_MODULE_MAGIC;
}

#if PG_VERSION_NUM >= 180000

extern "C" {
#undef ENABLE_GSS // libpq-be.h would need the Kerberos headers
#include "libpq/oauth.h"
}

namespace {

bool validate(const ValidatorModuleState * /*state*/, const char *token, const char * /*role*/,
              ValidatorModuleResult *result) {
    result->authorized = true;
    result->authn_id = pstrdup(token);
    return true;
}

} // namespace

const OAuthValidatorCallbacks *_PG_oauth_validator_module_init() {
    static const OAuthValidatorCallbacks callbacks = {PG_OAUTH_VALIDATOR_MAGIC, nullptr, nullptr, validate};
    return &callbacks;
}

#endif
