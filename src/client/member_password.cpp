// SPDX-License-Identifier: PostgreSQL
#include "member_password.hpp"

#include "driver/password_file.hpp"
#include "failure.hpp"
#include "session.hpp"

namespace pg_ha {
inline namespace client {

bool use_accepted_password(const std::string &state_directory, const Conninfo &server) {
    const std::optional<PasswordFile> file = read_password_file(state_directory);
    if (!file || file->passwords.size() == 1)
        return true;
    for (const std::string &password : file->passwords) {
        Conninfo login = server;
        login.set("password", password);
        try {
            const Session session(login, Session::Kind::replication);
        } catch (const Failure &failure) {
            if (failure.sqlstate() == sqlstate::invalid_password)
                continue;
            return false;
        }
        if (password != file->passwords.front())
            prefer_password(state_directory, password);
        return true;
    }
    return false;
}

} // namespace client
} // namespace pg_ha
