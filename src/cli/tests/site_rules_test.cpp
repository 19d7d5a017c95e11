// SPDX-License-Identifier: PostgreSQL
//
// The lines of pg_hba.conf and the login that members get are never weaker than the site's own.
#include "cli/command/command_line.hpp"
#include "cli/command/refusals.hpp"
#include "net/rule_match.hpp"
#include "cli/host/client_certificates.hpp"
#include "cli/host/hba_rules.hpp"
#include "cli/host/libraries.hpp"
#include "cli/host/member_settings.hpp"
#include "cli/host/programs.hpp"
#include "cli/member/server_settings.hpp"
#include "client/failure.hpp"
#include "os/files.hpp"

#include <gtest/gtest.h>

#include <unistd.h>

using namespace pg_ha;
using namespace pg_ha::cli;

namespace {

HbaRules hba_rules_in(const std::string &text) {
    const std::string file = testing::TempDir() + "pg_hba." + std::to_string(::getpid());
    os::write_file(file, text);
    HbaRules site = read_hba_rules(file);
    os::remove_tree(file);
    return site;
}

// The lines that are added to a file with this text, without their comment.
std::string lines_added_to(const std::string &text, const MemberAccess &access) {
    const std::string block = members_block(rules_for_members(hba_rules_in(text), access));
    return block.substr(block.find('\n') + 1);
}

MemberAccess access_of(const std::string &role, bool has_tls = true) {
    MemberAccess access;
    access.role = role;
    access.has_tls = has_tls;
    return access;
}

} // namespace

TEST(HbaRules, AdmitsEachNetworkOnce) {
    MemberAccess access = access_of(members_role);
    const std::string debian = "local all all peer\nhost all,replication all 127.0.0.1/32 scram-sha-256\n";
    EXPECT_EQ(lines_added_to(debian, access), "host  replication,postgres  ha_replicator  samenet  scram-sha-256\n");
    const std::string before = "host replication, postgres ha_replicator \\\r\n 10.0.0.0 255.0.0.0 md5 # old\r\n";
    EXPECT_EQ(lines_added_to(before, access), "") << "a second run must not add the default network";
    access.networks = {"10.0.0.0/8", "fd00::/8", "fd00::/8"};
    EXPECT_EQ(lines_added_to(before, access), "host  replication,postgres  ha_replicator  fd00::/8  md5\n");
}

TEST(HbaRules, DemandsTlsWhereTheSiteDoes) {
    MemberAccess access = access_of(members_role);
    for (const char *site : {"hostnossl all all all reject\n", "hostssl all all 10.0.0.0/8 md5\n"})
        EXPECT_TRUE(lines_added_to(site, access).starts_with("hostssl  ")) << site;
    EXPECT_TRUE(lines_added_to("hostnogssenc all all all reject\n", access).starts_with("hostgssenc  "));
    EXPECT_THROW(lines_added_to("hostnossl all all all reject\n", access_of(members_role, false)), Failure);
    access.login = Conninfo("sslmode=require");
    EXPECT_TRUE(lines_added_to("", access).starts_with("hostssl  "));
}

TEST(HbaRules, DemandsACertificateWhereTheSiteDoes) {
    MemberAccess access = access_of(members_role);
    EXPECT_THROW(lines_added_to("hostssl all all all cert\n", access), Failure);
    access.login = Conninfo("sslcert=/c sslkey=/k");
    EXPECT_EQ(lines_added_to("hostssl all all all md5 clientcert=verify-ca\n", access),
              "hostssl  replication,postgres  ha_replicator  samenet  scram-sha-256  clientcert=verify-ca\n");
}

TEST(HbaRules, LeavesTheSitesRoleItsMethod) {
    const MemberAccess access = access_of("repl");
    EXPECT_EQ(lines_added_to("host replication,postgres repl samenet md5\n", access), "");
    EXPECT_EQ(lines_added_to("host replication +copiers all gss\nhost all all all gss\n", access), "");
    EXPECT_EQ(lines_added_to("hostssl replication repl 10.0.0.0/8 cert map=\"a b\"\n", access),
              "hostssl  postgres  repl  10.0.0.0/8  cert  \"map=a b\"\n");
    EXPECT_NE(lines_added_to("", access_of("The \"copy\" role")).find(R"(  "The ""copy"" role"  )"), std::string::npos);
}

TEST(HbaRules, DoesNotExtendTrustToADatabase) {
    const std::string site = "host replication all 10.0.0.0/8 trust\n";
    EXPECT_EQ(lines_added_to(site, access_of("postgres")), "host  postgres  postgres  10.0.0.0/8  scram-sha-256\n");
    EXPECT_TRUE(lines_added_to(site + "hostnossl all all all reject\n", access_of("postgres")).starts_with("hostssl"));
}

TEST(HbaRules, ReportsTheRejectsThatItOverrules) {
    const HbaRules site = hba_rules_in("host all,replication all 10.0.0.128/25 reject\n"
                                       "host shop all 10.0.0.0/25 reject\nhost all clerk 10.0.0.0/25 reject\n"
                                       "host all all 0.0.0.0/0 reject\nhost all all all reject\n");
    const auto overruled = [&site](const std::string &network) {
        MemberAccess access = access_of(members_role);
        access.networks = {network};
        return overruled_rejects(site, rules_for_members(site, access));
    };
    for (const char *network : {"samenet", "10.0.0.0/24", "10.0.0.200/32"})
        EXPECT_EQ(overruled(network), std::vector<std::string>{"10.0.0.128/25"}) << network;
    for (const char *network : {"10.0.0.0/25", "a00::/8"})
        EXPECT_TRUE(overruled(network).empty()) << network;
}

TEST(HbaRules, FollowsTheClusterButNeverTrusts) {
    MemberAccess access = access_of("repl");
    access.on_other_member = {{"hostssl", {"replication"}, {"repl"}, "10.0.0.0/8", "md5", {}},
                              {"host", {"replication"}, {"repl"}, "db3", "trust", {}}};
    EXPECT_EQ(lines_added_to("", access), "hostssl  replication,postgres  repl  10.0.0.0/8  md5\n"
                                          "host  replication,postgres  repl  db3  scram-sha-256\n");
    access.has_tls = false;
    EXPECT_THROW(lines_added_to("", access), Failure);
    access.on_other_member = {{"host", {"replication"}, {"repl"}, "all", "ldap", {}}};
    EXPECT_THROW(lines_added_to("", access), Failure);
}

TEST(MemberLogin, KeepsTheStricterSslmode) {
    const auto sslmode = [](const char *own, const char *cluster) {
        return login_of_new_member(own, cluster, "repl", "/p").get("sslmode");
    };
    EXPECT_EQ(sslmode("", ""), "") << "PGSSLMODE and service files must stay in effect";
    EXPECT_EQ(login_of_first_member("user=repl", "/p").get("sslmode"), "");
    EXPECT_EQ(sslmode("sslmode=require", "sslmode=prefer"), "require");
    EXPECT_EQ(sslmode("sslmode=disable", "sslmode=verify-ca"), "verify-ca");
}

TEST(MemberLogin, BindsTheChannelOnlyWithScram) {
    const auto login = [](const std::string &line, const char *wanted = "") {
        MemberAccess access = access_of("repl");
        access.login = Conninfo(wanted);
        return protected_login({*parse_hba_rule("hostssl replication repl samenet " + line)}, access);
    };
    EXPECT_EQ(login("scram-sha-256").get("channel_binding"), "require");
    EXPECT_EQ(login("scram-sha-256", "sslmode=verify-full").get("sslmode"), "verify-full");
    EXPECT_EQ(login("scram-sha-256", "sslmode=verify-full").get("sslrootcert"), "");
    EXPECT_EQ(login("scram-sha-256 clientcert=verify-ca").get("sslcert"), "");
    for (const char *method : {"cert", "md5", "trust"}) {
        EXPECT_EQ(login(method).get("sslmode"), "require");
        EXPECT_EQ(login(method).get("channel_binding"), "prefer");
        EXPECT_FALSE(is_unprotected(login(method)));
        EXPECT_TRUE(admits_impostor(login(method)));
        EXPECT_FALSE(admits_impostor(login(method, "sslmode=verify-full")));
    }
    const std::string cluster = login("scram-sha-256").text();
    EXPECT_EQ(login_of_new_member("sslmode=verify-ca", cluster, "repl", "/p").get("sslrootcert"), "");
}

TEST(MemberLogin, UsesThePasswordOfThisHost) {
    const Conninfo copied = login_of_new_member("user=repl passfile=/lost", "user=repl password=x", "repl", "/p");
    EXPECT_EQ(copied.get("passfile"), "/p");
    EXPECT_EQ(copied.get("password"), "");
    EXPECT_EQ(login_of_new_member("user=repl password=own", "", "repl", "/p").get("password"), "own");
    EXPECT_EQ(login_of_first_member("user=repl sslcert=/c", "/p").get("passfile"), "");
}

TEST(Libraries, HaveOneNameInAllSpellings) {
    for (const char *list : {"pg_ha", "a,$libdir/pg_ha", " \"pg_ha\" ", "/opt/lib/pg_ha.so, b"})
        EXPECT_EQ(with_library(list, "pg_ha"), list);
    EXPECT_EQ(with_library("pg_hash", "pg_ha"), "pg_hash, pg_ha");
    EXPECT_EQ(path_entries(" \"/a, \"\"b\" , /c d ,"), (std::vector<std::string>{"/a, \"b", "/c d"}));
}

TEST(Settings, AreReadBackAsWritten) {
    const Settings settings = {{"a.b", "it's \\ # here"}, {"port", "5433"}};
    EXPECT_EQ(values_in(edit_settings("# comment\n\nWork_Mem 4MB # more\n", settings)),
              (Settings{{"a.b", "it's \\ # here"}, {"port", "5433"}, {"work_mem", "4MB"}}));
}

TEST(Settings, IncludeTheClustersFileAfterTheServersOwnValues) {
    const std::string begin = "port = 1\n# BEGIN pg_ha 00000000 (do not edit; use \"pg_hactl config\")\n";
    const std::string end = "include_if_exists = 'pg_ha.cluster.conf'\n# END pg_ha\n";
    const std::string first = with_include_block("port = 1", {{"a", "1"}, {"b", "1"}});
    EXPECT_EQ(first, begin + "a = '1'\nb = '1'\n" + end);
    EXPECT_EQ(with_include_block(first + "c = 3\n", {{"a", "2"}}), begin + "b = '1'\na = '2'\n" + end + "c = 3\n");
    EXPECT_THROW(with_include_block(begin, {}), Failure);
}

TEST(Settings, NameTheCluster) {
    EXPECT_EQ(cluster_name_in("telescope=a, scope = b"), "b");
    EXPECT_EQ(with_cluster_name("noloadbalance, scope=old", "new"), "scope=new, noloadbalance");
}

TEST(Paths, AreCanonicalAndQuoted) {
    EXPECT_EQ(absolute("/srv//a/../main/./"), "/srv/main");
    EXPECT_NE(start_command("/it's", "").find(R"( -D '/it'\''s' )"), std::string::npos);
}

TEST(SiteRules, NamesTheLinesOfAHostThatTheClusterPreempts) {
    const auto effect_on_last = [](const char *cluster, const char *host) -> std::string {
        const HbaRules own = hba_rules_in(host);
        const std::optional<RuleMatch> match = rule_preempting(hba_rules_in(cluster), own, own.size() - 1);
        return !match ? "none" : match->is_total ? "total" : "partial";
    };
    EXPECT_EQ(effect_on_last("host all all all reject", "host all ann 10.0.0.0/8 md5"), "total");
    EXPECT_EQ(effect_on_last("host all all all md5", "host all ann all reject"), "total");
    EXPECT_EQ(effect_on_last("host all all all ldap ldapserver=a", "host all ann all ldap ldapserver=b"), "total");
    EXPECT_EQ(effect_on_last("host all all 0.0.0.0/0 reject", "host all ann samenet md5"), "partial");
    EXPECT_EQ(effect_on_last("host all ann all md5\nhost all all all reject", "host all ann 10.0.0.0/8 md5"), "none");
    EXPECT_EQ(effect_on_last("host all bob all reject", "host all bob all reject\nhost all all all md5"), "none");
    EXPECT_EQ(effect_on_last("host all all 10.1.0.0/16 reject", "host all ann 10.2.0.0/16 md5"), "none");
}

TEST(SiteRules, ShowsALineWithoutItsPassword) {
    EXPECT_EQ(rule_text(hba_rules_in("host a,b \"c d\" 10.0.0.0 255.0.0.0 ldap ldapbindpasswd=x map=m").front()),
              "host a,b \"c d\" 10.0.0.0/8 ldap map=m");
}

TEST(SiteRules, ComparesWhatCertificatesMeanForClients) {
    const ClientTls of_shop = {"/CN=shop", "key", true, {"/CN=shop"}, {}};
    ServerTls primary = {of_shop, true, true, false};
    const auto differing = [&primary](const ClientTls &facts, bool has_list) {
        std::string names;
        for (const TlsDifference &difference : tls_differences({facts, has_list, false, false, "db2"}, primary, "db1"))
            names += difference.setting + (difference.is_certain ? "!" : "?");
        return names;
    };
    EXPECT_EQ(differing({"/CN=shop", "other", true, {"/CN=more", "/CN=shop"}, {}}, true), "");
    EXPECT_EQ(differing({"/CN=shop", "key", false, {"/CN=shop"}, {}}, true), "ssl_cert_file!");
    EXPECT_EQ(differing({}, false), "ssl_cert_file!ssl_ca_file!ssl_crl_file!");
    primary = {ClientTls{"/CN=shop", "key", false, {}, {}, {"db1.shop.test", "rw.shop.test"}}, false, false, false,
               "db1"};
    EXPECT_EQ(differing({"/CN=shop", "other", false, {}, {}, {"db2.shop.test", "rw.shop.test"}}, false), "");
    EXPECT_EQ(differing({"/CN=shop", "other", false, {}, {}, {"*.shop.test"}}, false), "");
    EXPECT_EQ(differing({"/CN=shop", "other", false, {}, {}, {"db2.shop.test"}}, false), "ssl_cert_file?");
    EXPECT_EQ(differing(primary.facts.value_or(of_shop), false), "ssl_cert_file?");
    primary = {ClientTls{"", "key", true, {"/CN=shop"}, {}}, true, false, false};
    EXPECT_EQ(differing({}, false), "ssl_cert_file?");
    primary.has_default_certificate = true;
    EXPECT_EQ(differing({}, false), "");
}

TEST(Refusals, ListsNestedReasonsOnceEach) {
    const auto fails = [](const char *text) { return [text] { throw Failure(text, "Fix it.", exit_unreachable); }; };
    try {
        check_all({fails("a"), [] {}, [&] { check_all({fails("b"), fails("a")}); }});
        ADD_FAILURE();
    } catch (const Failure &failure) {
        EXPECT_STREQ(failure.what(),
                     "there are 2 reasons for refusal:\n\n1. a\nHINT:  Fix it.\n\n2. b\nHINT:  Fix it.");
        EXPECT_EQ(failure.status(), exit_unreachable);
    }
}
