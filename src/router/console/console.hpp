// SPDX-License-Identifier: PostgreSQL
//
// The console: the commands of PgBouncer's admin database, for operators and monitoring agents. PostgreSQL has checked
// the client's login and its privileges before.
#pragma once

#include "router/io/io.hpp"
#include "router/protocol/wire.hpp"

namespace pg_ha::router {

struct ClientContext;

class Console {
public:
    static constexpr std::string_view login_database = "postgres";

    // It takes over the stream's handlers. `ended` must not destroy the console at once.
    Console(ClientContext &context, Stream &client, std::string role, bool is_superuser, std::function<void()> ended);

private:
    void advance();
    void take_message(const Piece &piece);
    void run(std::string_view text);
    void administer(const std::string &command, const std::string &argument);
    void kill_client(const std::string &id);
    void finish_pause(const std::string &database);
    void complete(std::string_view tag);
    void fail(const Error &error);

    ClientContext &context_;
    Stream &client_;
    std::string role_;
    bool is_superuser_;
    std::function<void()> ended_;
    std::string input_;
    std::string output_;
    Framer frames_;
    bool skips_to_sync_ = false;
    Timer pause_timer_;
};

} // namespace pg_ha::router
