// SPDX-License-Identifier: PostgreSQL
#include "host_name.hpp"

#include "addresses.hpp"

#include "os/strings.hpp"

#include <array>
#include <unistd.h>

namespace pg_ha {

std::string host_name() {
    std::array<char, 256> name{};
    ::gethostname(name.data(), name.size() - 1);
    return name.data();
}

std::string name_of_host(std::string host) {
    if (is_network(host + "/0"))
        std::replace_if(
            host.begin(), host.end(), [](char c) { return c == '.' || c == ':'; }, '-');
    return os::lower_case(host.substr(0, host.find('.')));
}

} // namespace pg_ha
