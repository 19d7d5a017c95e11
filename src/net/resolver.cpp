// SPDX-License-Identifier: PostgreSQL
//
// Names to addresses without ever blocking the caller; see resolver.hpp.
#include "resolver.hpp"

#include "os/descriptor.hpp"
#include "os/signals_blocked.hpp"

#include <netdb.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <system_error>
#include <thread>

namespace pg_ha {

namespace asio = boost::asio;
using boost::asio::ip::tcp;

namespace {

constexpr auto lookup_interval = std::chrono::seconds(5);
constexpr std::size_t addresses_max = 8;

bool numeric_address(const std::string &host, asio::ip::address &out) {
    boost::system::error_code error;
    out = host == "localhost" ? asio::ip::address(asio::ip::address_v4::loopback()) : asio::ip::make_address(host, error);
    return !error;
}

bool ipv6_available() { return Fd(::socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0)).get() >= 0; }

Lookup ask_system(const std::string &host) {
    addrinfo hints{};
    hints.ai_socktype = SOCK_STREAM;
    hints.ai_flags = AI_ADDRCONFIG;
    addrinfo *found = nullptr;
    Lookup out;
    if (const int result = ::getaddrinfo(host.c_str(), nullptr, &hints, &found); result != 0) {
        out.error = ::gai_strerror(result);
        return out;
    }
    const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> guard(found, &::freeaddrinfo);
    for (const addrinfo *entry = found; entry != nullptr && out.addresses.size() < addresses_max; entry = entry->ai_next) {
        char text[NI_MAXHOST];
        if (::getnameinfo(entry->ai_addr, entry->ai_addrlen, text, sizeof(text), nullptr, 0, NI_NUMERICHOST) == 0)
            out.addresses.emplace_back(text);
    }
    if (out.addresses.empty())
        out.error = "no usable address";
    return out;
}

} // namespace

Resolver::Resolver(Endpoint endpoint, LookupFunction lookup)
    : endpoint_(std::move(endpoint)), lookup_(lookup ? std::move(lookup) : ask_system) {}

const tcp::endpoint *Resolver::next(bool failed) {
    if (take_result())
        failed = false; // what is new has not been tried
    if (failed && !addresses_.empty())
        index_ = (index_ + 1) % addresses_.size();
    if (addresses_.empty() || (failed && !numeric_ && index_ == 0))
        start_lookup();
    if (!addresses_.empty())
        return &addresses_[index_];
    return suggested_ && !error_.empty() ? &*suggested_ : nullptr;
}

bool Resolver::may_resolve_to(const tcp::endpoint &address) {
    if (addresses_.empty())
        next(false); // the name service may be back
    return !numeric_ && (addresses_.empty() || std::ranges::count(addresses_, address) > 0);
}

void Resolver::start_lookup() {
    asio::ip::address address;
    if (numeric_address(endpoint_.host, address)) {
        numeric_ = true;
        addresses_ = {tcp::endpoint(address, endpoint_.port)};
        return;
    }
    const auto now = std::chrono::steady_clock::now();
    if (background_.valid() || now < next_lookup_)
        return;
    next_lookup_ = now + lookup_interval;
    std::packaged_task<Lookup()> look([lookup = lookup_, host = endpoint_.host] {
        try {
            return lookup(host);
        } catch (...) {
            return Lookup{{}, "out of memory"};
        }
    });
    try {
        std::future<Lookup> result = look.get_future();
        const os::SignalsBlocked blocked; // PostgreSQL's handlers must run in the main thread
        std::thread(std::move(look)).detach();
        background_ = std::move(result);
    } catch (const std::system_error &busy) { // no thread to be had: a member that is not found now is asked for later
        error_ = busy.what();
    }
}

// True: there are addresses from a new lookup.
bool Resolver::take_result() {
    if (!background_.valid() || background_.wait_for(std::chrono::seconds(0)) != std::future_status::ready)
        return false;
    const Lookup result = background_.get();
    error_ = result.error;
    if (!error_.empty())
        return false; // addresses known from before stay: better an old address than none
    addresses_.clear();
    for (const std::string &text : result.addresses)
        if (asio::ip::address address; numeric_address(text, address))
            addresses_.emplace_back(address, endpoint_.port);
    index_ = 0;
    return !addresses_.empty();
}

std::vector<tcp::endpoint> listen_endpoints(const std::vector<std::string> &addresses, std::uint16_t port) {
    std::vector<tcp::endpoint> out;
    for (const std::string &host : addresses) {
        asio::ip::address address;
        if (host == "*")
            out.emplace_back(ipv6_available() ? tcp::v6() : tcp::v4(), port);
        else if (numeric_address(host, address))
            out.emplace_back(address, port);
        else
            throw std::system_error(EINVAL, std::generic_category(),
                                    "listen address \"" + host + "\" is not numeric, \"localhost\" or \"*\"");
    }
    return out;
}

} // namespace pg_ha
