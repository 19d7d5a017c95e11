// SPDX-License-Identifier: PostgreSQL
#include "member_password.hpp"

#include "driver/password_file.hpp"
#include "failure.hpp"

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

Session session_with_any_password(const Conninfo &login, Session::Kind kind) {
    try {
        return Session(login, kind);
    } catch (const Failure &failure) {
        const std::string file = login.get("passfile");
        const std::string directory = file.substr(0, file.rfind('/'));
        if (failure.sqlstate() != sqlstate::invalid_password || !login.get("password").empty() ||
            file != password_path(directory))
            throw;
        for (const std::string &password : other_passwords(directory)) {
            Conninfo other = login;
            other.set("password", password);
            try {
                return Session(other, kind);
            } catch (const Failure &again) {
                if (again.sqlstate() != sqlstate::invalid_password)
                    throw;
            }
        }
        throw;
    }
}

} // namespace client
} // namespace pg_ha
