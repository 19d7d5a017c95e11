// SPDX-License-Identifier: PostgreSQL
#include "probe.hpp"

#include "os/process.hpp"
#include "os/strings.hpp"
#include "pgbackrest.hpp"

#include <iostream>
#include <random>

namespace pg_ha::cli {

namespace {

constexpr std::chrono::seconds marker_timeout{120};
constexpr const char *stanza_file = "archive.info";

bool lists_file(const std::string &listing, const std::string &name) {
    return ("\n" + listing).find("\n" + name + "\n") != std::string::npos;
}

struct MemberProbe {
    std::string listing;
    std::string problem;
};

MemberProbe probe_member(Cluster &cluster, const Address &member, const Parameters &arguments) {
    Connection connection = cluster.connect(member);
    const Answer answer = cluster.call(connection, "backup_probe", arguments);
    const std::string problem = version_problem(answer.text(0, "version"), connection.session.version() / 10000);
    return {answer.text(0, "listing"), problem.empty() ? pgbackrest_message(answer.text(0, "error")) : problem};
}

// pgBackRest backs up from the repository host, which therefore has to log in to whichever member is the primary.
std::string way_back_problem(const Repository &repository, const Address &member) {
    if (repository.option("repo1-host").empty())
        return "";
    try {
        version_from_repository_host(repository, member.host);
        return "";
    } catch (const Failure &failure) {
        return "the repository host cannot run pgBackRest as " + system_user_name() + "@" + member.host + ": " +
               failure.what() + " (SSH must give a shell in both directions, without a forced command)";
    }
}

// pgBackRest has no command that writes a file, so each marker is an empty stanza. That of this host has a random name,
// and that of a member adds a hyphen and a number.
class Markers {
public:
    Markers(const Repository &repository, const std::string &data_directory)
        : repository_(repository), data_argument_("--pg1-path=" + data_directory),
          own_("pg_ha-test-" + std::to_string(std::random_device()())) {}

    [[nodiscard]] std::string of_member(std::size_t member) const { return own_ + "-" + std::to_string(member); }

    // Returns pgBackRest's warnings.
    [[nodiscard]] std::string create_own() const {
        try {
            return run("stanza-create", {"--no-online", data_argument_}, own_, true);
        } catch (const PgBackRestError &error) {
            throw Failure("this host cannot write to " + repository_.location() + ": " + error.what(),
                          "Check the location and the credentials, and that the user " + system_user_name() +
                              " may write there.");
        }
    }

    [[nodiscard]] bool exists(const std::string &marker) const {
        return lists_file(run("repo-ls", {"archive/" + marker}), stanza_file);
    }

    void remove_all() const {
        for (const std::string &stanza : os::lines_of(run("repo-ls", {"archive"}))) {
            if (stanza != own_ && !stanza.starts_with(own_ + "-"))
                continue;
            (void)run("stop", {}, stanza);
            (void)run("stanza-delete", {"--force", data_argument_}, stanza);
        }
    }

private:
    [[nodiscard]] std::string run(const char *command, const std::vector<std::string> &arguments,
                                  const std::string &stanza = "", bool warnings = false) const {
        return run_pgbackrest(repository_, {.command = command,
                                            .arguments = arguments,
                                            .timeout = marker_timeout,
                                            .returns_warnings = warnings,
                                            .stanza = stanza});
    }

    const Repository &repository_;
    std::string data_argument_;
    std::string own_;
};

// One line for each member that fails.
std::string exchange_markers(Cluster &cluster, const std::vector<Address> &members, const Repository &repository,
                             const Markers &markers) {
    std::string problems;
    for (std::size_t i = 0; i < members.size(); i++) {
        const std::string marker = markers.of_member(i);
        auto [listing, problem] = probe_member(cluster, members[i], {repository.id, marker, "false"});
        if (problem.empty() && !lists_file(listing, stanza_file))
            problem = "it does not see a file that this host has written there, so the repository is not shared";
        if (problem.empty() && !markers.exists(marker))
            problem = "this host does not see a file that it has written there, so the repository is not shared";
        if (problem.empty())
            problem = way_back_problem(repository, members[i]);
        if (problem.empty())
            std::cout << "  " << members[i].name << " reads and writes it" << std::endl;
        else
            problems += "\n" + members[i].name + ": " + problem;
    }
    return problems;
}

} // namespace

void prove_shared_repository(Cluster &cluster, const std::vector<Address> &members, const Repository &repository,
                             const std::string &data_directory) {
    const Markers markers(repository, data_directory);
    const std::string warnings = markers.create_own();
    std::string problems;
    try {
        if (!warnings.empty()) // pgBackRest only warns of an option that it does not know
            throw Failure("pgBackRest does not accept the options: " + pgbackrest_message(warnings));
        problems = exchange_markers(cluster, members, repository, markers);
    } catch (const Failure &) {
        markers.remove_all();
        throw;
    }
    markers.remove_all();
    if (!problems.empty())
        throw Failure("not all members can use " + repository.location() + ":" + problems,
                      "Each member needs a recent pgBackRest and access to the same storage, because any of them may "
                      "become the primary.");
}

void prove_writable(const Repository &repository, const std::string &data_directory) {
    const Markers markers(repository, data_directory);
    (void)markers.create_own();
    markers.remove_all();
}

std::string archiving_problem(Cluster &cluster, const Address &member, const std::string &id, bool keep) {
    const MemberProbe probe = probe_member(cluster, member, {id, "", keep ? "true" : "false"});
    if (probe.problem.empty() && !lists_file(probe.listing, stanza_file))
        return "the stanza is missing from the repository as this member sees it";
    return probe.problem;
}

void warn_of_unusable_repository(const Conninfo &local) {
    try {
        Cluster cluster(local);
        Connection self = cluster.connect();
        const std::string id = repository_id_of(self.session);
        const Answer member = self.session.ask("SELECT * FROM " + self.schema + "ha_members WHERE is_self");
        const std::string problem = id.empty() ? "" : archiving_problem(cluster, address_of(member, 0), id, true);
        if (!problem.empty())
            std::cerr << "WARNING:  as the primary, this server could not archive WAL or take backups: " << problem
                      << "\nHINT:  Install pgBackRest here, and mount the repository or give access to it.\n";
    } catch (const Failure &) {
        os::leave_if_stopped(); // the login is no superuser's, and the readiness checks follow
    }
}

} // namespace pg_ha::cli
