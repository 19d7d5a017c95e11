// SPDX-License-Identifier: PostgreSQL
#include "member_login.hpp"

#include "os/files.hpp"
#include "programs.hpp"

#include <algorithm>
#include <array>

namespace pg_ha::cli {

namespace {

std::ptrdiff_t strictness_of(const std::string &sslmode) {
    constexpr std::array modes = {"disable", "allow", "prefer", "require", "verify-ca", "verify-full"};
    return std::ranges::find(modes, sslmode.empty() ? "prefer" : sslmode) - modes.begin();
}

bool has_own_password(const Conninfo &login) {
    return !login.get("password").empty() || (!login.get("passfile").empty() && os::exists(login.get("passfile")));
}

void use_password_file(Conninfo &login, const std::string &role, const std::string &file) {
    login.remove("password");
    login.set("user", role);
    login.set("passfile", file);
    // The password is never sent in clear text, whoever answers. The server's own programs read this option, too.
    if (role == members_role && local_version() >= 160000 && libpq_knows("require_auth"))
        login.set_default("require_auth", "!password");
}

} // namespace

bool demands_tls(const Conninfo &login) { return strictness_of(login.get("sslmode")) >= strictness_of("require"); }

Conninfo login_of_first_member(const std::string &wanted, const std::string &password_file) {
    Conninfo login(wanted);
    const std::string user = login.get("user");
    const bool names_other_role = user.empty() ? !login.get("service").empty() : user != members_role;
    if (!names_other_role && !has_own_password(login))
        use_password_file(login, members_role, password_file);
    return login;
}

Conninfo login_of_new_member(const std::string &own, const std::string &cluster, const std::string &role,
                             const std::string &password_file) {
    const Conninfo here(own);
    const Conninfo there(cluster);
    Conninfo login(there.text() + " " + here.text()); // the later value of a keyword counts
    if (!there.get("sslmode").empty() && strictness_of(there.get("sslmode")) > strictness_of(login.get("sslmode")))
        login.set("sslmode", there.get("sslmode"));
    if (here.get("user") != role || !has_own_password(here))
        use_password_file(login, role, password_file);
    else if (here.get("password").empty())
        login.remove("password");
    return login;
}

} // namespace pg_ha::cli
