// SPDX-License-Identifier: PostgreSQL
//
// Sessions that raise their own counter in the table "counters", and read counters. A read is stale if it returns less
// than a value that was acknowledged before it began. Prints the numbers of statements, reads and stale reads. Exits
// with 1 at any error.
//
// pool_client SESSIONS OPERATIONS CONNINFO
//     A read-heavy mix on one connection. Each read takes the counter of a random session.
#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <libpq-fe.h>
#include <memory>
#include <random>
#include <string>
#include <thread>
#include <vector>

namespace {

using Connection = std::unique_ptr<PGconn, decltype(&PQfinish)>;

struct Load {
    std::vector<std::atomic<long>> acknowledged; // by session
    int operations = 0;
    std::atomic<long> statements = 0;
    std::atomic<long> reads = 0;
    std::atomic<long> stale = 0;
};

[[noreturn]] void fail(const Connection &connection) {
    (void)std::fputs(PQerrorMessage(connection.get()), stderr);
    std::_Exit(1);
}

Connection connect(const char *conninfo) {
    Connection connection(PQconnectdb(conninfo), PQfinish);
    if (PQstatus(connection.get()) != CONNECTION_OK)
        fail(connection);
    return connection;
}

// Returns the first value of the result, or 0.
long execute(Load &load, const Connection &connection, const std::string &text) {
    const std::unique_ptr<PGresult, decltype(&PQclear)> result(PQexec(connection.get(), text.c_str()), PQclear);
    if (PQresultStatus(result.get()) != PGRES_COMMAND_OK && PQresultStatus(result.get()) != PGRES_TUPLES_OK)
        fail(connection);
    load.statements++;
    return PQntuples(result.get()) > 0 ? std::stol(PQgetvalue(result.get(), 0, 0)) : 0;
}

void write_counter(Load &load, const Connection &connection, std::size_t id) {
    load.acknowledged[id] =
        execute(load, connection, "UPDATE counters SET n = n + 1 WHERE id = " + std::to_string(id) + " RETURNING n");
}

void read_counter(Load &load, const Connection &connection, std::size_t id, long minimum) {
    load.stale += execute(load, connection, "SELECT n FROM counters WHERE id = " + std::to_string(id)) < minimum;
    load.reads++;
}

void run_mix(Load &load, std::size_t id, const char *conninfo) {
    const Connection connection = connect(conninfo);
    std::mt19937 random(id);
    for (int i = 0; i < load.operations; ++i) {
        const std::size_t percent = random() % 100;
        const std::size_t row = random() % load.acknowledged.size();
        const long minimum = load.acknowledged[row];
        if (percent < 90) {
            read_counter(load, connection, row, minimum);
        } else if (percent < 94) {
            execute(load, connection, "BEGIN READ ONLY");
            read_counter(load, connection, row, minimum);
            read_counter(load, connection, id, load.acknowledged[id]);
            execute(load, connection, "COMMIT");
        } else if (percent < 99) {
            write_counter(load, connection, id);
        } else {
            load.acknowledged[id] = execute(load, connection, "SELECT raise_counter(" + std::to_string(id) + ")");
        }
    }
}

} // namespace

int main(int argc, char **argv) {
    if (argc != 4)
        return 2;
    Load load{.acknowledged = std::vector<std::atomic<long>>(std::stoul(argv[1])), .operations = std::stoi(argv[2])};
    std::vector<std::jthread> sessions;
    sessions.reserve(load.acknowledged.size());
    for (std::size_t id = 0; id < load.acknowledged.size(); ++id)
        sessions.emplace_back([&load, id, argv] { run_mix(load, id, argv[3]); });
    sessions.clear();
    std::printf("statements %ld reads %ld stale %ld\n", load.statements.load(), load.reads.load(), load.stale.load());
}
