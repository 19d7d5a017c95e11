// SPDX-License-Identifier: PostgreSQL
#include "new_primary.hpp"

#include "cli/member/setup.hpp"
#include "driver/password_file.hpp"
#include "member_steps.hpp"
#include "os/files.hpp"
#include "restored_copy.hpp"

namespace pg_ha::cli {

namespace {

std::string old_secret_file(const std::string &secret_file) { return secret_file + ".before_restore"; }

// A password that the site keeps elsewhere stays as it was at the restored time.
void set_current_password(const LocalServer &server, Session &session) {
    const HostMember member = {server, server.state_directory(), {}};
    const Conninfo login = member.login();
    const std::optional<PasswordFile> file = read_password_file(member.state_directory);
    const std::string role = login.get("user");
    std::string password = login.get("password");
    if (password.empty() && file && file->role == role)
        password = file->passwords.front();
    if (!password.empty())
        session.ask(session.value("SELECT pg_catalog.format('ALTER ROLE %I PASSWORD %L', $1::text, $2::text)",
                                  {role, session.scrambled(password, role)}));
    const Answer expired = session.ask("SELECT pg_catalog.quote_ident(rolname) AS name FROM pg_catalog.pg_roles"
                                       " WHERE rolname = $1 AND rolvaliduntil < pg_catalog.now()",
                                       {role});
    if (expired.rows() > 0)
        session.ask("ALTER ROLE " + expired.text(0, "name") + " VALID UNTIL 'infinity'");
}

void keep_old_keys(const std::string &secret_file, Session &session) {
    if (os::exists(old_secret_file(secret_file))) {
        const ClusterSecret secret = {read_secret(secret_file).cluster, read_secret(old_secret_file(secret_file)).keys};
        os::write_file(secret_file, text_of(secret));
    }
    session.value("SELECT pg_catalog.pg_reload_conf()");
    os::remove_tree(old_secret_file(secret_file));
}

} // namespace

void start_new_primary(const LocalServer &server) {
    const std::string secret_file = server.secret_file();
    if (read_member_journal(server).stage != MemberStage::installed) {
        check_is_vacant(server.directory, restored_copy_directory(server));
        if (os::exists(secret_file))
            os::move(secret_file, old_secret_file(secret_file));
        install_member_data(server, restored_copy_directory(server));
    }
    start_server(server);
    const std::unique_ptr<Session> session = wait_for(server);
    if (!is_member(*session)) {
        session->override_defaults(SessionUse::ddl);
        update_extension(*session);
        set_current_password(server, *session);
        session->ask(std::string("SET application_name = '") + restore_application_name + "'");
        session->value("SELECT " + session->required_schema() + "ha_bootstrap()");
    }
    keep_old_keys(secret_file, *session);
}

} // namespace pg_ha::cli
