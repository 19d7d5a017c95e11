// SPDX-License-Identifier: PostgreSQL
#include "refused_logins.hpp"

#include "os/log.hpp"
#include "router/protocol/startup.hpp"
#include "router/protocol/text.hpp"

#include <algorithm>

namespace pg_ha::router {

// All text that the client has chosen comes after its address, in quotes.
void note_refused_login(Counters &counters, const Address &client, std::string_view parameters, const Error &error) {
    const bool is_sqlstate = error.sqlstate.size() == 5 && std::ranges::all_of(error.sqlstate, [](char c) {
                                 return (c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z');
                             });
    const std::string sqlstate = is_sqlstate ? error.sqlstate : "08P01";
    counters.refused_logins[sqlstate]++;
    const std::string host = client.address().to_string();
    const PoolName name = pool_name_of(parameters);
    write_log(LogLevel::info, "",
              "login refused: host=" + host.substr(0, host.find('%')) + " port=" + std::to_string(client.port()) +
                  " sqlstate=" + sqlstate + " user=" + quoted_for_log(name.role) +
                  " database=" + quoted_for_log(name.database) + " message=" + quoted_for_log(error.message));
}

} // namespace pg_ha::router
