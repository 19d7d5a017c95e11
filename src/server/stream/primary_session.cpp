// SPDX-License-Identifier: PostgreSQL
#include "primary_session.hpp"

#include "driver/conninfo_value.hpp"
#include "driver/session_settings.hpp"
#include "gate.hpp"
#include "shared/backend.hpp"

extern "C" {
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "utils/wait_event.h"
}

namespace pg_ha {

namespace {

constexpr uint64 session_timeout_ns = UINT64CONST(15000000000);
constexpr long session_wait_ms = 10;

} // namespace

PrimarySession::PrimarySession(const char *application_name) {
    Conninfo primary = "";
    upstream_ = current_upstream(&primary);
    if (upstream_ == 0)
        throw std::runtime_error("this server follows no primary");
    const std::string conninfo = std::string(primary) + " dbname=postgres application_name=" + application_name +
                                 " options=" + quote_conninfo(startup_options(SessionUse::peer, PG_VERSION_NUM));
    connection_.reset(PQconnectStart(conninfo.c_str()));
    const uint64 since = boot_now_ns();
    for (auto step = PGRES_POLLING_WRITING; step != PGRES_POLLING_OK; step = PQconnectPoll(connection_.get())) {
        if (PQstatus(connection_.get()) == CONNECTION_BAD)
            fail();
        wait(since, step == PGRES_POLLING_READING ? WL_SOCKET_READABLE : WL_SOCKET_WRITEABLE);
    }
}

QueryResult PrimarySession::ask(const char *query, const std::string &parameter, bool is_binary) {
    PGconn *connection = connection_.get();
    const char *value = parameter.c_str();
    if (PQsendQueryParams(connection, query, 1, nullptr, &value, nullptr, nullptr, is_binary ? 1 : 0) != 1)
        fail();
    QueryResult result(nullptr, PQclear);
    for (const uint64 since = boot_now_ns();;) {
        while (PQisBusy(connection) == 1) {
            wait(since, WL_SOCKET_READABLE);
            if (PQconsumeInput(connection) != 1)
                fail();
        }
        PGresult *next = PQgetResult(connection);
        if (next == nullptr)
            return result;
        result.reset(next);
        if (PQresultStatus(next) != PGRES_TUPLES_OK)
            fail();
    }
}

void PrimarySession::wait(uint64 since_ns, int socket_events) {
    int events = 0;
    do {
        guarded([&] {
            events = WaitLatchOrSocket(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH | socket_events,
                                       PQsocket(connection_.get()), session_wait_ms, PG_WAIT_EXTENSION);
            ResetLatch(MyLatch);
            CHECK_FOR_INTERRUPTS();
        });
        if (ShutdownRequestPending || !shared->gate.is_open() || shared->gate.upstream_version() != upstream_)
            throw std::runtime_error("this server no longer follows that primary");
        if (boot_now_ns() - since_ns > session_timeout_ns)
            throw std::runtime_error("the primary's answer or its WAL does not arrive");
    } while (socket_events != 0 && (events & socket_events) == 0);
}

void PrimarySession::fail() const {
    const std::string message = PQerrorMessage(connection_.get());
    throw std::runtime_error(message.substr(0, message.find('\n')));
}

} // namespace pg_ha
