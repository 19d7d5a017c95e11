// SPDX-License-Identifier: PostgreSQL
//
// A backend recognizes the probe by its source address and port. The probe has bound them on this host, so no client
// can have the same ones.
#include "probe_log.hpp"

#include "shared/shmem.hpp"

extern "C" {
#undef ENABLE_GSS // libpq-be.h would need the Kerberos headers for a field that comes after those used here
#include "libpq/libpq-be.h"
#include "miscadmin.h"
#include "storage/proc.h"
}

namespace pg_ha {

namespace {

// The probe's backend exits before it gets a PGPROC.
bool serves_probe() {
    if (MyProcPort == nullptr || MyProc != nullptr || shared == nullptr)
        return false;
    ProbeSource source;
    return shared->probe_source.read(&source) != 0 && source.length == MyProcPort->raddr.salen &&
           memcmp(source.address, &MyProcPort->raddr.addr, source.length) == 0;
}

} // namespace

bool is_message_of_probe(const ErrorData *message) { return message->elevel == LOG && serves_probe(); }

void announce_probe_source(const SocketAddress &source) {
    ProbeSource announced = {};
    announced.length = Min(source.length, sizeof(announced.address));
    memcpy(announced.address, &source.bytes, announced.length);
    shared->probe_source.write(announced);
}

} // namespace pg_ha
