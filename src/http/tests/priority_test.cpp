// SPDX-License-Identifier: PostgreSQL
//
// Readers of documents cannot delay a health check. All requests wait at the port before the server starts, so the
// order of the answers does not depend on timing.
#include "http/server.hpp"

#include <gtest/gtest.h>

#include <array>
#include <csignal>
#include <netinet/in.h>
#include <sys/socket.h>
#include <thread>
#include <unistd.h>

namespace pg_ha {
namespace {

class CountingSource final : public HttpSource {
public:
    CountingSource() { view_.leads = true; }
    const HttpView &look() override {
        event_reads_before_check = event_reads;
        return view_;
    }
    std::vector<HistoryEntry> history() override { return {}; }
    std::vector<ServerEvent> events(std::size_t most) override {
        constexpr std::size_t kept = 1000;
        ++event_reads;
        full_event_reads += most >= kept ? 1 : 0;
        std::vector<ServerEvent> newest(std::min(most, kept));
        for (std::size_t i = 0; i < newest.size(); ++i)
            newest[i].number = kept - newest.size() + i + 1;
        return newest;
    }

    int event_reads = 0, full_event_reads = 0, event_reads_before_check = -1;

private:
    HttpView view_;
};

int send_request(int listener, const std::string &path) {
    sockaddr_in address{};
    socklen_t size = sizeof(address);
    EXPECT_EQ(::getsockname(listener, reinterpret_cast<sockaddr *>(&address), &size), 0);
    const int connection = ::socket(AF_INET, SOCK_STREAM, 0);
    const std::string request = "GET " + path + " HTTP/1.1\r\n\r\n";
    EXPECT_EQ(::connect(connection, reinterpret_cast<sockaddr *>(&address), size), 0);
    EXPECT_EQ(::write(connection, request.data(), request.size()), static_cast<ssize_t>(request.size()));
    return connection;
}

std::string read_response(int connection) {
    std::string response;
    std::array<char, 65536> piece{};
    for (ssize_t size = 0; (size = ::read(connection, piece.data(), piece.size())) > 0;)
        response.append(piece.data(), static_cast<std::size_t>(size));
    ::close(connection);
    return response;
}

TEST(Priority, ACheckOvertakesReadersOfTheEvents) {
    const std::vector<int> listeners = listen_for_http({"127.0.0.1"}, 0);
    std::array<int, 20> readers{};
    for (int &reader : readers)
        reader = send_request(listeners[0], "/events");
    const int check = send_request(listeners[0], "/primary");

    CountingSource source;
    std::thread server([&] { serve_http({listeners, nullptr}, source); });
    EXPECT_TRUE(read_response(check).starts_with("HTTP/1.1 200"));
    for (const int reader : readers) {
        const std::string response = read_response(reader);
        EXPECT_TRUE(response.find("{\"number\":1000,") != std::string::npos && response.ends_with("}]\n"));
    }
    EXPECT_EQ(std::raise(SIGTERM), 0);
    server.join();

    EXPECT_EQ(source.event_reads_before_check, 0);
    EXPECT_EQ(source.full_event_reads, 1) << "the document is built once";
}

} // namespace
} // namespace pg_ha
