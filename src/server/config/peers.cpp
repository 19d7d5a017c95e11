// SPDX-License-Identifier: PostgreSQL
#include "peers.hpp"

#include "driver/conninfo_value.hpp"
#include "driver/password_file.hpp"
#include "driver/session_settings.hpp"
#include "shared/guc.hpp"
#include "shared/member_conninfo.hpp"
#include "store.hpp"

extern "C" {
#include "mb/pg_wchar.h"
}

#include <libpq-fe.h>
#include <poll.h>

namespace pg_ha::config {

namespace {

class Call {
public:
    Call(const MemberRow &member, const std::string &sql, const char *request, const std::string &payload)
        : answer{member}, sql_(sql), parameters_{request, payload.c_str()}, connection_(nullptr, PQfinish) {
        conninfo_ = std::string(guc_replication_conninfo) + host_keywords(member.postgres_host) +
                    " port=" + std::to_string(member.postgres_port) + " dbname=" + home_database +
                    " application_name=" + peer_application_name +
                    " target_session_attrs=any client_encoding=" + GetDatabaseEncodingName() +
                    " options=" + quote_conninfo(startup_options(SessionUse::peer, PG_VERSION_NUM));
        start(conninfo_);
    }

    bool is_done() const { return !connection_; }
    pollfd awaited() const { return {is_done() ? -1 : PQsocket(connection_.get()), events_, 0}; }

    // The socket is ready.
    void proceed() {
        PGconn *connection = connection_.get();
        if (!sent_) {
            const PostgresPollingStatusType status = PQconnectPoll(connection);
            events_ = status == PGRES_POLLING_READING ? POLLIN : POLLOUT;
            if (status == PGRES_POLLING_READING || status == PGRES_POLLING_WRITING)
                return;
            if (status == PGRES_POLLING_FAILED && PQconnectionUsedPassword(connection) == 1 && try_next_password())
                return;
            sent_ = status == PGRES_POLLING_OK && PQsetnonblocking(connection, 1) == 0 &&
                    PQsendQueryParams(connection, sql_.c_str(), 2, nullptr, parameters_, nullptr, nullptr, 0) == 1;
        }
        const int unsent = sent_ && PQconsumeInput(connection) == 1 ? PQflush(connection) : -1;
        events_ = unsent == 1 ? POLLIN | POLLOUT : POLLIN;
        if (unsent < 0)
            give_up(PQerrorMessage(connection));
        else if (PQisBusy(connection) == 0)
            take_result();
    }

    void give_up(const std::string &reason) {
        answer.error = Refusal(reason.substr(0, reason.find('\n')), "", "");
        connection_.reset();
    }

    Answer answer;

private:
    void start(const std::string &conninfo) {
        connection_.reset(PQconnectStart(conninfo.c_str()));
        events_ = POLLOUT;
        if (PQstatus(connection_.get()) == CONNECTION_BAD)
            give_up(PQerrorMessage(connection_.get()));
    }

    // The file keeps its order, because this member may have another password than the primary.
    bool try_next_password() {
        const std::vector<std::string> passwords = other_passwords(state_directory());
        if (passwords_tried_ >= passwords.size())
            return false;
        start(conninfo_ + " password=" + quote_conninfo(passwords[passwords_tried_++]));
        return true;
    }

    void take_result() {
        const std::unique_ptr<PGresult, void (*)(PGresult *)> result(PQgetResult(connection_.get()), PQclear);
        const auto field = [&result](int code) -> std::string {
            const char *text = PQresultErrorField(result.get(), code);
            return text != nullptr ? text : "";
        };
        const std::string state = field(PG_DIAG_SQLSTATE);
        if (PQresultStatus(result.get()) == PGRES_TUPLES_OK && PQntuples(result.get()) == 1)
            answer.text = PQgetvalue(result.get(), 0, 0);
        else if (state.size() != 5 || field(PG_DIAG_SEVERITY_NONLOCALIZED) != "ERROR")
            return give_up(PQerrorMessage(connection_.get()));
        else if (state == "42883") // the function is not in its catalog
            answer.error =
                Refusal("it has not replayed the creation or the update of the extension", "",
                        "Try again when that member has caught up.", ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE);
        else
            answer.error =
                Refusal(field(PG_DIAG_MESSAGE_PRIMARY), field(PG_DIAG_MESSAGE_DETAIL), field(PG_DIAG_MESSAGE_HINT),
                        MAKE_SQLSTATE(state[0], state[1], state[2], state[3], state[4]));
        // The member logs an error if the connection ends before it has finished the statement.
        for (pollfd socket = awaited(); PQconsumeInput(connection_.get()) == 1 && PQisBusy(connection_.get()) == 1;)
            if (poll(&socket, 1, 100) != 1)
                break;
        connection_.reset();
    }

    const std::string &sql_;
    const char *parameters_[2];
    std::unique_ptr<PGconn, void (*)(PGconn *)> connection_;
    std::string conninfo_;
    std::size_t passwords_tried_ = 0;
    short events_ = POLLOUT;
    bool sent_ = false;
};

void give_up_on_lost_members(std::vector<Call> &calls) {
    for (const MemberRow &member : data_members())
        for (Call &call : calls)
            if (!call.is_done() && call.answer.member.id == member.id && !is_alive(member))
                call.give_up("it sends no heartbeats");
}

} // namespace

std::vector<Answer> ask_members(const std::vector<MemberRow> &members, const char *request, const std::string &payload,
                                int timeout_s) {
    const std::string sql = "SELECT " + extension_schema() + ".ha_config_peer($1::text, $2::text)";
    std::vector<Call> calls;
    calls.reserve(members.size());
    for (const MemberRow &member : members)
        calls.emplace_back(member, sql, request, payload);
    const uint64 end = boot_now_ns() + timeout_s * second_ns;
    while (!std::ranges::all_of(calls, &Call::is_done)) {
        std::vector<pollfd> sockets(calls.size());
        std::ranges::transform(calls, sockets.begin(), &Call::awaited);
        if (poll(sockets.data(), sockets.size(), 50) == 0)
            give_up_on_lost_members(calls);
        pause_ms(0);
        for (std::size_t i = 0; i < calls.size(); i++) {
            if (sockets[i].revents != 0 && !calls[i].is_done())
                calls[i].proceed();
            if (!calls[i].is_done() && boot_now_ns() > end)
                calls[i].give_up("it did not answer within " + std::to_string(timeout_s) + " s");
        }
    }
    std::vector<Answer> answers(calls.size());
    std::ranges::transform(calls, answers.begin(), &Call::answer);
    return answers;
}

std::string replication_option(const std::string &keyword) {
    for (const bool defaults : {false, true}) {
        const std::unique_ptr<PQconninfoOption, void (*)(PQconninfoOption *)> options(
            defaults ? PQconndefaults() : PQconninfoParse(guc_replication_conninfo, nullptr), PQconninfoFree);
        for (const PQconninfoOption *option = options.get(); option != nullptr && option->keyword != nullptr; option++)
            if (keyword == option->keyword && option->val != nullptr)
                return option->val;
    }
    return "";
}

} // namespace pg_ha::config
