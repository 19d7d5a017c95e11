// SPDX-License-Identifier: PostgreSQL
//
// The startup packet, the proofs of the router key, and SCRAM with the example of RFC 7677.
#include "core/release.hpp"
#include "model.hpp"
#include "os/user_text.hpp"

#include <gtest/gtest.h>

namespace pg_ha::router::model {
namespace {

using Kind = StartupPacket::Kind;

TEST(Startup, NoPrefixOfAPacketIsTakenForOne) {
    const std::string packet = login_packet(zero_terminated("user") + zero_terminated("app"));
    for (std::size_t size = 0; size < packet.size(); size++)
        EXPECT_EQ(parse_startup(packet.substr(0, size)).kind, Kind::incomplete);
    EXPECT_EQ(parse_startup(packet).user, "app");
}

TEST(Startup, AClientCannotPassTheRoutersOwnOption) {
    const StartupPacket packet = parse_startup(login_packet(zero_terminated(routing::startup_option) + '\0', 0x30002));
    EXPECT_EQ(packet.parameters, "");
    EXPECT_TRUE(packet.negotiation.starts_with('v'));
}

TEST(Startup, AnOversizedPacketIsRefusedByItsLength) {
    EXPECT_EQ(parse_startup(login_packet(std::string(startup_bytes_max, 'x')).substr(0, 4)).kind, Kind::invalid);
}

TEST(Startup, Protocol3_2NeedsNoNegotiation) {
    for (const std::uint32_t minor : {0, 1, 2, 3}) {
        const StartupPacket packet = parse_startup(login_packet("", 0x30000 + minor));
        EXPECT_EQ(packet.takes_long_key, minor >= 2);
        EXPECT_EQ(packet.negotiation.empty(), minor == 0 || minor == 2);
    }
}

TEST(Capabilities, TheRouterAnnouncesItsOwn) {
    const std::string sent = greeting("", {}, {});
    routing::Hello hello;
    ASSERT_TRUE(routing::decode_message(std::string_view(sent).substr(parse_startup(sent).size + header_bytes), hello));
    EXPECT_EQ(hello.capabilities, routing::own_capabilities);
    EXPECT_EQ(hello.release, library_version);
}

Error refusal_of_server_with(routing::Capabilities capabilities) {
    std::string bytes;
    put_routing(bytes, routing::Welcome{"cluster", "", capabilities});
    return read_welcome({routing::message_type, true, true, bytes}, {}).error.value_or(Error{});
}

TEST(Capabilities, AServerMayUseOnlyThoseThatWereAnnounced) {
    EXPECT_EQ(refusal_of_server_with(routing::own_capabilities).sqlstate, "");
    EXPECT_EQ(refusal_of_server_with(routing::own_capabilities | routing::Capabilities{1} << 63).sqlstate, "08001");
}

TEST(Capabilities, AServerNeedsEachOneOfRelease1_6) {
    EXPECT_EQ(refusal_of_server_with(0x7d3).sqlstate, "");
    for (const routing::Capabilities missing : {1, 2, 16, 64, 128, 256, 512, 1024})
        EXPECT_EQ(refusal_of_server_with(routing::own_capabilities & ~missing).sqlstate, "08004") << missing;
    EXPECT_EQ(refusal_of_server_with(0).message, too_old("the server", "1.3 or earlier"));
    EXPECT_EQ(refusal_of_server_with(0).hint, too_old_hint);
}

TEST(RouterKey, AServerMustProveTheKeyForThisConnection) {
    const Channel channel{.binding = "this connection", .key = routing::Key{1}};
    const auto is_accepted = [&channel](const std::string &proof) {
        std::string bytes;
        put_routing(bytes, routing::Welcome{"cluster", proof, routing::own_capabilities});
        return !read_welcome({routing::message_type, true, true, bytes}, channel).error;
    };
    EXPECT_TRUE(is_accepted(routing::server_proof({1}, "this connection")));
    EXPECT_FALSE(is_accepted(routing::server_proof({1}, "another one")));
    EXPECT_FALSE(is_accepted(routing::server_proof({2}, "this connection")));
    EXPECT_FALSE(is_accepted(routing::router_proof({1}, "this connection", "")));
    EXPECT_FALSE(is_accepted(""));
}

TEST(RouterKey, AFileIsReadAsPeopleSaveIt) {
    const std::vector<routing::Key> keys = {{0xab, 1}, {2}};
    const std::string text = routing::key_file_text(keys);
    EXPECT_EQ(routing::parse_key_file(text), keys);
    EXPECT_EQ(routing::parse_key_file("\xef\xbb\xbf AB" + text.substr(2, 62) + "\r\n\r\n").front(), keys[0]);
    EXPECT_THROW(routing::parse_key_file(text.substr(1)), os::TextError);
    EXPECT_THROW(routing::parse_key_file("\n"), os::TextError);
}

ScramExchange example_exchange() {
    return {"n=user,r=rOprNGfwEbeRWgbNEkqO",
            "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"};
}

TEST(Scram, MatchesTheExample) {
    ScramExchange exchange = example_exchange();
    const ScramKeys keys = keys_from_password("pen\u00adcil", exchange.server_first).value(); // with a soft hyphen
    ASSERT_TRUE(answer_challenge(exchange, keys, "n,,"));
    EXPECT_TRUE(exchange.client_final.ends_with(",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="));
    EXPECT_TRUE(server_is_genuine(exchange, keys, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="));
    EXPECT_FALSE(server_is_genuine(exchange, keys, "v="));
    const std::string secret = "WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:" + to_base64(keys.server_key.text());
    EXPECT_EQ(keys_from_exchange(exchange, secret).value().client_key.text(), keys.client_key.text());
    EXPECT_FALSE(keys_from_exchange(exchange, "X" + secret.substr(1)));
}

std::string authentication_request(std::uint32_t code, std::string_view data = "") {
    std::string body;
    routing::encode(body, code);
    return body.append(data);
}

TEST(Authentication, AServerThatBreaksOffScramIsNotBelieved) {
    Authentication login("app", false);
    Output out;
    login.begin_attempt({.nonce = "n"});
    ASSERT_FALSE(login.from_server(authentication_request(10, zero_terminated("SCRAM-SHA-256")), out));
    ASSERT_FALSE(login.from_client({'p', true, true, message('p', zero_terminated("pencil"))}, out));
    EXPECT_EQ(out.to_server.find("pencil"), std::string::npos);
    EXPECT_TRUE(login.from_server(authentication_request(0), out));
}

TEST(Authentication, TheCallerDerivesTheKeys) {
    Authentication login("app", false);
    Output out;
    login.begin_attempt({.nonce = "rOprNGfwEbeRWgbNEkqO"});
    login.from_server(authentication_request(10, zero_terminated("SCRAM-SHA-256")), out);
    login.from_client({'p', true, true, message('p', zero_terminated("pencil"))}, out);
    ASSERT_FALSE(login.from_server(authentication_request(11, example_exchange().server_first), out));
    ASSERT_TRUE(login.derivation());
    EXPECT_EQ(out.to_server.find(",p="), std::string::npos);
    EXPECT_TRUE(Authentication(login).from_server(authentication_request(0), out));
    login.derivation()->compute();
    EXPECT_FALSE(login.keys_derived(out));
    EXPECT_NE(out.to_server.find(",p="), std::string::npos);
}

TEST(Authentication, APasswordIsForgottenUnlessItShallBeKept) {
    for (const bool keep : {false, true}) {
        Authentication login("app", false);
        Output out;
        login.begin_attempt({});
        login.from_server(authentication_request(3), out);
        login.from_client({'p', true, true, message('p', zero_terminated("pencil"))}, out);
        login.finish(keep);
        login.begin_attempt({});
        EXPECT_EQ(login.from_server(authentication_request(3), out).has_value(), !keep);
    }
}

} // namespace
} // namespace pg_ha::router::model
