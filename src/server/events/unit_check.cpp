// SPDX-License-Identifier: PostgreSQL
#include "unit_check.hpp"

#include "os/files.hpp"
#include "os/strings.hpp"

#include <unistd.h>

namespace pg_ha {

namespace {

bool file_may_restart(const std::string &path) {
    if (::access(path.c_str(), R_OK) != 0)
        return os::exists(path);
    for (std::string line : os::lines_of(os::read_text(path))) {
        std::erase(line, ' ');
        if (line.starts_with("Restart=") && line != "Restart=no")
            return true;
    }
    return false;
}

bool unit_files_may_restart(const std::string &path) {
    const std::string drop_ins = path + ".d/";
    if (os::exists(drop_ins))
        for (const std::string &name : os::entries(drop_ins))
            if (name.ends_with(".conf") && file_may_restart(drop_ins + name))
                return true;
    return file_may_restart(path);
}

} // namespace

std::string cluster_of_own_unit() {
    const std::string groups = os::read_text("/proc/self/cgroup");
    const std::string prefix = "/postgresql@";
    const std::size_t start = groups.find(prefix);
    const std::size_t dash = groups.find('-', start);
    const std::size_t end = groups.find(".service\n", dash);
    if (end == std::string::npos)
        return "";
    const std::size_t version = start + prefix.size();
    return groups.substr(version, dash - version) + "/" + groups.substr(dash + 1, end - dash - 1);
}

bool unit_may_restart(const std::string &cluster) {
    const std::string unit = "postgresql@" + os::join(os::split(cluster, '/'), "-") + ".service";
    for (const char *root : {"/etc", "/run", "/lib"})
        for (const char *name : {unit.c_str(), "postgresql@.service", "service"})
            if (unit_files_may_restart(std::string(root) + "/systemd/system/" + name))
                return true;
    return false;
}

} // namespace pg_ha
