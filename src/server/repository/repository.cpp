// SPDX-License-Identifier: PostgreSQL
//
// Also ha_backup_probe(), by which pg_hactl tests a repository on each member. It runs pgBackRest with the user and the
// environment that archive_command gets.
#include "repository.hpp"

#include "driver/state_file.hpp"
#include "net/repository_transfer.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"

#include "shared/backend.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"
#include "shared/member_addresses.hpp"
#include "shared/shell.hpp"
#include "shared/shmem.hpp"

#include <array>
#include <chrono>

extern "C" {
#include "access/htup_details.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "utils/builtins.h"
#include "utils/guc.h"

PG_FUNCTION_INFO_V1(ha_backup_probe);
}

namespace pg_ha {

char *guc_backup_repository = nullptr;

namespace {

constexpr std::chrono::seconds probe_timeout{90};

// The readiness check lets pgBackRest give up a connection after 10 s, so that an error comes before this timeout.
constexpr std::chrono::seconds check_timeout{40};

constexpr const char *quiet_pgbackrest = R"(exec pgbackrest --config="$PG_HA_FILE" --log-level-console=off )"
                                         "--log-level-stderr=error --no-log-timestamp </dev/null ";

struct ProbeTimeout : std::runtime_error {
    ProbeTimeout() : std::runtime_error("pgBackRest did not finish in time") {}
};

char *second_repository_id = nullptr;

template <Which which> bool check_repository_id(char **value, void **, GucSource) {
    if (**value == '\0' || (is_repository_id(*value) && which_is(*value) == which))
        return true;
    GUC_check_errhint("\"pg_hactl backup setup\" sets this parameter.");
    return false;
}

std::string fetch_from_others(const std::string &id) {
    const PeerAccess peers = read_peers();
    return fetch_repository_text(peers.credentials, peers.members, id,
                                 [] { return ShutdownRequestPending != 0 || InterruptPending != 0; });
}

// The configuration file for one probe. One that the member does not keep is removed afterwards.
class ProbedFile {
public:
    ProbedFile(const std::string &id, bool keep) : path_(repository_path(state_directory(), id)) {
        if (os::exists(path_))
            return;
        std::string text = os::read_text(staged_repository_path(state_directory(), id));
        if (text.empty())
            text = fetch_from_others(id);
        is_temporary_ = !keep;
        if (is_temporary_)
            path_ += ".probe" + std::to_string(MyProcPid);
        write_repository_file(path_, text);
    }
    ~ProbedFile() {
        if (is_temporary_)
            ::unlink(path_.c_str());
    }
    ProbedFile(const ProbedFile &) = delete;
    ProbedFile &operator=(const ProbedFile &) = delete;
    ProbedFile(ProbedFile &&) = delete;
    ProbedFile &operator=(ProbedFile &&) = delete;

    [[nodiscard]] const std::string &path() const { return path_; }

private:
    std::string path_;
    bool is_temporary_ = false;
};

// Returns the command's output, or throws it. The values in `variables` are never parsed by the shell.
std::string run_probe_command(const std::string &command, const std::vector<std::string> &variables,
                              std::chrono::seconds timeout = probe_timeout) {
    const std::optional<ShellResult> result = run_shell_to_end(command, variables, timeout);
    if (!result)
        throw ProbeTimeout();
    if (result->status != 0)
        throw std::runtime_error(result->output.empty() ? "pgBackRest failed" : result->output);
    return result->output;
}

struct Probe {
    std::string version, listing, error;
};

// A marker is an empty stanza. The name of pg_hactl's own is that of `marker` before its last hyphen. The member writes
// only where it has found that one, so it creates no directory on a host that lacks the repository.
Probe probe_repository(const std::string &id, const std::string &marker, bool keep) {
    const std::string pgbackrest = quiet_pgbackrest;
    Probe probe;
    try {
        probe.version = run_probe_command("exec pgbackrest version", {});
        const ProbedFile file(id, keep);
        const std::string stanza = marker.empty() ? std::string(stanza_in(id)) : marker.substr(0, marker.rfind('-'));
        const std::vector<std::string> variables = {"PG_HA_FILE=" + file.path(), "PG_HA_STANZA=" + stanza,
                                                    "PG_HA_MARKER=" + marker, "PG_HA_DATA=" + std::string(DataDir),
                                                    "PG_HA_LOCKS=" + backup_directory(state_directory()) + "/lock"};
        probe.listing = run_probe_command(pgbackrest + R"(repo-ls "archive/$PG_HA_STANZA")", variables);
        if (!marker.empty() && !probe.listing.empty())
            run_probe_command(pgbackrest + R"(--lock-path="$PG_HA_LOCKS" --stanza="$PG_HA_MARKER" )"
                                           R"(--pg1-path="$PG_HA_DATA" --no-online stanza-create)",
                              variables);
    } catch (const std::runtime_error &error) {
        probe.error = error.what();
    }
    return probe;
}

// Empty unless the repository is a directory of this host.
std::string local_repository_in(const std::string &config) {
    const std::string option = "\nrepo1-path=";
    const std::size_t found = config.find(option);
    if (found == std::string::npos || config.find("\nrepo1-type=") != std::string::npos ||
        config.find("\nrepo1-host=") != std::string::npos)
        return "";
    const std::size_t begin = found + option.size();
    return config.substr(begin, config.find('\n', begin) - begin);
}

// Another program's output may be in any encoding.
Datum ascii_datum(std::string text) {
    std::ranges::replace_if(
        text, [](char c) { return c == '\0' || IS_HIGHBIT_SET(c); }, '?');
    Datum value = 0;
    guarded([&] { value = CStringGetTextDatum(text.c_str()); });
    return value;
}

} // namespace

void repository_define_setting() {
    DefineCustomStringVariable(repository_setting, "Names the configuration of the backup repository.",
                               "pg_hactl backup setup sets it. Empty means that pg_ha takes no backups.",
                               &guc_backup_repository, "", PGC_SIGHUP, GUC_SUPERUSER_ONLY,
                               check_repository_id<Which::first>, nullptr, nullptr);
    DefineCustomStringVariable(second_repository_setting, "Names the configuration of the second backup repository.",
                               "pg_hactl backup setup --second sets it. Empty means that there is none.",
                               &second_repository_id, "", PGC_SIGHUP, GUC_SUPERUSER_ONLY,
                               check_repository_id<Which::second>, nullptr, nullptr);
}

const char *repository_id(Which which) {
    return which == Which::first || guc_backup_repository[0] == '\0' ? guc_backup_repository : second_repository_id;
}

void repository_export_directory() {
    ::setenv(backup_directory_variable, backup_directory(state_directory()).c_str(), 1);
}

void ensure_repository_file(const std::string &id) {
    if (const std::string path = repository_path(state_directory(), id); !os::exists(path))
        write_repository_file(path, fetch_from_others(id));
}

// A child tests the directory too, because a network file system may hang.
const char *why_repository_is_unusable() {
    const std::string id = guc_backup_repository;
    const std::string file = repository_path(state_directory(), id);
    if (!os::exists(file))
        return "it lacks the configuration file of the backup repository";
    const std::string directory = local_repository_in(os::read_text(file));
    const std::vector<std::string> variables = {"PG_HA_FILE=" + file, "PG_HA_STANZA=" + std::string(stanza_in(id)),
                                                "PG_HA_PATH=" + directory};
    const char *reason = "pgBackRest is not installed";
    try {
        run_probe_command("exec pgbackrest version", {}, check_timeout);
        reason = "it cannot read the backup repository";
        const std::string list = std::string(quiet_pgbackrest) + R"(--io-timeout=10 repo-ls "archive/$PG_HA_STANZA")";
        if (run_probe_command(list, variables, check_timeout).find("archive.info") == std::string::npos)
            return "the backup repository is not mounted, or has lost the stanza";
        reason = "it cannot write to the backup repository";
        if (!directory.empty())
            run_probe_command(R"(test -w "$PG_HA_PATH/archive/$PG_HA_STANZA")", variables, check_timeout);
        return nullptr;
    } catch (const ProbeTimeout &) {
        return ShutdownRequestPending != 0 ? nullptr : "the backup repository does not answer";
    } catch (const std::runtime_error &) {
        return reason;
    }
}

} // namespace pg_ha

// An ERROR may leave from anywhere except run_cpp(), so nothing outside it has a destructor.
Datum ha_backup_probe(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    const char *id = text_to_cstring(PG_GETARG_TEXT_PP(0));
    const char *marker = text_to_cstring(PG_GETARG_TEXT_PP(1));
    const bool keep = PG_GETARG_BOOL(2);
    require_library();
    if (!is_repository_id(id) || (marker[0] != '\0' && !is_stanza_name(marker)))
        ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("invalid repository ID or marker"),
                        errhint("Run \"pg_hactl backup setup\".")));
    TupleDesc row = nullptr;
    if (get_call_result_type(fcinfo, nullptr, &row) != TYPEFUNC_COMPOSITE)
        elog(ERROR, "return type must be a row type");
    std::array<Datum, 3> values{};
    std::array<bool, 3> nulls{};
    const Failure failure = run_cpp([&] {
        const Probe probe = probe_repository(id, marker, keep);
        values = {ascii_datum(probe.version), ascii_datum(probe.listing), ascii_datum(probe.error)};
    });
    CHECK_FOR_INTERRUPTS();
    if (failure.failed)
        elog(ERROR, "could not test the backup repository: %s", failure.text);
    PG_RETURN_DATUM(HeapTupleGetDatum(heap_form_tuple(BlessTupleDesc(row), values.data(), nulls.data())));
}
