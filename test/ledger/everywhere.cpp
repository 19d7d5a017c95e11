// SPDX-License-Identifier: PostgreSQL
//
// `ledger run`: several sessions open to every server at once, each by the server's own address and none asking
// who is primary, insert unique ids through all of them.  So a server that acknowledges when it must not is
// noticed, wherever clients would be sent.
//
// `ledger application`: the sessions of an application instead, each by a connection string that names all servers and
// asks for the one that can write.  A session that hears nothing for a second gets a stand-in, as in a pool that grows;
// it stays itself, and goes on if its server answers after all.
//
// In a pipeline only ReadyForQuery is an acknowledgement, because CommandComplete comes before the commit there.
#include "ledger.hpp"

#include <libpq-fe.h>
#include <poll.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <random>
#include <string_view>
#include <utility>

namespace ledger {

namespace {

constexpr Nanoseconds retry_after_soonest = 10 * millisecond; // a refusal or a lost connection
constexpr int pipeline_depth = 4;
constexpr int acknowledged_per_look = 10;
constexpr Nanoseconds silent_after = second; // an application opens another session
// It tries again at once where it has worked, as drivers do.  From then on its sessions are in no step with each other, so that
// together they notice a new primary within some 10 ms, without keeping the servers busy.
constexpr Nanoseconds retry_after_least = 50 * millisecond, retry_after_most = 150 * millisecond;

// While a test does other work, the machine is left to that work.
std::int64_t slowdown(const Options &options) { return now() - last_attention > second ? options.rest_factor : 1; }
Nanoseconds pause(const Options &options) { return 1000 * options.pause_us * slowdown(options); }
// Standbys refuse all the time.  That costs them more than a primary's writes, unless it is rarer.
Nanoseconds retry_after(const Options &options) { return std::max(retry_after_soonest, 5 * pause(options)); }

// How long a server may take to let a session in.  Who gives up costs it a process all the same, and stands at the end of its
// queue then; so each try waits twice as long as the one before, or a busy server would never get through.
class Patience {
public:
    explicit Patience(Nanoseconds first) : first_(first) {}
    bool over(Nanoseconds waited) const { return waited >= limit_; }
    void gave_up() { limit_ = std::min(2 * limit_, 16 * second); }
    void answered() { limit_ = first_; }

private:
    Nanoseconds first_, limit_ = first_;
};

struct Shared {
    const Options &options;
    File file;
    std::int64_t next_id;
    std::int64_t refused = 0, acknowledged = 0, timeline = 0;
    std::int64_t reconnected = 0, at_first_try = 0; // sessions that write through a later connection than their first one
    std::int64_t failed_connections = 0;
    std::minstd_rand chance{};
    std::mt19937_64 account_chance{static_cast<std::uint64_t>(options.first_id)}; // each run updates other accounts
};

// One statement, so that it has one outcome. The sum becomes a further column of the insert's RETURNING list.
std::string transaction_of(std::int64_t id, Shared &shared) {
    const std::string insert = insert_of(id, shared.options);
    const std::int64_t accounts = shared.options.accounts;
    if (accounts == 0)
        return insert;
    constexpr std::int64_t accounts_read = 21;
    const auto up_to = [&shared](std::int64_t last) {
        return std::uniform_int_distribution<std::int64_t>(1, std::max<std::int64_t>(1, last))(shared.account_chance);
    };
    const std::int64_t updated = up_to(accounts), first_read = up_to(accounts - accounts_read + 1);
    return "WITH updated AS (UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid = " + std::to_string(updated) + ") " + insert +
           ", (SELECT sum(abalance) FROM pgbench_accounts WHERE aid BETWEEN " + std::to_string(first_read) + " AND " +
           std::to_string(first_read + accounts_read - 1) + ")";
}

// closed -> connecting -> open (idle, or with attempts under way) -> closed ...
class Session {
public:
    // With several addresses: wherever one can write.
    Session(std::vector<std::string> addresses, bool pipelined, Shared &shared)
        : addresses_(std::move(addresses)), address_(addresses_.front()), pipelined_(pipelined), shared_(shared) {}
    ~Session() { close(); }
    Session(const Session &) = delete;
    Session &operator=(const Session &) = delete;

    int socket() const { return connection_ ? PQsocket(connection_) : -1; }
    short wanted() const { return events_; }
    bool busy() const { return !attempts_.empty(); }
    bool silent() const { return busy() && now() - attempts_.front().begin >= silent_after; }

    // Whatever is due by the clock.
    void act() {
        if (!connection_ && now() >= due_)
            connect();
        else if (connection_ && !open_ && patience_.over(now() - connecting_since_)) {
            // Of several addresses some are always dead; the next try begins with another.
            if (!chooses())
                patience_.gave_up();
            close();
        }
        while (open_ && now() >= due_ && attempts_.size() < (pipelined_ ? pipeline_depth : 1) && !refused_)
            insert();
    }

    // Whatever has arrived.
    void advance() {
        if (!connection_)
            return;
        if (!open_)
            return finish_connecting();
        if (!PQconsumeInput(connection_))
            return close();
        flush();
        while (connection_ && busy() && !PQisBusy(connection_)) {
            PGresult *result = PQgetResult(connection_);
            const bool done = result ? read(result) : !pipelined_;
            if (!result && PQstatus(connection_) != CONNECTION_OK)
                break;
            PQclear(result);
            if (done)
                finish_attempt();
        }
        if (connection_ && PQstatus(connection_) != CONNECTION_OK)
            close();
    }

    void close() {
        for (const Attempt &attempt : attempts_)
            shared_.file.add(attempt.id, address_, attempt.begin, 0, Outcome::unknown);
        attempts_.clear();
        shared_.failed_connections += connection_ && !open_ && !stop_requested;
        if (connection_)
            PQfinish(connection_);
        connection_ = nullptr;
        if (!chooses())
            due_ = now() + retry_after(shared_.options);
        else
            due_ = now() + (wrote_ ? 0 : std::uniform_int_distribution(retry_after_least, retry_after_most)(shared_.chance));
        open_ = refused_ = wrote_ = false;
    }

private:
    struct Attempt {
        std::int64_t id;
        Nanoseconds begin;
        std::int64_t timeline = 0, sees = 0;
        bool inserted = false, failed = false, cut_off = false;
    };

    bool chooses() const { return addresses_.size() > 1; }

    void connect() {
        // What standbys refuse many times per second is not to fill their logs.
        const std::string conninfo = conninfo_of(addresses_, shared_.options) +
                                     " options='-c log_min_messages=log -c log_min_error_statement=panic -c synchronous_commit=" +
                                     shared_.options.synchronous_commit + "'";
        std::rotate(addresses_.begin(), addresses_.begin() + 1, addresses_.end());
        ++tries_;
        connection_ = PQconnectStart(conninfo.c_str());
        if (!connection_ || PQstatus(connection_) == CONNECTION_BAD)
            return close();
        PQsetnonblocking(connection_, 1);
        events_ = POLLOUT;
        connecting_since_ = now();
    }

    void finish_connecting() {
        switch (PQconnectPoll(connection_)) {
        case PGRES_POLLING_READING: events_ = POLLIN; return;
        case PGRES_POLLING_WRITING: events_ = POLLOUT; return;
        case PGRES_POLLING_OK: break;
        default: return close();
        }
        patience_.answered();
        address_ = std::string(PQhost(connection_)) + ':' + PQport(connection_);
        events_ = POLLIN;
        open_ = !pipelined_ || PQenterPipelineMode(connection_);
        due_ = now();
    }

    void insert() {
        const Attempt attempt{shared_.next_id++, now()};
        const std::string sql = transaction_of(attempt.id, shared_);
        attempts_.push_back(attempt);
        due_ = now() + pause(shared_.options);
        const bool sent = pipelined_ ? PQsendQueryParams(connection_, sql.c_str(), 0, nullptr, nullptr, nullptr, nullptr, 0) &&
                                           PQpipelineSync(connection_)
                                     : PQsendQuery(connection_, sql.c_str());
        if (!sent)
            return close();
        flush();
    }

    void flush() {
        const int left = PQflush(connection_);
        if (left < 0)
            return close();
        events_ = left > 0 ? POLLIN | POLLOUT : POLLIN;
    }

    // True: in a pipeline, the transaction of the oldest attempt has ended.
    bool read(const PGresult *result) {
        Attempt &attempt = attempts_.front();
        switch (PQresultStatus(result)) {
        case PGRES_TUPLES_OK:
            attempt.inserted = true;
            attempt.timeline = std::strtoll(PQgetvalue(result, 0, 0), nullptr, 10);
            attempt.sees = std::strtoll(PQgetvalue(result, 0, 1), nullptr, 10);
            return false;
        case PGRES_PIPELINE_SYNC: return true;
        default: break;
        }
        const char *severity = PQresultErrorField(result, PG_DIAG_SEVERITY_NONLOCALIZED);
        attempt.failed = true;
        attempt.cut_off |= !severity || std::string_view(severity) != "ERROR"; // then the row may be there
        return false;
    }

    void note_write() {
        shared_.reconnected += ever_wrote_ && tries_ > 0;
        shared_.at_first_try += ever_wrote_ && tries_ == 1;
        tries_ = 0;
        wrote_ = ever_wrote_ = true;
    }

    // The server has finished with the oldest attempt, unless the connection was what ended it.
    void finish_attempt() {
        if (PQstatus(connection_) != CONNECTION_OK)
            return close();
        const Attempt attempt = attempts_.front();
        attempts_.pop_front();
        if (attempt.inserted && !attempt.failed) {
            shared_.file.add(attempt.id, address_, attempt.begin, attempt.timeline, Outcome::acknowledged);
            if (++shared_.acknowledged % acknowledged_per_look == 0 && attempt.sees > 0)
                shared_.file.add(attempt.sees, address_, attempt.begin, attempt.timeline, Outcome::seen);
            if (std::exchange(shared_.timeline, attempt.timeline) != attempt.timeline)
                last_attention = now();
            note_write();
        } else {
            ++shared_.refused;
            if (wrote_) // standbys refuse too often to write that down
                shared_.file.add(attempt.id, address_, attempt.begin, 0, attempt.cut_off ? Outcome::unknown : Outcome::refused);
            if (chooses())
                return close(); // another server may take it
            refused_ = true;
            due_ = now() + retry_after(shared_.options);
        }
        if (attempts_.empty())
            refused_ = false;
    }

    std::vector<std::string> addresses_;
    std::string address_; // of the server that it is connected to, or was
    const bool pipelined_;
    Shared &shared_;
    PGconn *connection_ = nullptr;
    bool open_ = false;
    bool refused_ = false; // until the rest of the pipeline is through
    bool wrote_ = false;   // through this connection
    bool ever_wrote_ = false;
    int tries_ = 0; // to connect, since it last wrote
    short events_ = POLLIN;
    Nanoseconds due_ = 0, connecting_since_ = 0;
    Patience patience_{shared_.options.connect_ms * millisecond};
    std::deque<Attempt> attempts_;
};

using Sessions = std::deque<Session>; // they stay where they are

// Until SIGTERM; `each_time` may add sessions.
template <typename Function> void insert_through(Sessions &sessions, Shared &shared, Function each_time) {
    std::vector<pollfd> descriptors;
    std::vector<Session *> owners;
    while (!stop_requested) {
        descriptors.clear();
        owners.clear();
        each_time();
        for (Session &session : sessions) {
            session.act();
            if (session.socket() < 0)
                continue;
            descriptors.push_back({session.socket(), session.wanted(), 0});
            owners.push_back(&session);
        }
        if (poll(descriptors.data(), descriptors.size(), static_cast<int>(slowdown(shared.options))) > 0)
            for (std::size_t i = 0; i < owners.size(); ++i)
                if (descriptors[i].revents)
                    owners[i]->advance();
        shared.file.flush();
    }
    sessions.clear(); // what is under way becomes unknown
    shared.file.flush();
    std::printf("%lld attempts were refused\n", static_cast<long long>(shared.refused));
}

} // namespace

int run(const Options &options) {
    Shared shared{options, File(options.files.front()), options.first_id};
    Sessions sessions;
    for (std::int64_t i = 0; i < options.sessions; ++i)
        for (const std::string &host : options.hosts)
            sessions.emplace_back(std::vector{host}, i < options.pipelined, shared);
    insert_through(sessions, shared, [] {});
    return 0;
}

int application(const Options &options) {
    Shared shared{options, File(options.files.front()), options.first_id};
    Sessions sessions;
    const auto wanted = static_cast<std::size_t>(options.sessions);
    const auto most = wanted + static_cast<std::size_t>(options.stand_ins.value_or(options.sessions));
    const auto open_another = [&] {
        std::vector<std::string> hosts = options.hosts;
        std::rotate(hosts.begin(), hosts.begin() + static_cast<std::ptrdiff_t>(sessions.size() % hosts.size()), hosts.end());
        sessions.emplace_back(std::move(hosts), false, shared);
    };
    insert_through(sessions, shared, [&] {
        const auto silent = std::count_if(sessions.begin(), sessions.end(), [](const Session &session) { return session.silent(); });
        while (sessions.size() < std::min(wanted + static_cast<std::size_t>(silent), most))
            open_another();
    });
    std::printf("%lld connection attempts failed\n", static_cast<long long>(shared.failed_connections));
    std::printf("%lld of %lld sessions went on at their first try\n", static_cast<long long>(shared.at_first_try), static_cast<long long>(shared.reconnected));
    return 0;
}

} // namespace ledger
