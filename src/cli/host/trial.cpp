// SPDX-License-Identifier: PostgreSQL
//
// "postgres -C" loads libraries only for a setting that it computes at run time, and then it needs a control file.
// src/server/start/settings_trial.cpp is the other half.
#include "trial.hpp"

#include "client/failure.hpp"
#include "libraries.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "programs.hpp"

#include <cstdlib>
#include <filesystem>
#include <fstream>

namespace pg_ha::cli {

namespace {

class TrialDirectory {
public:
    // A container may have no writable directory except its volume.
    explicit TrialDirectory(const std::string &data_directory) {
        const char *chosen = std::getenv("TMPDIR");
        for (const std::string &parent : {std::string(chosen != nullptr ? chosen : "/tmp"), std::string("/tmp"),
                                          os::existing_part_of(parent_of(data_directory))}) {
            path_ = parent + "/pg_hactl.XXXXXX";
            if (::mkdtemp(path_.data()) != nullptr)
                return;
        }
        fail("create a temporary directory such as", path_);
    }
    ~TrialDirectory() {
        std::error_code ignored;
        std::filesystem::remove_all(path_, ignored);
    }
    TrialDirectory(const TrialDirectory &) = delete;
    TrialDirectory &operator=(const TrialDirectory &) = delete;

    const std::string &path() const { return path_; }

    void write(const std::string &name, const std::string &text) const {
        if (!(std::ofstream(path_ + "/" + name) << text << std::flush))
            fail("write", path_ + "/" + name);
    }

private:
    std::string path_;
};

// pg_resetwal fills an empty control file with defaults.
void make_control_file(const Installation &installation, const TrialDirectory &directory) {
    for (const char *name : {"/global", "/pg_wal/archive_status", "/pg_wal/summaries"})
        std::filesystem::create_directories(directory.path() + name);
    directory.write("PG_VERSION", std::to_string(installation.version() / 10000) + "\n");
    directory.write("global/pg_control", "");
    run_or_fail(
        installation.command(Child::private_server, "pg_resetwal", {"--force", "--wal-segsize=1", directory.path()}),
        "could not prepare a directory to check the settings in");
}

// pg_ha judges its settings if it is the `module`.
void run_trial(const Trial &trial, const std::string &module) {
    const TrialDirectory directory(trial.data_directory);
    make_control_file(trial.installation, directory);
    directory.write("postgresql.auto.conf", trial.auto_conf);
    const std::string config = os::exists(trial.config_file) ? trial.config_file : "/dev/null";
    os::Command command = trial.installation.command(
        Child::member_server, "postgres",
        {"-C", "shared_memory_size", "-c", "shared_preload_libraries=" + module, "-D", directory.path()});
    command.environment["PG_HA_TRIAL_FOR"] = trial.data_directory;
    for (const std::string &setting : std::vector<std::string>{
             "config_file=" + config, "data_directory=" + directory.path(), "lc_messages=C",
             "log_line_prefix=", "log_destination=stderr", "log_min_messages=warning", "log_error_verbosity=default"})
        command.add({"-c", setting});
    os::Ran ran = os::query(command);
    if (ran.status == 0)
        return;
    for (std::size_t at = 0; (at = ran.output.find(directory.path(), at)) != std::string::npos; at++)
        ran.output.replace(at, directory.path().size(), trial.data_directory);
    throw Failure("PostgreSQL refuses a setting: " + os::last_lines(ran.output), "Nothing has been changed.");
}

} // namespace

void try_postgres_settings(const Trial &trial) { run_trial(trial, ""); }

// Other libraries are not loaded: they may expect a real data directory.
void try_all_settings(const Trial &trial, const std::string &libraries) {
    std::string module = "pg_ha";
    for (const std::string &entry : path_entries(libraries))
        if (library_name(entry) == "pg_ha")
            module = entry;
    run_trial(trial, with_library("", module));
}

} // namespace pg_ha::cli
