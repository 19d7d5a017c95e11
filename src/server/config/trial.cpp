// SPDX-License-Identifier: PostgreSQL
#include "trial.hpp"

#include "config.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "routing/router_key.hpp"
#include "rules.hpp"
#include "server.hpp"
#include "shared/child.hpp"
#include "shared/compat.hpp"
#include "shared/guc.hpp"
#include "shared/health.hpp"
#include "shared/workers.hpp"

extern "C" {
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/lwlock.h"
#include "storage/pg_shmem.h"
#include "utils/builtins.h"
}

#include <csignal>
#include <fcntl.h>
#include <filesystem>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

namespace pg_ha::config {

namespace {

// In the environment of the trial server. The value is "load" if it is to load the libraries of sessions, too.
constexpr char trial_variable[] = "PG_HA_CONFIG_TRIAL";
constexpr char values_file[] = "values";
constexpr char missing_workers_key[] = "missing workers"; // in that file
constexpr uint64 trial_timeout_ns = 20 * second_ns;

bool any_changed(const Names &changed, std::initializer_list<const char *> prefixes) {
    return std::ranges::any_of(prefixes, [&changed](const char *prefix) {
        const auto next = changed.lower_bound(prefix);
        return next != changed.end() && next->starts_with(prefix);
    });
}

void write_scratch_file(const std::string &path, const std::string &text) {
    const Fd file(open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600));
    if (file.get() < 0 || !write_at(file.get(), text, 0))
        fail("write file", path);
}

// ---- in the trial server ----

shmem_request_hook_type hook_before_trial = nullptr;

// Stands for a worker that starts on demand, and so gets a slot only after those of all libraries.
void register_placeholder_worker(const char *name) {
    BackgroundWorker worker = {};
    strlcpy(worker.bgw_name, name, BGW_MAXLEN);
    strlcpy(worker.bgw_library_name, "postgres", BGW_MAXLEN); // no other library may register a worker this late
    worker.bgw_flags = BGWORKER_SHMEM_ACCESS;
    register_or_note_missing(&worker);
}

// All of shared_preload_libraries are loaded by now.
void report_trial() {
    if (hook_before_trial != nullptr)
        hook_before_trial();
    if (const char *mode = getenv(trial_variable); mode != nullptr && strcmp(mode, "load") == 0) {
        process_session_preload_libraries();
        if (const char *archiver = GetConfigOption("archive_library", false, false); archiver[0] != '\0')
            load_file(archiver, false);
    }
    register_placeholder_worker("pg_ha config");
    register_placeholder_worker("pg_ha scanner");
    raise_on_failure([] {
        Fields fields = {missing_workers_key, std::to_string(missing_workers().count)};
        for (const std::string &name : examined_settings())
            fields.insert(fields.end(), {name, running_value(name)});
        write_scratch_file(values_file, pack(fields));
    });
}

// ---- in the process that runs it ----

std::string in_data_directory(const std::string &path) {
    return path.empty() || path.starts_with('/') ? path : std::string(DataDir) + "/" + path;
}

std::string trial_settings(const Lines &lines) {
    Lines all = {{"ssl_cert_file", "server.crt"}, {"ssl_key_file", "server.key"}}; // the defaults
    all.insert(all.end(), lines.begin(), lines.end());
    std::string text;
    for (const Line &line : all) {
        const bool is_path =
            line.name.starts_with("ssl_") && (line.name.ends_with("_file") || line.name.ends_with("_dir"));
        text += setting_line(line.name, is_path ? in_data_directory(line.value) : line.value);
    }
    return text;
}

bool is_turned_on(const Lines &lines, const char *name) {
    const Line *line = last_line(lines, name);
    bool is_on = false;
    return line != nullptr && parse_bool(line->value.c_str(), &is_on) && is_on;
}

class Trial {
public:
    explicit Trial(const Lines &lines) : directory_(std::string(state_directory()) + "/config_trial") {
        std::filesystem::remove_all(directory_);
        if (mkdir(directory_.c_str(), 0700) != 0 || mkdir(path("global").c_str(), 0700) != 0)
            fail("create directory", directory_);
        write_scratch_file(path("PG_VERSION"), PG_MAJORVERSION "\n");
        write_scratch_file(path("postgresql.auto.conf"), "");
        write_scratch_file(path("postgresql.conf"), trial_settings(lines));
        std::string control;
        guarded([] { LWLockAcquire(ControlFileLock, LW_SHARED); });
        const Failure failure = run_cpp([&control] { control = os::read_whole_file("global/pg_control"); });
        guarded([] { LWLockRelease(ControlFileLock); });
        if (failure.failed)
            throw std::runtime_error(failure.text);
        write_scratch_file(path("global/pg_control"), control);
    }

    ~Trial() {
        if (child_ > 0) {
            kill(-child_, SIGKILL);
            kill(child_, SIGKILL);
            waitpid(child_, nullptr, 0);
        }
        std::error_code ignored;
        std::filesystem::remove_all(directory_, ignored);
    }

    Trial(const Trial &) = delete;
    Trial &operator=(const Trial &) = delete;

    // Returns false if the server has refused to start.
    bool run(bool with_ssl, bool with_session_libraries) {
        Fields arguments = {my_exec_path,
                            "-C",
                            "shared_memory_size",
                            "-D",
                            directory_,
                            "--data_directory=" + directory_,
                            "--log_line_prefix=",
                            "--log_destination=stderr",
                            "--log_error_verbosity=default",
                            "--log_min_messages=warning"};
        if (!with_ssl)
            arguments.emplace_back("--ssl=off");
        start(arguments, with_session_libraries ? "load" : "");
        int status = 0;
        for (const uint64 end = boot_now_ns() + trial_timeout_ns; waitpid(child_, &status, WNOHANG) == 0; pause_ms(2))
            if (boot_now_ns() > end)
                throw TrialTimeout("a trial start of the server did not end within 20 s", "",
                                   "Check the load of the host, and whether a library or a command waits for input.");
        child_ = 0;
        return WIFEXITED(status) && WEXITSTATUS(status) == 0;
    }

    std::string errors() const {
        const std::string text = os::read_text(path("errors"));
        return text.substr(0, text.find_last_not_of('\n') + 1);
    }

    long shared_memory_mb() const {
        const std::string output = "\n" + os::read_text(path("output")); // a library may have printed before
        return std::strtol(output.c_str() + output.rfind('\n', output.size() - 2) + 1, nullptr, 10);
    }

    // Empty if pg_ha was not loaded.
    Settings values() const {
        const Fields fields = unpack(os::read_text(path(values_file)));
        Settings values;
        for (std::size_t i = 0; i + 1 < fields.size(); i += 2)
            values[fields[i]] = fields[i + 1];
        return values;
    }

private:
    std::string path(const char *name) const { return directory_ + "/" + name; }

    void start(const Fields &arguments, const std::string &mode) {
        const Fd output(creat(path("output").c_str(), 0600)), errors(creat(path("errors").c_str(), 0600));
        if (output.get() < 0 || errors.get() < 0)
            fail("create a file in", directory_);
        child_ = start_program({.arguments = arguments,
                                .variables = {trial_variable + ("=" + mode)},
                                .has_own_session = true,
                                .death_signal = SIGKILL,
                                .streams = {output.get(), errors.get()}});
        if (child_ < 0)
            fail("start program", my_exec_path);
    }

    std::string directory_;
    pid_t child_ = 0;
};

// Where wal_level = replica can decode, pg_ha still needs the level logical to let a slot fail over.
Needs member_needs() {
    const std::string needs_logical = decodes_on_demand ? "failover" : "plugin IS NOT NULL";
    const std::string counts = "SELECT pg_catalog.count(*), pg_catalog.count(*) FILTER (WHERE " + needs_logical +
                               "), (SELECT pg_catalog.count(*) FROM pg_catalog.pg_prepared_xacts) "
                               "FROM pg_catalog.pg_replication_slots";
    const Fields row = query_catalogs(counts.c_str()).at(0);
    return {static_cast<long>(data_members().size()), std::stol(row[0]), std::stol(row[1]), std::stol(row[2]),
            is_used_by_routers(5 * second_ns)};
}

// The running server returns its own share at the restart, so only the growth has to be available now.
void check_shared_memory(long wanted_mb, bool huge) {
    constexpr long mb = 1024L * 1024;
    const bool holds_its_kind = !huge || running_value("huge_pages") == "on";
    const long growth_mb = wanted_mb - (holds_its_kind ? std::stol(running_value("shared_memory_size")) : 0);
    if (growth_mb <= 0)
        return;
    const std::string message = "the server would need " + std::to_string(wanted_mb) + " MB of shared memory";
    const double host_mb = own_resources()[Resource::memory_size] / mb;
    if (static_cast<double>(wanted_mb) > host_mb)
        throw Refusal(message, "It may use " + std::to_string(std::lround(host_mb)) + " MB of memory in all.",
                      "Lower shared_buffers, max_connections or max_locks_per_transaction.");
    Size page = mb;
    int flags = 0;
    if (huge)
        guarded([&] { GetHugePageSize(&page, &flags); });
    const std::size_t bytes = TYPEALIGN(page, growth_mb * mb); // munmap() refuses a part of a huge page
    void *memory = mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS | flags, -1, 0);
    if (memory == MAP_FAILED)
        throw Refusal(message, std::string("The kernel refuses that much") + (huge ? " in huge pages." : "."),
                      huge ? "Raise vm.nr_hugepages, or use huge_pages = try." : "Lower shared_buffers.");
    munmap(memory, bytes);
}

// The server creates the last part of log_directory itself, and stops if it cannot open its log file.
void check_log_file(const Settings &values) {
    const std::string directory = in_data_directory(values.at("log_directory"));
    const std::string file = directory + "/" + values.at("log_filename");
    const bool is_created = access(directory.c_str(), F_OK) != 0 && parent_of(file) == directory;
    const std::string needed =
        is_created ? parent_of(directory.substr(0, directory.find_last_not_of('/') + 1)) : parent_of(file);
    if (values.at("log_filename").empty() || access((needed + "/.").c_str(), W_OK | X_OK) != 0)
        throw Refusal("the server could not create its log file " + in_quotes(file), "",
                      "Create the directory on every member, and let the server's user write to it.");
}

// Empty if the file cannot be read.
std::vector<routing::Key> accepted_router_keys() {
    std::vector<routing::Key> keys;
    (void)run_cpp([&keys] { keys = routing::read_key_file(router_key_file()); });
    return keys;
}

void check_router_keys(std::string new_file) {
    const std::vector<routing::Key> before = accepted_router_keys();
    const Swapped file(guc_router_key_file, new_file.data());
    const std::vector<routing::Key> after = accepted_router_keys();
    if (!before.empty() && std::ranges::find_first_of(before, after) == before.end())
        throw Refusal("the new pg_ha.router_key_file has none of the present router keys",
                      "Routers use this member, and could no longer connect.",
                      "Add the routers' key to that file on every member, or stop the routers first.");
}

} // namespace

bool install_in_trial() {
    if (getenv(trial_variable) == nullptr)
        return false;
    hook_before_trial = shmem_request_hook;
    shmem_request_hook = report_trial;
    return true;
}

TrialResult try_settings(const Lines &lines, const Names &changed) {
    // A key with a passphrase may need an operator at each start, so a certificate in use is not loaded without need.
    // Nor are those of pg_hosts.conf, whose lines can have passphrase commands and paths in the real data directory.
    const bool uses_hosts_file = is_turned_on(lines, "ssl") && is_turned_on(lines, "ssl_sni");
    const bool with_ssl = !uses_hosts_file && (!EnableSSL || any_changed(changed, {"ssl"}));
    const bool with_libraries =
        any_changed(changed, {"session_preload_libraries", "local_preload_libraries", "archive_library",
                              "dynamic_library_path", "shared_preload_libraries"});
    Trial trial(lines);
    if (!trial.run(with_ssl, with_libraries))
        throw Refusal("the server would not start, or would refuse logins, with these settings", trial.errors(),
                      "Correct the value, or install what it needs on every member first.");
    const Settings values = trial.values();
    if (values.empty())
        throw Refusal("shared_preload_libraries would lack pg_ha", "A member accepts no writes without the library.",
                      "Add pg_ha to the list.");
    const Needs needs = member_needs();
    check_values(values, changed, needs);
    if (needs.has_routers && changed.contains("pg_ha.router_key_file"))
        check_router_keys(values.at("pg_ha.router_key_file"));
    check_shared_memory(trial.shared_memory_mb(), values.at("huge_pages") == "on");
    if (values.at("logging_collector") == "on" &&
        any_changed(changed, {"logging_collector", "log_directory", "log_filename"}))
        check_log_file(values);
    const bool keeps_ssl = EnableSSL && !changed.contains("ssl"); // the members' login may have turned it on
    return {!with_ssl || keeps_ssl || values.at("ssl") == "on", std::stol(values.at(missing_workers_key))};
}

void try_start(const Lines &lines) {
    Names examined = {"hot_standby", "logging_collector", "max_prepared_transactions", "max_replication_slots",
                      "wal_level"};
    if (running_value("ssl_passphrase_command").empty())
        examined.insert("ssl_key_file");
    const FilesLock lock;
    try_settings(lines, examined);
}

} // namespace pg_ha::config
