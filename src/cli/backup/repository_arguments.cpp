// SPDX-License-Identifier: PostgreSQL
#include "repository_arguments.hpp"

#include "cli/host/programs.hpp"
#include "os/strings.hpp"
#include "os/user_text.hpp"
#include "pgbackrest.hpp"

#include <unistd.h>

namespace pg_ha::cli {

void RepositoryArguments::declare(CommandLine &line) {
    line.option("repository", "LOCATION", changes.location,
                "a directory that all members share, ssh://USER@HOST/DIRECTORY, s3://BUCKET/PATH, "
                "azure://CONTAINER/PATH or gs://BUCKET/PATH");
    line.option("stanza", "NAME", stanza, "this cluster's name in the repository (default: main)");
    line.option("secrets", "FILE", secrets_file,
                "lines with s3-key= and s3-key-secret=, azure-account= and azure-key=, or gcs-key=, and for "
                "encryption cipher-pass=; - is standard input");
    line.option("s3-endpoint", "HOST[:PORT]", changes.s3_endpoint, "the S3 server (default: Amazon's)");
    line.option("s3-region", "REGION", changes.s3_region, "the bucket's region (default: us-east-1)");
    line.option("option,o", "NAME=VALUE", changes.options,
                "another option of pgBackRest; an empty value removes it; can be repeated");
}

void RepositoryArguments::check(const CommandLine &line) const {
    if (line.given("stanza") && !is_stanza_name(stanza))
        line.misuse("--stanza takes up to 63 letters, digits, hyphens and underscores");
    if ((line.given("repository") && changes.location.empty()) || (line.given("secrets") && secrets_file.empty()))
        line.misuse("--repository and --secrets must not be empty");
}

void RepositoryArguments::read_secrets() {
    if (!secrets_file.empty())
        changes.secrets =
            parse_secrets(secrets_file == "-" ? os::read_limited(STDIN_FILENO, "standard input", secrets_bytes_max)
                                              : os::read_limited(secrets_file, secrets_bytes_max));
}

void RepositoryArguments::check_names_source(const CommandLine &line, Which which) {
    if (const char *given = any_given(line); given != nullptr && !line.given("repository"))
        line.misuse(std::string("--") + given + " needs --repository");
    if (which == Which::second && line.given("repository"))
        line.misuse("--second cannot be combined with --repository, which can name either repository");
}

Repository RepositoryArguments::repository_in(const std::string &state_directory) const {
    return {state_directory,
            new_repository_id(stanza.empty() ? "main" : stanza, Which::first, newest_repository(state_directory)),
            changed_options({}, changes), true};
}

const char *RepositoryArguments::any_given(const CommandLine &line) {
    for (const char *name : {"repository", "stanza", "secrets", "s3-endpoint", "s3-region", "option"})
        if (line.given(name))
            return name;
    return nullptr;
}

std::string new_repository_id(const std::string &stanza, Which which, const std::optional<Repository> &newest) {
    auto time = static_cast<std::uint64_t>(std::time(nullptr));
    if (newest)
        time = std::max(time, newest->setup_time() + 1);
    std::string id = stanza + "-" + std::to_string(time) + "-";
    if (which == Which::second)
        id += second_repository_mark;
    return (id + os::to_hex(make_secret().keys.front())).substr(0, stanza.size() + repository_suffix_size);
}

// With its default timeout, pgBackRest retries a refused connection for minutes before it names the reason.
void require_reachable(const Repository &repository) {
    if (const std::string problem = version_problem(pgbackrest_version(), local_version() / 10000); !problem.empty())
        throw Failure(problem, "Install a newer one on all members, such as the package from apt.postgresql.org.");
    if (repository.option("repo1-type").empty() || !repository.option("io-timeout").empty())
        return;
    try {
        run_pgbackrest(repository, {"repo-ls", {"--io-timeout=5", "archive"}});
    } catch (const PgBackRestError &error) {
        throw Failure("this host cannot read " + repository.location() + ": " + error.what(),
                      "Check the endpoint, the bucket and the credentials. For a slow server, add -o io-timeout=60.");
    }
}

} // namespace pg_ha::cli
