// SPDX-License-Identifier: PostgreSQL
#include "tool_conninfo.hpp"

#include "driver/conninfo_value.hpp"

#include <libpq-fe.h>

#include <memory>
#include <string_view>

namespace pg_ha {
inline namespace client {

// In front, so that what the administrator says holds.
std::string with_keepalives(const std::string &conninfo) {
    return "keepalives_idle=15 keepalives_interval=5 keepalives_count=6 tcp_user_timeout=60000 " + conninfo;
}

os::Command for_command_line(const std::string &program_option, const std::string &conninfo) {
    const std::unique_ptr<PQconninfoOption, void (*)(PQconninfoOption *)> options(
        ::PQconninfoParse(with_keepalives(conninfo).c_str(), nullptr), ::PQconninfoFree);
    std::string text;
    os::Environment environment;
    for (const PQconninfoOption *option = options.get(); option && option->keyword; option++) {
        if (!option->val)
            continue;
        if (std::string_view(option->keyword) == "password")
            environment["PGPASSWORD"] = option->val;
        else if (std::string_view(option->keyword) == "hostaddr" && option->val[0] == '\0')
            environment["PGHOSTADDR"].reset(); // the programs ignore an empty value, so it would not override the variable
        else
            text += (text.empty() ? "" : " ") + std::string(option->keyword) + "=" + quote_conninfo(option->val);
    }
    return {{program_option, text}, environment}; // empty: the string is none, and the program says that it cannot connect
}

} // namespace client
} // namespace pg_ha
