// SPDX-License-Identifier: PostgreSQL
//
// pause_client CONNINFO SESSIONS PERIOD_MS RETRY_MS, for pause.pl. Each session inserts a row in each period. If a
// write fails, the session reconnects at once, and then every RETRY_MS, and repeats the write.
//
// Prints "ready" when all sessions have written 20 rows. After SIGTERM, each session finishes its write, and prints
// when the slowest of its later writes ended (seconds of CLOCK_MONOTONIC) and how many writes have failed.
#include <atomic>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <latch>
#include <libpq-fe.h>
#include <string>
#include <thread>
#include <vector>

namespace {

using Clock = std::chrono::steady_clock;
using std::chrono::milliseconds;

constexpr int warm_up_writes = 20;
std::atomic<bool> stop_requested = false;

bool insert(PGconn *connection) {
    PGresult *result = PQexec(connection, "INSERT INTO written VALUES (1)");
    const bool succeeded = PQresultStatus(result) == PGRES_COMMAND_OK;
    PQclear(result);
    return succeeded;
}

void run_session(const char *conninfo, Clock::time_point due, milliseconds period, milliseconds retry,
                 std::latch &warm) {
    PGconn *connection = PQconnectdb(conninfo);
    Clock::duration slowest{};
    Clock::time_point slowest_end;
    int failures = 0;
    for (int writes = 1; !stop_requested; ++writes) {
        while (due < Clock::now())
            due += period;
        std::this_thread::sleep_until(due);
        while (!insert(connection)) {
            ++failures;
            for (PQreset(connection); PQstatus(connection) != CONNECTION_OK; PQreset(connection))
                std::this_thread::sleep_for(retry);
        }
        if (writes == warm_up_writes)
            warm.count_down();
        if (const Clock::time_point now = Clock::now(); writes > warm_up_writes && now - due > slowest) {
            slowest = now - due;
            slowest_end = now;
        }
    }
    std::printf("resumed %.6f %d\n", std::chrono::duration<double>(slowest_end.time_since_epoch()).count(), failures);
    PQfinish(connection);
}

} // namespace

int main(int argc, char **argv) {
    if (argc != 5)
        return 2;
    (void)std::signal(SIGTERM, [](int) { stop_requested = true; });
    const int count = std::stoi(argv[2]);
    const milliseconds period(std::stoi(argv[3]));
    const milliseconds retry(std::stoi(argv[4]));
    const Clock::time_point start = Clock::now();
    std::latch warm(count);
    std::vector<std::jthread> sessions;
    sessions.reserve(count);
    for (int i = 0; i < count; ++i)
        sessions.emplace_back(run_session, argv[1], start + Clock::duration(period) * i / count, period, retry,
                              std::ref(warm));
    warm.wait();
    std::puts("ready");
    (void)std::fflush(stdout);
}
