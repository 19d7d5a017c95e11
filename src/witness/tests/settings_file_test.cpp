// SPDX-License-Identifier: PostgreSQL
//
// The configuration file: what is taken, what is refused, and that a refusal names its key.
#include "witness/settings_file.hpp"

#include "os/files.hpp"

#include <gtest/gtest.h>

#include <map>
#include <regex>

using namespace pg_ha;
using std::chrono::milliseconds;
using std::chrono::seconds;

namespace {

const std::string complete = "node_name = w\n"
                             "listen_addresses = 10.0.0.3\n"
                             "peers = 10.0.0.1, 10.0.0.2:7000\n"
                             "state_directory = /state\n"
                             "secret_file = /secret\n";

std::vector<WitnessSettings> parse(const std::string &text) { return parse_settings(text); }

std::string error_of(const std::string &text) {
    try {
        parse(text);
    } catch (const SettingsError &error) {
        return error.what();
    }
    return "";
}

} // namespace

TEST(SettingsFile, AFileWithoutSectionsIsOneCluster) {
    const auto all = parse("# a comment\n" + complete + "lease_duration = 3 s # behind a value\nheartbeat_interval = 100\ntrace = on\n");
    ASSERT_EQ(all.size(), 1u);
    EXPECT_EQ(all[0].section, "");
    EXPECT_EQ(all[0].advertise_address, "10.0.0.3") << "the address it listens on";
    EXPECT_EQ(all[0].peers, (std::vector<Endpoint>{{"10.0.0.1", 7432}, {"10.0.0.2", 7000}}));
    EXPECT_EQ(all[0].lease_duration, seconds(3));
    EXPECT_EQ(all[0].heartbeat_interval, milliseconds(100));
    const Settings core = core_settings(all[0], {1, 2});
    EXPECT_EQ(core.kind, MemberKind::witness);
    EXPECT_EQ(core.priority, 0);
    EXPECT_EQ(core.peer, (Endpoint{"10.0.0.3", 7432}));
    EXPECT_EQ(core.system_identifier, 0u);
    EXPECT_TRUE(core.tracing);
}

TEST(SettingsFile, SectionsAreClustersAndInheritWhatStandsAboveThem) {
    const auto all = parse("node_name = w\nlisten_addresses = 10.0.0.3\npeers = 10.0.0.1\nsecret_file = /a\n"
                           "[east]\nstate_directory = /east\n[west]\nstate_directory = /west\nport = 7433\nsecret_file = /b\n");
    ASSERT_EQ(all.size(), 2u);
    EXPECT_EQ(all[0].section, "east");
    EXPECT_EQ(all[0].port, 7432);
    EXPECT_EQ(all[0].secret_file, "/a");
    EXPECT_EQ(all[1].state_directory, "/west");
    EXPECT_EQ(all[1].port, 7433);
    EXPECT_EQ(all[1].secret_file, "/b");
    EXPECT_EQ(all[1].node_name, "w");
}

TEST(SettingsFile, ClustersMayNotShareADirectoryOrAPort) {
    const std::string twice = complete + "[a]\ntrace = on\n[b]\ntrace = on\n";
    EXPECT_NE(error_of(twice).find("state_directory \"/state\" is used twice"), std::string::npos) << error_of(twice);
    EXPECT_NE(error_of(twice).find("port 7432 is used twice"), std::string::npos);
}

TEST(SettingsFile, EveryMistakeIsNamedWithAHint) {
    const std::map<std::string, std::string> mistakes{
        {"node_name = W", "value \"W\" of \"node_name\""},
        {"port = 0", "value \"0\" of \"port\""},
        {"port = 65536", "\"port\""},
        {"port = 74x", "\"port\""},
        {"port =", "\"port\""},
        {"lease_duration = 2 hours", "\"lease_duration\""},
        {"lease_duration = -2s", "\"lease_duration\""},
        {"lease_duration = 100ms", "lease duration is out of range"},
        {"heartbeat_interval = 1s", "heartbeat interval is too long for the lease"},
        {"peers = a:b", "\"peers\""},
        {"peers = ,", "\"peers\""},
        {"trace = yes", "\"trace\""},
        {"state_directory = here", "\"state_directory\""},
        {"secret_file = secret", "\"secret_file\""},
        {"ssl_key_file = member.key", "\"ssl_key_file\""},
        {"advertise_address = a:7432", "\"advertise_address\""},
        {"advertise_adress = a", "unknown key \"advertise_adress\""},
        {"[a b]\nport = 7", "unusable section name"},
        {"no equals sign", "line 6: syntax error"},
        {"zone = 'a", "line 6: syntax error: unbalanced quotes"},
        {"zone = 'a' b", "unbalanced quotes"},
        {"advertise_address = *", "\"advertise_address\""},
    };
    for (const auto &[line, message] : mistakes) {
        std::string rest = complete; // without the good line of the same key
        const std::string key = line.substr(0, line.find(' ')) + " ";
        if (const std::size_t at = rest.find("\n" + key); at != std::string::npos)
            rest.erase(at + 1, rest.find('\n', at + 1) - at);
        else if (rest.starts_with(key))
            rest.erase(0, rest.find('\n') + 1);
        const std::string error = error_of(rest + line + "\n");
        EXPECT_NE(error.find(message), std::string::npos) << line << ": " << error;
        EXPECT_NE(error.find("HINT: "), std::string::npos) << line << ": " << error;
    }
}

TEST(SettingsFile, ReadsAFileAsPeopleSaveIt) {
    const auto with = [](const char *pattern, const char *instead) { return std::regex_replace(complete, std::regex(pattern), instead); };
    for (const std::string &text : {"\uFEFF" + complete, with("\n", "\r\n"), with("\n", "\r"), with("\n", " \t\n\n "), with("\n$", ""),
                                    with("= (.*)", "= '$1' # it's quoted"), with(" = (.*)", "=\"$1\""), complete + "zone = ''\nssl_ca_file = ''\n"})
        EXPECT_EQ(parse(text), parse(complete)) << text;
    EXPECT_EQ(parse(with("peers", "PEERS")), parse(complete));
    EXPECT_EQ(parse(complete + "ssl_ca_file = '/it''s#1'")[0].certificate.authorities, "/it's#1");
    EXPECT_EQ(parse(complete + "ssl_ca_file = /it's#1")[0].certificate.authorities, "/it's") << "a quote inside a value protects nothing";
}

TEST(SettingsFile, AnErrorIsShortAndShowsNoSecret) {
    const std::string key(64, 'a'), huge(100'000, 'x');
    for (const std::string &wrong : {"secret " + key, "ssl_key_file = " + key, key + " = 1", huge, huge + " = 1", "zone = " + huge,
                                     "[" + huge + "]\nport = 1", std::regex_replace(huge.substr(0, 1000), std::regex("x"), "x\n")}) {
        const std::string error = error_of(complete + wrong);
        EXPECT_NE(error, "");
        EXPECT_LT(error.size(), 3000u);
        EXPECT_EQ(error.find(key.substr(0, 16)), std::string::npos) << error;
    }
    EXPECT_NE(error_of(complete + std::string(1024 * 1024, '#')).find("is larger than 1048576 bytes"), std::string::npos);
}

TEST(SettingsFile, WhatIsMissingIsSaidAtOnce) {
    const std::string error = error_of("trace = off\n");
    for (const char *key : {"node_name", "peers", "state_directory", "secret_file", "advertise_address"})
        EXPECT_NE(error.find("key \"" + std::string(key) + "\" is missing"), std::string::npos) << key << "\n"
                                                                                                << error;
    EXPECT_NE(error_of(complete + "port = 7\nport = 8\n").find("given twice"), std::string::npos);
    EXPECT_NE(error_of(complete + "[west]\nport = 7\n[west]\nport = 8\n").find("given twice"), std::string::npos);
}

TEST(SettingsFile, AFileThatCannotBeReadIsAnErrorAndNoEmptyConfiguration) {
    for (const char *path : {"/nonexistent/file", "/", "/dev/null"})
        EXPECT_THROW(read_settings(path), SettingsError) << path;
}

TEST(SettingsFile, AReloadTakesWhatMayChangeAndNamesTheRest) {
    WitnessSettings running = parse(complete)[0];
    WitnessSettings fresh = running;
    fresh.peers = {{"a", 1}};
    fresh.lease_duration = seconds(5);
    fresh.certificate = {"/a.crt", "/a.key", "/ca.crt"};
    fresh.port = 7000;
    fresh.node_name = "other";
    EXPECT_EQ(take_reloadable(running, fresh), (std::vector<std::string>{"node_name", "port"}));
    EXPECT_EQ(running.peers, fresh.peers);
    EXPECT_EQ(running.certificate, fresh.certificate);
    EXPECT_EQ(running.lease_duration, seconds(5));
    EXPECT_EQ(running.port, 7432);
    EXPECT_EQ(running.node_name, "w");
}

TEST(SettingsFile, TheExampleLacksOnlyItsAddresses) {
    const std::string example = os::read_whole_file(PG_HA_SOURCE_DIR "/src/witness/pg_ha_witness.conf");
    EXPECT_NE(error_of(example), "");
    EXPECT_EQ(parse("peers = db1\nadvertise_address = w\n" + example).size(), 1u);
}
