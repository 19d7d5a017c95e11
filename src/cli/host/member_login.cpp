// SPDX-License-Identifier: PostgreSQL
#include "member_login.hpp"

#include "os/files.hpp"
#include "programs.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>

namespace pg_ha::cli {

namespace {

constexpr const char *no_file = "/dev/null/none";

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

bool has_client_certificate(const Conninfo &login) {
    return !login.get("sslcert").empty() && login.get("sslcert") != no_file;
}

bool is_unprotected(const Conninfo &login) {
    const std::string mode = login.get("sslmode");
    return login.get("service").empty() && mode != "disable" &&
           (!demands_tls(login) || (mode == "require" && login.get("channel_binding").empty()));
}

// With a root certificate, sslmode=require verifies the server's.
bool admits_impostor(const Conninfo &login) {
    const std::string root = login.get("sslrootcert");
    return login.get("sslmode") == "require" && login.get("channel_binding") == "prefer" &&
           (root.empty() || root == no_file) && login.get("gssencmode") != "require";
}

void raise_sslmode(Conninfo &login, const std::string &mode) {
    const char *variable = std::getenv("PGSSLMODE");
    const std::string present = login.get("sslmode").empty() && variable != nullptr ? variable : login.get("sslmode");
    login.set("sslmode", strictness_of(present) > strictness_of(mode) ? present : mode);
}

void ignore_home_directory(Conninfo &login, bool needs_certificate) {
    if (!needs_certificate && std::getenv("PGSSLCERT") == nullptr)
        login.set_default("sslcert", no_file);
    if (!login.get("sslmode").starts_with("verify"))
        login.set_default("sslrootcert", no_file);
}

void bind_channel(Conninfo &login, bool needs_certificate) {
    raise_sslmode(login, "require");
    if (login.get("channel_binding") != "disable")
        login.set("channel_binding", "require");
    ignore_home_directory(login, needs_certificate);
}

void demand_tls_as(Conninfo &login, const Conninfo &other) {
    if (!demands_tls(other))
        return;
    raise_sslmode(login, other.get("sslmode"));
    if (const std::string file = other.get("sslrootcert"); !file.empty() && file != no_file)
        login.set_default("sslrootcert", file);
    if (other.get("channel_binding") == "require")
        bind_channel(login, other.get("sslcert") != no_file);
}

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
    if (login.get("sslrootcert") == no_file)          // this server may verify certificates
        login.remove("sslrootcert");
    demand_tls_as(login, there);
    if (here.get("user") != role || !has_own_password(here))
        use_password_file(login, role, password_file);
    else if (here.get("password").empty())
        login.remove("password");
    return login;
}

} // namespace pg_ha::cli
