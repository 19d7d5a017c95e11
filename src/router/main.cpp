// SPDX-License-Identifier: PostgreSQL
//
// pg_ha_router: one address for applications, whose sessions survive a change of primary. See docs/router.md.
//
// Exit status: 0 stopped, 1 failed, 2 invalid command line or unusable file.
#include "os/log.hpp"
#include "router.hpp"

#include <csignal>
#include <iostream>
#include <sys/prctl.h>

int main(int argc, char **argv) {
    using namespace pg_ha;
    std::signal(SIGPIPE, SIG_IGN);
    prctl(PR_SET_DUMPABLE, 0); // its memory has keys that are worth passwords
    open_log(false);
    try {
        std::string text;
        const std::vector<std::string> arguments(argv + 1, argv + argc);
        if (const std::optional<router::Options> options = router::parse_options(arguments, text))
            router::run_router(*options, arguments);
        std::cout << text;
        return 0;
    } catch (const router::UsageError &error) {
        std::cerr << "pg_ha_router: " << error.what() << "\n";
        return 2;
    } catch (const std::exception &error) {
        write_log(LogLevel::error, "", error.what());
        return 1;
    }
}
