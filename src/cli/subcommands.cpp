// SPDX-License-Identifier: PostgreSQL
//
// To add a subcommand, define `Action NAME_command(CommandLine &)` in a file of a subfolder, and add a line here.
// cluster/uri.cpp is a short example. The overview, the shell completion and the man page follow this table.
#include "subcommands.hpp"

#include "cli/doctor/unfinished.hpp"
#include "cli/output/sign_of_life.hpp"

namespace pg_ha::cli {

// Declares the function where the table names it, so that a subcommand needs no header and no #include here.
#define COMMAND(function)                                                                                              \
    [](CommandLine &line) {                                                                                            \
        Action function(CommandLine &line);                                                                            \
        return (function)(line);                                                                                       \
    }

// For a subcommand whose time grows with the site. The server records the output of a scheduled run as its error.
#define LONG_COMMAND(function)                                                                                         \
    [](CommandLine &line) {                                                                                            \
        const Action action = COMMAND(function)(line);                                                                 \
        return line.given("scheduled") ? action : Action([action] { return run_with_signs_of_life(action); });         \
    }

std::span<const Subcommand> subcommands() {
    static const std::vector<Subcommand> table = {
        {"create", LONG_COMMAND(create_command), "Create a cluster from the server on this host", "Setting up"},
        {"invite", COMMAND(invite_command), "Print the invitation that join needs"},
        {"join", LONG_COMMAND(join_command), "Add the server on this host to a cluster"},
        {"leave", LONG_COMMAND(leave_command), "Take the server on this host out of its cluster"},
        {"follow", LONG_COMMAND(follow_command), "Make the server on this host follow another site"},
        {"clone", LONG_COMMAND(clone_command), "Create the data directory of a new standby"},
        {"run", COMMAND(container_command), "Run a member as the entry point of a container"},
        {"uri", COMMAND(uri_command), "Print connection strings for applications"},
        {"haproxy", COMMAND(haproxy_command), "Print a configuration for HAProxy"},
        {"status", [](CommandLine &line) { return status_command(line, unfinished_commands); },
         "Show the health of the cluster and its members", "Monitoring and diagnosis"},
        {"watch", [](CommandLine &line) { return watch_command(line, unfinished_commands); },
         "Show the status repeatedly"},
        {"events", COMMAND(events_command), "Show the event history of the members"},
        {"doctor", COMMAND(doctor_command), "Check this host and the cluster for problems"},
        {"report", LONG_COMMAND(report_command), "Write one file for a bug report, without secrets"},
        {"verify", LONG_COMMAND(verify_command), "Compare the data of each standby with the primary's"},
        {"diverged", LONG_COMMAND(diverged_command), "Inspect the WAL saved before a rewind or re-clone"},
        {"observed", COMMAND(observed_command), "Show what pg_ha would have done in observe mode"},
        {"switchover", LONG_COMMAND(switchover_command), "Make a standby the primary, without data loss",
         "Maintenance"},
        {"restart", LONG_COMMAND(restart_command), "Restart the servers one at a time"},
        {"drill", LONG_COMMAND(drill_command), "Test a failover and measure the write downtime"},
        {"pause", COMMAND(pause_command), "Disable automatic failover"},
        {"resume", COMMAND(resume_command), "Enable automatic failover again"},
        {"fence", COMMAND(fence_command), "Take a standby out of service"},
        {"unfence", COMMAND(unfence_command), "Return a fenced standby to service"},
        {"rotate", COMMAND(rotate_command), "Change the cluster secret and the replication password"},
        {"upgrade", LONG_COMMAND(upgrade_command), "Upgrade all members to another major version of PostgreSQL"},
        {"upgrade cleanup", LONG_COMMAND(upgrade_cleanup_command), "Remove the old data that an upgrade has kept"},
        {"failover", COMMAND(failover_command), "Force a failover, which can lose data", "After a failure"},
        {"site", LONG_COMMAND(site_command), "Switch over or fail over to another site"},
        {"promote", LONG_COMMAND(promote_command), "Make a following site a cluster of its own"},
        {"reinit", LONG_COMMAND(reinit_command), "Re-clone the standby on this host"},
        {"remove", COMMAND(remove_command), "Remove a permanently lost member"},
        {"config show", COMMAND(config_show_command), "Show the settings and login rules of all members",
         "Configuration"},
        {"config set", COMMAND(config_set_command), "Change settings, or add pg_hba.conf lines, on all members"},
        {"config reset", COMMAND(config_reset_command), "Remove such settings or lines"},
        {"config edit", COMMAND(config_edit_command), "Edit them in an editor, or replace them by a file"},
        {"config history", COMMAND(config_history_command), "List the changes of the configuration"},
        {"config undo", COMMAND(config_undo_command), "Revert the last change"},
        {"set", COMMAND(set_command), "Show or change pg_ha's protocol settings"},
        {"backup setup", LONG_COMMAND(backup_setup_command), "Set up WAL archiving and backups on all members",
         "Backups and restores"},
        {"backup now", LONG_COMMAND(backup_now_command), "Take a backup"},
        {"backup list", COMMAND(backup_list_command), "List the backups"},
        {"backup check", LONG_COMMAND(backup_check_command),
         "Check that the repository has the last backup and its WAL"},
        {"backup verify", LONG_COMMAND(backup_verify_command), "Test a restore of the newest backup on this host"},
        {"backup rehearse", LONG_COMMAND(backup_rehearse_command),
         "Practice a restore on a spare host, with read access only"},
        {"backup expire", LONG_COMMAND(backup_expire_command),
         "Delete expired backups, to free space in the repository"},
        {"backup copy", COMMAND(backup_copy_command), "Copy WAL to the second repository, as the server does"},
        {"restore", LONG_COMMAND(restore_command), "Open a scratch server, or restore the cluster, at an earlier time"},
        {"restore cleanup", LONG_COMMAND(restore_cleanup_command), "Remove the old data that a restore has kept"},
        {"backup record", COMMAND(backup_record_command), ""},
        {"restart job", LONG_COMMAND(restart_job_command), ""},
        {"restore step", COMMAND(restore_step_command), ""},
        {"upgrade step", COMMAND(upgrade_step_command), ""},
        {"promote step", COMMAND(promote_step_command), ""},
        {"prepare follow", COMMAND(prepare_follow_command), ""},
        {"prepare invite", COMMAND(prepare_invite_command), ""},
        {"prepare config", COMMAND(prepare_config_command), ""},
        {"prepare join", COMMAND(prepare_join_command), ""},
        {"prepare tls", COMMAND(prepare_tls_command), ""},
    };
    return table;
}

} // namespace pg_ha::cli
