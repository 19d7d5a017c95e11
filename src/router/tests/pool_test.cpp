// SPDX-License-Identifier: PostgreSQL
#include "model.hpp"
#include "router/pool/pool.hpp"

#include <gtest/gtest.h>

#include <random>

namespace pg_ha::router::model {
namespace {

using namespace std::chrono_literals;

// Clients that want a backend again as soon as they have given one back.
class BusyPools : public testing::Test {
protected:
    struct BusyClient {
        std::shared_ptr<Group> group;
        Waiter waiter{};
        PooledBackend *backend = nullptr;
        int turns = 0;
    };

    void add_clients(int count, const std::string &role, int options) {
        const Digest key{static_cast<unsigned char>(options), static_cast<unsigned char>(options >> 8)};
        while (count-- > 0) {
            BusyClient &client = clients.emplace_back(BusyClient{pools.group({"db", role}, key, false)});
            client.waiter.grant = [&client](PooledBackend &given) { client.backend = &given; };
            pools.wait(*client.group, client.waiter);
        }
    }

    // Returns the most backends that were in use at a time.
    std::ptrdiff_t run_for(std::chrono::milliseconds time) {
        std::ptrdiff_t most = 0;
        for (const Instant end = now + time; now < end; now += 10ms) {
            if (now.time_since_epoch() % 100ms == 0ms)
                pools.tick({}, true);
            pools.serve();
            most = std::max(most, std::ranges::count_if(clients, [](const BusyClient &each) { return each.backend; }));
            for (BusyClient &client : clients)
                if (PooledBackend *backend = std::exchange(client.backend, nullptr))
                    finish_turn(client, *backend);
        }
        return most;
    }

    void finish_turn(BusyClient &client, PooledBackend &backend) {
        if (backend.state == BackendState::login) {
            logins++;
            backend.admitted.connections_max = 21;
            pools.finish_login(backend, *client.group);
        }
        client.turns++;
        pools.give_back(backend);
        pools.wait(*client.group, client.waiter);
    }

    // Each client wants one turn, and one backend returns at a time. Returns the steps for a turn.
    std::size_t serve_in_order_of_arrival() {
        steps = 0;
        for (BusyClient &client : clients) {
            now += 1ms;
            pools.serve();
            if (client.backend == nullptr) {
                ADD_FAILURE() << "a client has lost its turn";
                break;
            }
            pools.finish_login(*client.backend, *client.group);
            pools.give_back(*client.backend);
        }
        return steps / clients.size();
    }

    int fewest_turns() const { return std::ranges::min_element(clients, {}, &BusyClient::turns)->turns; }

    PoolLimits limits{.pools_by_default = true, .size = 4};
    Instant now{1h};
    std::uint32_t pinned_clients = 0;
    std::size_t steps = 0; // the pools read the clock for each group that they consider
    ServerPools::Context context{limits,
                                 [this] {
                                     steps++;
                                     return now;
                                 },
                                 [](const std::string &) { return false; },
                                 [this](const PoolName &, std::uint64_t) { return pinned_clients; }, [] {}};
    ServerPools pools{context};
    std::list<BusyClient> clients;
    int logins = 0;
};

TEST_F(BusyPools, ClientsTakeTurns) {
    add_clients(40, "app", 0);
    EXPECT_EQ(run_for(1s), 4);
    EXPECT_EQ(logins, 4);
    EXPECT_EQ(fewest_turns(), 10);
}

TEST_F(BusyPools, TwoGroupsSettleAtEqualShares) {
    add_clients(40, "app", 0);
    run_for(1s);
    add_clients(5, "app", 1);
    EXPECT_EQ(run_for(5s), 4);
    EXPECT_EQ(clients.back().group->shared, 2U);
    EXPECT_EQ(logins, 6);
}

TEST_F(BusyPools, MoreGroupsThanBackendsAreAllServed) {
    for (unsigned char options = 0; options < 10; options++)
        add_clients(2, "app", options);
    EXPECT_EQ(run_for(5s), 4);
    EXPECT_GT(fewest_turns(), 5);
}

TEST_F(BusyPools, AllPoolsTogetherStayBelowMaxConnections) {
    for (const char *role : {"a", "b", "c", "d", "e", "f"}) {
        add_clients(10, role, 0);
        EXPECT_LE(run_for(1s), 18);
    }
    for (const auto &[name, pool] : pools.pools())
        EXPECT_EQ(pool.shared, 3U) << name.role;
}

TEST_F(BusyPools, ATurnDoesNotVisitEachWaitingRole) {
    limits.backends_max = 4;
    for (int role = 400; role > 0; role--, now += 1ms)
        add_clients(1, std::to_string(role), 0);
    EXPECT_LT(serve_in_order_of_arrival(), 80U);
}

TEST_F(BusyPools, ATurnDoesNotVisitEachWaitingGroupOfARole) {
    for (int options = 400; options > 0; options--, now += 1ms)
        add_clients(1, "app", options);
    EXPECT_LT(serve_in_order_of_arrival(), 80U);
}

TEST_F(BusyPools, AFullPoolDoesNotHoldUpAnother) {
    for (int options = 0; options < 20; options++, now += 1ms)
        add_clients(1, "full", options);
    add_clients(1, "other", 0);
    pools.serve();
    EXPECT_NE(clients.back().backend, nullptr);
}

TEST_F(BusyPools, ARefusedRoleDoesNotHoldUpAnother) {
    add_clients(1, "refused", 0);
    pools.note_refused_login(*clients.front().group, nullptr);
    add_clients(1, "other", 0);
    pools.serve();
    EXPECT_EQ(clients.front().backend, nullptr);
    EXPECT_NE(clients.back().backend, nullptr);
}

TEST_F(BusyPools, TheLoginForALostKeptBackendPassesAFullPool) {
    for (int options = 0; options < 20; options++, now += 1ms)
        add_clients(1, "app", options);
    BusyClient &last = clients.back();
    pools.stop_waiting(last.waiter);
    last.waiter.is_urgent = last.waiter.has_lost_kept_backend = true;
    pools.wait(*last.group, last.waiter);
    pools.serve();
    EXPECT_NE(last.backend, nullptr);
}

TEST_F(BusyPools, KeptBackendsLeaveAPlaceForAnotherPool) {
    add_clients(30, "keeps", 0);
    for (int i = 0; i < 100; i++, now += 100ms) {
        pools.tick({}, true);
        pools.serve();
        for (BusyClient &client : clients)
            if (PooledBackend *backend = std::exchange(client.backend, nullptr)) {
                backend->admitted.connections_max = 21;
                pools.finish_login(*backend, *client.group);
                backend->reason_to_keep = "listen";
            }
    }
    add_clients(3, "other", 0);
    EXPECT_EQ(run_for(2s), 1);
    EXPECT_GT(clients.back().turns, 50);
    EXPECT_EQ(logins, 1);
    EXPECT_EQ(clients.front().group->backends.size(), 18U);
}

TEST_F(BusyPools, OneLoginTriesThePasswordBeforeOthersFollow) {
    add_clients(1, "app", 0);
    run_for(1s);
    add_clients(5, "app", 0);
    pools.serve();
    Group &group = *clients.front().group;
    ASSERT_EQ(group.backends.size(), 2U);
    pools.finish_login(group.backends.back(), group);
    pools.serve();
    EXPECT_EQ(group.backends.size(), 4U);
}

// On a busy server, the process can hold the role's last connection for seconds.
TEST_F(BusyPools, AnExitingBackendMakesRoomForALogin) {
    struct SlowExit : Connection {
        void check_relogin() override {}
        bool log_out() override { return true; }
        void cancel_request() override {}
    };
    add_clients(1, "app", 0);
    pools.serve();
    PooledBackend &backend = *clients.front().backend;
    pools.finish_login(backend, *clients.front().group);
    backend.connection = std::make_unique<SlowExit>();
    pools.give_back(backend);
    pools.close(backend);
    EXPECT_TRUE(pools.can_make_room({"db", "app"}));
    pools.remove(backend);
    EXPECT_FALSE(pools.can_make_room({"db", "app"}));
}

TEST_F(BusyPools, PinnedClientsKeepOneBackendForTheReport) {
    limits.idle_timeout = 1s;
    limits.lifetime = 2s;
    const std::shared_ptr<Group> group = pools.group({"db", "app"}, {0}, false);
    for (std::uint32_t pid = 1; pid <= 3; pid++) {
        PooledBackend &backend = pools.add(*group, pid);
        backend.admitted = {.pid = pid, .connections_max = 21};
        pools.finish_login(backend, *group);
        pools.give_back(backend);
        now += 10ms;
    }
    pinned_clients = 5;
    run_for(5s);
    ASSERT_EQ(group->backends.size(), 1U);
    EXPECT_EQ(group->pool.reporter()->admitted.pid, 3U);
    EXPECT_EQ(group->pool.figures(now).pinned_clients, 5U);
    pinned_clients = 0;
    run_for(1s);
    EXPECT_EQ(group->pool.reporter(), nullptr);
}

// Sessions that give the same names to different statements, on two backends that fail now and then.
class SharedBackends {
public:
    SharedBackends(unsigned seed, bool applies_statements) : random_(seed) {
        database_.attaches_statements = applies_statements;
        for (std::uint64_t key = 1; key <= 6; key++)
            serve(sessions_.emplace_back(startup_of_app(), SessionOptions{.pooled_key = key}, counters_));
    }

    // Returns false if a session has run something else than its own statement, once.
    bool take_turn() {
        Session &session = sessions_[random_() % sessions_.size()];
        const std::string name = "s" + std::to_string(random_() % 3);
        std::string &text = texts_[{&session, name}];
        if (text.empty() || random_() % 5 == 0) {
            text = "WRITE " + std::to_string(random_() % 4 * 2 + 1);
            session.from_client(message('C', "S" + zero_terminated(name)) + parse(name, text) + message('S'));
            serve(session);
        }
        const std::size_t commits = database_.wal.size();
        session.from_client(run(name) + message('S'));
        serve(session);
        return !session.core().has_ended() && database_.wal.size() == commits + 1 &&
               database_.wal.back().rows == std::vector{text};
    }

private:
    struct Slot {
        std::unique_ptr<Server> server;
        Backend backend{};
    };

    void serve(Session &session) {
        while (session.wants_backend(0)) {
            Slot &connection = connections_[random_() % 2];
            if (connection.backend.is_open() && session.core().has_logged_in()) {
                session.borrow(0, connection.backend);
            } else {
                connection = {std::make_unique<Server>(database_)};
                session.log_in(0, connection.backend, {.id = {1, ++logins_}});
            }
            while (!session.core().backend(0).to_server.empty()) {
                connection.server->receive(std::exchange(session.core().backend(0).to_server, ""));
                const std::string output = std::exchange(connection.server->output, "");
                const bool fails = random_() % 20 == 0;
                session.from_server(0, output.substr(0, fails ? random_() % (output.size() + 1) : SIZE_MAX));
                if (fails)
                    session.server_lost(0, Loss::silent);
            }
            ASSERT_TRUE(session.can_give_back(0) || !connection.backend.is_open());
            session.release(0);
        }
    }

    std::mt19937 random_;
    Database database_;
    Counters counters_;
    std::deque<Session> sessions_;
    std::array<Slot, 2> connections_;
    std::map<std::pair<Session *, std::string>, std::string> texts_;
    std::uint64_t logins_ = 0;
};

int wrong_turns(unsigned seed, bool applies_statements) {
    SharedBackends scene(seed, applies_statements);
    int wrong = 0;
    for (int turn = 0; turn < 200; turn++)
        wrong += scene.take_turn() ? 0 : 1;
    return wrong;
}

TEST(PooledSessions, EachRunsItsOwnStatementOnce) {
    for (unsigned seed = 1; seed <= 20; seed++)
        EXPECT_EQ(wrong_turns(seed, true), 0) << "seed " << seed;
}

TEST(PooledSessions, WithoutTheAttachTheyRunOthers) { EXPECT_GT(wrong_turns(1, false), 0); }

// Returns the SQLSTATE with which the router refuses a repeated SCRAM login over TLS, or "ok".
std::string check_scram_login(std::string_view password, const std::string &header,
                              const std::string &seen_certificate) {
    const auto keys_of = [](std::string_view text) {
        return keys_from_password(text, "s=c2FsdA==,i=2").value_or(ScramKeys{Secret(""), Secret("")});
    };
    Authentication router("app", true);
    Output out;
    router.begin_check(
        std::make_shared<Verifier>(Verifier{keys_of("right"), secret_of(keys_of("right"), "s=c2FsdA==,i=2")}),
        {.certificate_hash = "router", .nonce = "second"}, out);
    ScramExchange exchange{"n=,r=first", "r=firstsecond,s=c2FsdA==,i=2"};
    std::string first = zero_terminated(header.starts_with('p') ? "SCRAM-SHA-256-PLUS" : "SCRAM-SHA-256");
    routing::encode(first, std::string_view(header + exchange.client_first));
    answer_challenge(exchange, keys_of(password), header + seen_certificate);
    for (const std::string &body : {first, exchange.client_final})
        if (const std::optional<Error> error = router.from_client({'p', true, true, message('p', body)}, out))
            return error->sqlstate;
    return router.succeeded() ? "ok" : "";
}

TEST(RepeatedLogins, CheckThePasswordAndTheChannel) {
    EXPECT_EQ(check_scram_login("right", "n,,", ""), "ok");
    EXPECT_EQ(check_scram_login("right", "p=tls-server-end-point,,", "router"), "ok");
    EXPECT_EQ(check_scram_login("wrong", "n,,", ""), "28P01");
    EXPECT_EQ(check_scram_login("right", "p=tls-server-end-point,,", "another"), "28000");
    EXPECT_EQ(check_scram_login("right", "y,,", ""), "08P01");
}

} // namespace
} // namespace pg_ha::router::model
