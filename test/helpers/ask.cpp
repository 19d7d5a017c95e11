// SPDX-License-Identifier: PostgreSQL
//
// Asks servers for the TAP tests (t/lib/clients/PgHaAsk.pm): what psql -XAtq -c would print, without a new process for each question.
// That process costs more than most answers.
//
// In:  "once|keep CONNINFO-BYTES SQL-BYTES\n", then both texts.  `keep` takes the session of the same conninfo again, if it
//      is alive, and leaves it open; "drop 0 0\n" closes those, without an answer.
// Out: "STATUS OUT-BYTES ERROR-BYTES\n", then both texts.  Status as psql's: 0, 1 the statement failed, 2 the connection.
#include <cstdio>
#include <cstdlib>
#include <libpq-fe.h>
#include <map>
#include <memory>
#include <string>

namespace {

struct Finish {
    void operator()(PGconn *connection) const { PQfinish(connection); }
};
using Connection = std::unique_ptr<PGconn, Finish>;

struct Answer {
    int status = 0;
    std::string out, error;
};

std::string read_text(std::size_t size) {
    std::string text(size, '\0');
    if (std::fread(text.data(), 1, size, stdin) != size)
        std::exit(0); // the test has ended
    return text;
}

void add_rows(const PGresult *result, std::string &out) {
    for (int row = 0; row < PQntuples(result); ++row)
        for (int column = 0; column < PQnfields(result); ++column) {
            out += PQgetvalue(result, row, column); // null: empty
            out += column + 1 < PQnfields(result) ? '|' : '\n';
        }
}

void add_copy(PGconn *connection, std::string &out) {
    char *line = nullptr;
    for (int size; (size = PQgetCopyData(connection, &line, 0)) > 0; PQfreemem(line))
        out.append(line, static_cast<std::size_t>(size));
}

Connection connect(const std::string &conninfo, Answer &answer) {
    Connection connection(PQconnectdb(conninfo.c_str()));
    if (PQstatus(connection.get()) == CONNECTION_OK) {
        PQsetErrorVerbosity(connection.get(), PQERRORS_VERBOSE);
        return connection;
    }
    answer = {2, "", PQerrorMessage(connection.get())};
    return nullptr;
}

void ask(PGconn *connection, const std::string &sql, Answer &answer) {
    PQsetNoticeProcessor(
        connection, [](void *text, const char *notice) { *static_cast<std::string *>(text) += notice; }, &answer.error);
    if (!PQsendQuery(connection, sql.c_str()))
        answer = {2, "", PQerrorMessage(connection)};
    while (PGresult *result = PQgetResult(connection)) {
        const ExecStatusType status = PQresultStatus(result);
        add_rows(result, answer.out);
        if (status == PGRES_COPY_OUT)
            add_copy(connection, answer.out);
        else if (status != PGRES_TUPLES_OK && status != PGRES_COMMAND_OK && status != PGRES_EMPTY_QUERY) {
            answer.status = 1;
            answer.error += PQerrorMessage(connection);
        }
        PQclear(result);
    }
    if (PQstatus(connection) != CONNECTION_OK)
        answer.status = 2;
}

} // namespace

int main() {
    std::map<std::string, Connection> kept;
    char how[5];
    std::size_t conninfo_bytes = 0, sql_bytes = 0;
    while (std::scanf("%4s %zu %zu", how, &conninfo_bytes, &sql_bytes) == 3 && std::getchar() == '\n') {
        if (std::string(how) == "drop") {
            kept.clear();
            continue;
        }
        const std::string conninfo = read_text(conninfo_bytes), sql = read_text(sql_bytes);
        Answer answer;
        Connection connection = std::move(kept[conninfo]);
        if (!connection)
            connection = connect(conninfo, answer);
        if (connection)
            ask(connection.get(), sql, answer);
        if (answer.status != 2 && std::string(how) == "keep")
            kept[conninfo] = std::move(connection);
        connection.reset(); // before the answer: the test may look who is connected
        std::printf("%d %zu %zu\n%s%s", answer.status, answer.out.size(), answer.error.size(), answer.out.c_str(), answer.error.c_str());
        std::fflush(stdout);
    }
}
