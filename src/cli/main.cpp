// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl: the cluster from the command line.  Every subcommand is short-lived and talks libpq; nothing
// here decides anything about the cluster.
//
// Exit status: 0 done (status: healthy), 1 failed (status: degraded), 2 no primary, 3 no server could be
// asked, 4 wrong command line.
#include "client/failure.hpp"
#include "os/process.hpp"
#include "subcommands.hpp"

#include <cstdlib>
#include <iostream>

using namespace pg_ha;

int main(int argc, char **argv) {
    if (const char *language = std::getenv("LC_ALL"))
        ::setenv("LANG", language, 1); // a new server's
    ::setenv("LC_ALL", "C", 1);        // the texts of the programs that we run are read
    try {
        const cli::Action action = cli::dispatch(cli::subcommands(), {argv + 1, argv + argc});
        os::listen_for_stop();
        return action();
    } catch (const cli::HelpText &help) {
        std::cout << help.text;
        return exit_done;
    } catch (const Failure &failure) {
        std::cerr << "pg_hactl: error: " << failure.what() << "\n";
        if (!failure.hint().empty())
            std::cerr << "HINT:  " << failure.hint() << "\n";
        return failure.status();
    } catch (const os::Stopped &) {
        std::cerr << "pg_hactl: error: interrupted\n";
        return exit_failed;
    } catch (const std::exception &error) {
        std::cerr << "pg_hactl: error: " << error.what() << "\n";
        return exit_failed;
    }
}
