// SPDX-License-Identifier: PostgreSQL
#include "conninfo_value.hpp"

#include <iomanip>
#include <sstream>

namespace pg_ha {

std::string quote_conninfo(const std::string &value) {
    return (std::ostringstream() << std::quoted(value, '\'')).str();
}

} // namespace pg_ha
