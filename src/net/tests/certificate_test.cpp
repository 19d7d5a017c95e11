// SPDX-License-Identifier: PostgreSQL
//
// Certificates between members: whose count, whose do not, and the way from the secret to them and back.
#include "authority.hpp"
#include "net/certificate.hpp"
#include "support.hpp"

#include <openssl/pem.h>

#include <filesystem>
#include <fstream>
#include <csignal>
#include <ctime>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

namespace pg_ha::test {
namespace {

class Certificates : public testing::Test {
protected:
    Certificates() { std::filesystem::create_directories(path_ + "/other"); }
    ~Certificates() override { std::filesystem::remove_all(path_); }

    const std::string path_ = testing::TempDir() + "pg_ha_certificates." + std::to_string(::getpid());
    Authority company_ = make(path_), other_ = make(path_ + "/other");

    static Authority make(const std::string &path) {
        std::filesystem::create_directories(path);
        return Authority(path);
    }
    static std::shared_ptr<const Certificate> read(const CertificateFiles &files, const std::string &host = "127.0.0.1") {
        return read_certificate({"", files, host});
    }
    // Why it is refused, with the hint.
    static std::string refusal(const CertificateFiles &files, const std::string &host = "127.0.0.1") {
        try {
            read(files, host);
            return "";
        } catch (const CredentialError &error) {
            return std::string(error.what()) + " | " + error.hint();
        }
    }
    static ClusterSecret no_secret() { return {fixed_secret().cluster, {}}; }
    Credentials alone() { return {no_secret(), read(company_.issue())}; }
    Credentials both() { return {fixed_secret(), read(company_.issue())}; }
};

#define EXPECT_SAYS(part, text) EXPECT_NE(std::string::npos, (text).find(part)) << (text)

TEST_F(Certificates, AreRefusedWithTheReasonAndWhatToDo) {
    const CertificateFiles good = company_.issue();
    EXPECT_EQ("", refusal(good));
    EXPECT_SAYS("one of them is not set | Set all three", refusal({good.certificate, good.key, ""}));
    EXPECT_SAYS("could not read certificate file \"/nowhere\": No such file", refusal({"/nowhere", good.key, good.authorities}));
    EXPECT_SAYS("not a regular file", refusal({path_, good.key, good.authorities}));
    EXPECT_SAYS("cannot be used", refusal({good.certificate, company_.issue().key, good.authorities})) << "another's key";
    EXPECT_SAYS("has expired | Renew it", refusal(company_.issue({"IP:127.0.0.1", -2h, -1h})));
    EXPECT_SAYS("is not valid yet | Compare the clocks", refusal(company_.issue({"IP:127.0.0.1", 1h, 2h})));
    EXPECT_SAYS("is not a server certificate", refusal(company_.issue({"IP:127.0.0.1", -1h, 1h, "clientAuth"})));
    EXPECT_EQ("", refusal(company_.issue({"IP:127.0.0.1", -1h, 1h, ""})));
    CertificateFiles foreign = other_.issue();
    foreign.authorities = good.authorities;
    EXPECT_SAYS("is not trusted", refusal(foreign));
    ::chmod(good.key.c_str(), 0640);
    EXPECT_SAYS(::geteuid() == 0 ? "" : "can be read by others", refusal(good));
    ::chmod(good.key.c_str(), 0644);
    EXPECT_SAYS("can be read by others", refusal(good));
    std::ofstream(good.certificate) << "rubbish";
    ::chmod(good.key.c_str(), 0600);
    EXPECT_SAYS("certificate file \"" + good.certificate + "\" cannot be used", refusal(good));
}

TEST_F(Certificates, AreForTheHostsInTheirAlternativeName) {
    const CertificateFiles named = company_.issue({"DNS:db1.example.com,DNS:db2.example.com,IP:10.0.0.1,IP:2001:db8::1"});
    for (const char *host : {"db1.example.com", "DB2.example.com", "10.0.0.1", "2001:db8::1"})
        EXPECT_EQ("", refusal(named, host)) << host;
    EXPECT_SAYS("it is for \"db1.example.com\", \"db2.example.com\", \"10.0.0.1\", \"2001:db8::1\", but this member advertises \"db3\"", refusal(named, "db3"));
    EXPECT_SAYS("advertises \"10.0.0.2\"", refusal(named, "10.0.0.2"));
    EXPECT_SAYS("it is for \"*.example.com\", but", refusal(company_.issue({"DNS:*.example.com"}), "db1.example.com")) << "as on many a web server";
    EXPECT_SAYS("its subjectAltName has none", refusal(company_.issue({""}), "a host")) << "the common name";
}

TEST_F(Certificates, ShouldBeRenewedTwoWeeksBeforeTheirEndOrInTheLastFifthOfAShortLife) {
    const auto left = [this](std::chrono::seconds life) {
        const CertificateTimes times = read(company_.issue({"IP:127.0.0.1", -1s, life - 1s}))->times();
        return std::chrono::seconds(times.end - times.renew);
    };
    EXPECT_EQ(14 * 24h, left(365 * 24h));
    EXPECT_EQ(2h, left(10h));
}

TEST_F(Certificates, ChangeWithTheAuthoritiesInBetween) {
    const CertificateFiles files = company_.issue();
    const auto before = read(files);
    EXPECT_TRUE(*before == *read(files));
    std::ofstream(files.certificate, std::ios::app) << std::ifstream(files.authorities).rdbuf();
    const auto after = read(files);
    EXPECT_FALSE(*before == *after) << "one more";
    EXPECT_TRUE(*after == *read(files));
}

bool talk(TestNode &a, TestNode &b) {
    a.received.clear();
    b.received.clear();
    return until({&a, &b}, [&] {
        a.send(raw(b.options.self));
        b.send(raw(a.options.self));
        return a.heard_from(raw(b.options.self)) && b.heard_from(raw(a.options.self));
    });
}

TEST_F(Certificates, ProveMembersWithoutASecret) {
    const std::uint16_t port_1 = next_port(), port_2 = next_port();
    TestNode n1(1, port_1, {port_2}), n2(2, port_2, {port_1});
    n1.options.credentials = alone();
    n2.options.credentials = alone();
    n1.open();
    n2.open();
    ASSERT_TRUE(until({&n1, &n2}, [&] { return !n1.up.empty() && !n2.up.empty(); })) << n1.dump() << n2.dump();
    EXPECT_TRUE(talk(n1, n2));
    EXPECT_TRUE(n1.logged(", by certificate"));
    EXPECT_FALSE(n1.warned() || n2.warned()) << n1.dump() << n2.dump();

    TestNode secret(3, next_port(), {port_1}); // of the same cluster
    secret.open();
    ASSERT_TRUE(until({&n1, &n2, &secret}, [&] { return secret.warned() && n1.warned(); }));
    EXPECT_TRUE(n1.logged("it authenticates with the cluster secret, but this member accepts only certificates")) << n1.dump();
    EXPECT_TRUE(secret.logged("If the members use certificates, this one needs one, too")) << secret.dump();
    EXPECT_TRUE(secret.up.empty());
}

// Nobody takes the stranger in, nor does it take in anybody's place.
TEST_F(Certificates, OfStrangersOpenNothing) {
    struct Case {
        const char *what;
        CertificateFiles files;
        std::string host, here, there;
    };
    CertificateFiles foreign = other_.issue();
    const Case cases[] = {
        {"another host of the same company", company_.issue({"DNS:web1.example.com"}), "web1.example.com",
         "the certificate matches no member's host", "it refused this node: the certificate matches no member's host"},
        {"another authority", foreign, "127.0.0.1", "not trust", "its certificate is not trusted"},
    };
    for (const Case &each : cases) {
        SCOPED_TRACE(each.what);
        TestNode n1(1, next_port());
        n1.options.seeds = {{"127.0.0.1", 1}};
        n1.options.credentials = alone();
        n1.open();
        TestNode stranger(3, next_port(), {n1.options.port});
        stranger.options.credentials = {no_secret(), read(each.files, each.host)};
        stranger.open();
        ASSERT_TRUE(until({&n1, &stranger}, [&] { return stranger.warned() && n1.warned(); })) << n1.dump() << stranger.dump();
        EXPECT_TRUE(n1.logged(each.here)) << n1.dump();
        EXPECT_TRUE(stranger.logged(each.there)) << stranger.dump();
        EXPECT_TRUE(stranger.up.empty());
        stranger.send(1);
        until(
            {&n1, &stranger}, [] { return false; }, 50ms);
        EXPECT_FALSE(n1.heard_from(3));
    }
}

// It waits at a member's address.
TEST_F(Certificates, OfAnotherHostAreNotTakenFromWhoIsDialledEither) {
    const std::uint16_t port = next_port();
    TestNode impostor(2, port);
    impostor.options.credentials = {no_secret(), read(company_.issue({"DNS:web1.example.com"}), "web1.example.com")};
    TestNode n1(1, next_port(), {port});
    n1.options.credentials = alone();
    impostor.options.seeds = {{"127.0.0.1", 1}}; // knows n1's host
    impostor.open();
    n1.open();
    ASSERT_TRUE(until({&n1, &impostor}, [&] { return n1.warned(); }));
    EXPECT_TRUE(n1.logged("refused by this node: the certificate matches no member's host")) << n1.dump();
    EXPECT_TRUE(n1.up.empty());
}

TEST_F(Certificates, MembersAdmittedLaterAreExpected) {
    TestNode n1(1, next_port());
    n1.options.credentials = both();
    TestNode n2(2, next_port(), {n1.options.port}); // in no list of n1's
    n2.options.credentials = both();
    n1.open();
    n2.open();
    ASSERT_TRUE(until({&n1, &n2}, [&] { return !n2.up.empty(); })) << "the secret lets it in" << n2.dump();
    EXPECT_FALSE(n2.logged("by certificate"));
    Member member;
    member.id = static_cast<NodeId>(2);
    member.peer = {"127.0.0.1", n2.options.port};
    n1.runtime.set_peers({member});
    ASSERT_TRUE(until({&n1, &n2}, [&] { return !n1.up.empty(); }));
    EXPECT_TRUE(n1.logged("by certificate")) << n1.dump();
}

TEST_F(Certificates, ReplaceTheSecretAndGiveWayToItWhileNodesTalk) {
    const std::uint16_t port_1 = next_port(), port_2 = next_port();
    TestNode n1(1, port_1, {port_2}), n2(2, port_2, {port_1});
    n1.open();
    n2.open();
    ASSERT_TRUE(until({&n1, &n2}, [&] { return !n1.up.empty() && !n2.up.empty(); })) << n1.dump() << n2.dump();
    const Credentials both_1 = both(), both_2 = both(), alone_1 = {no_secret(), both_1.certificate}, alone_2 = {no_secret(), both_2.certificate};
    const auto all_up = [&](std::size_t times_1, std::size_t times_2) {
        return until({&n1, &n2}, [&] { return n1.up.size() >= times_1 && n2.up.size() >= times_2; }) && talk(n1, n2);
    };
    n1.runtime.set_credentials(both_1);
    ASSERT_TRUE(all_up(2, 2)) << "the other has none yet" << n1.dump() << n2.dump();
    EXPECT_EQ(std::vector<std::string>{"n2"}, n1.runtime.without_certificate());
    n2.runtime.set_credentials(both_2);
    ASSERT_TRUE(all_up(3, 3)) << n1.dump() << n2.dump();
    EXPECT_TRUE(n1.runtime.without_certificate().empty()) << n1.dump();
    EXPECT_TRUE(n2.runtime.without_certificate().empty()) << n2.dump();

    const std::size_t before = n1.up.size() + n2.up.size();
    n1.runtime.set_credentials(alone_1);
    n2.runtime.set_credentials(alone_2);
    n1.runtime.set_credentials({no_secret(), read(company_.issue())});
    ASSERT_TRUE(talk(n1, n2));
    EXPECT_EQ(before, n1.up.size() + n2.up.size()) << "no link ends, neither with the secret nor for a renewed certificate" << n1.dump() << n2.dump();

    n1.runtime.set_credentials(both_1);
    n2.runtime.set_credentials({fixed_secret(), nullptr});
    ASSERT_TRUE(until({&n1, &n2}, [&] { return n1.up.size() + n2.up.size() >= before + 2; })) << n1.dump() << n2.dump();
    ASSERT_TRUE(talk(n1, n2));
    n1.runtime.set_credentials({fixed_secret(), nullptr});
    ASSERT_TRUE(talk(n1, n2));
    EXPECT_TRUE(n1.gone.empty() && n2.gone.empty()) << "nobody was taken for dead";
}

// An authority that is not trusted any more: what it signed proves nothing, also on links that stand.
TEST_F(Certificates, EndWithTheirAuthority) {
    const std::uint16_t port_1 = next_port(), port_2 = next_port();
    TestNode n1(1, port_1), n2(2, port_2, {port_1});
    n1.options.seeds = {{"127.0.0.1", 1}};
    n1.options.credentials = alone();
    n2.options.credentials = alone();
    n1.open();
    n2.open();
    ASSERT_TRUE(until({&n1, &n2}, [&] { return !n2.up.empty(); }));
    n1.runtime.set_credentials({no_secret(), read(other_.issue())});
    ASSERT_TRUE(until({&n1, &n2}, [&] { return n2.warned(); })) << n2.dump();
    EXPECT_EQ(1U, n2.up.size()) << n2.dump();
}

// Connects again and again, as a client of TLS does, until it is killed.
class Flood {
public:
    explicit Flood(std::uint16_t port) {
        EXPECT_EQ(0, ::pipe2(served_, O_NONBLOCK));
        pid_ = ::fork();
        if (pid_ != 0)
            return;
        SSL_CTX *context = SSL_CTX_new(TLS_client_method());
        while (::getppid() != 1) {
            const int fd = tcp_connect(port);
            if (fd < 0)
                continue;
            ::fcntl(fd, F_SETFL, 0);
            const SslPtr ssl(SSL_new(context));
            SSL_set_fd(ssl.get(), fd);
            if (SSL_connect(ssl.get()) == 1)
                (void)!::write(served_[1], "", 1);
            ::close(fd);
        }
        ::_exit(0);
    }
    ~Flood() {
        ::kill(pid_, SIGKILL);
        ::waitpid(pid_, nullptr, 0);
        ::close(served_[0]);
        ::close(served_[1]);
    }
    // Handshakes since the last call.
    int served() {
        char bytes[65536];
        return static_cast<int>(std::max<ssize_t>(::read(served_[0], bytes, sizeof(bytes)), 0));
    }

private:
    int served_[2];
    pid_t pid_;
};

double used_seconds() {
    timespec used{};
    ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    return static_cast<double>(used.tv_sec) + static_cast<double>(used.tv_nsec) / 1e9;
}

// That one signature costs, however busy the machine is.
double seconds_to_sign(const std::string &key_file) {
    std::FILE *file = std::fopen(key_file.c_str(), "r");
    const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key(PEM_read_PrivateKey(file, nullptr, nullptr, nullptr), &EVP_PKEY_free);
    std::fclose(file);
    const double begin = used_seconds();
    constexpr int times = 100;
    for (int i = 0; i < times; ++i) {
        const std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> work(EVP_MD_CTX_new(), &EVP_MD_CTX_free);
        unsigned char signature[1024];
        std::size_t size = sizeof(signature);
        EXPECT_EQ(1, EVP_DigestSignInit(work.get(), nullptr, EVP_sha256(), nullptr, key.get()));
        EXPECT_EQ(1, EVP_DigestSign(work.get(), signature, &size, signature, 100));
    }
    return (used_seconds() - begin) / times;
}

TEST_F(Certificates, LeaveTimeForHeartbeatsWhenStrangersFloodThePort) {
    const CertificateFiles files = company_.issue({"IP:127.0.0.1", -1h, 1h, "serverAuth", 3072});
    const std::uint16_t port = next_port();
    Flood flood(port);
    TestNode n1(1, port);
    n1.options.credentials = {no_secret(), read(files)};
    n1.open();
    ASSERT_TRUE(until({&n1}, [&] { return flood.served() > 0; }));
    until(
        {&n1}, [] { return false; }, 1s);
    const int served = flood.served();
    EXPECT_LT(served * seconds_to_sign(files.key), 0.4) << served << " in a second";
}

TEST_F(Certificates, AreRevokedWithTheirIntermediateCa) {
    std::filesystem::create_directories(path_ + "/department");
    Authority department(path_ + "/department", company_);
    const CertificateFiles below = department.issue(), beside = company_.issue();
    EXPECT_EQ("", refusal(below)) << "no CA has published a CRL";
    company_.revoke({department.certificate_file(), "", below.authorities}, 1h);
    EXPECT_SAYS("has been revoked", refusal(below));
    EXPECT_EQ("", refusal(beside));
}

TEST_F(Certificates, AreCheckedAgainstACrlThatIsNotValidYet) {
    const CertificateFiles stolen = company_.issue(), good = company_.issue();
    company_.revoke(stolen, 2h, 1h);
    EXPECT_EQ("", refusal(good));
    EXPECT_SAYS("has been revoked", refusal(stolen));
}

TEST_F(Certificates, CanBeRevoked) {
    const CertificateFiles stolen = company_.issue(), good = company_.issue();
    const std::uint16_t port = next_port();
    TestNode n1(1, port), thief(3, next_port(), {port});
    n1.options.seeds = {{"127.0.0.1", 1}};
    n1.options.credentials = {no_secret(), read(good)};
    thief.options.credentials = {no_secret(), read(stolen)};
    n1.open();
    thief.open();
    ASSERT_TRUE(until({&n1, &thief}, [&] { return !thief.up.empty(); })) << thief.dump();
    company_.revoke(stolen, -1h); // a list that should have been followed by another
    EXPECT_EQ("", refusal(good));
    EXPECT_SAYS("has been revoked", refusal(stolen));
    n1.runtime.set_credentials({no_secret(), read(good)});
    ASSERT_TRUE(until({&n1, &thief}, [&] { return thief.warned(); })) << thief.dump();
    EXPECT_TRUE(n1.logged("its certificate has been revoked")) << n1.dump();
    TestNode n2(2, next_port(), {port});
    n2.options.credentials = {no_secret(), read(company_.issue())};
    n2.open();
    EXPECT_TRUE(until({&n1, &n2}, [&] { return !n2.up.empty(); })) << "a late list refuses nobody else" << n2.dump();
    EXPECT_EQ(1U, thief.up.size());
}

TEST_F(Certificates, ABadReloadLeavesWhatWasThere) {
    const std::string secret = path_ + "/secret";
    write_secret(secret, fixed_secret());
    CredentialFiles files{secret, company_.issue(), "127.0.0.1"};
    std::vector<std::string> told;
    const auto tell = [&told](const std::string &what, const std::string &hint) { told.push_back(what + " | " + hint); };
    const Credentials first = read_credentials(files);
    EXPECT_EQ(first, reread_credentials(first, files, tell)) << "nothing has changed";
    EXPECT_TRUE(told.empty());

    const CertificateFiles good = std::exchange(files.certificate, company_.issue({"IP:127.0.0.1", -2h, -1h}));
    EXPECT_EQ(first, reread_credentials(first, files, tell));
    EXPECT_SAYS("this member's certificate was not reloaded: certificate file", told.back());
    EXPECT_SAYS("has expired | Renew it", told.back());

    std::ofstream(secret) << text_of(no_secret());
    files.certificate = {};
    EXPECT_EQ(first, reread_credentials(first, files, tell)) << "nothing would be left";
    EXPECT_SAYS("the secret and the certificate were not reloaded", told.back());
    EXPECT_THROW(read_credentials(files), CredentialError);

    files.certificate = good;
    EXPECT_EQ((Credentials{no_secret(), first.certificate}), reread_credentials(first, files, tell));
    EXPECT_SAYS("the cluster's secret has changed: 0 accepted now", told.back());
    files.certificate = company_.issue();
    EXPECT_NE(first.certificate, reread_credentials(first, files, tell).certificate);
    EXPECT_SAYS("this member authenticates with a certificate that is valid until 20", told.back());
}

} // namespace
} // namespace pg_ha::test
