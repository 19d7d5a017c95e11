// SPDX-License-Identifier: PostgreSQL
#include "follow.hpp"

#include "cli/cluster/followers.hpp"
#include "client/wait.hpp"
#include "driver/following_text.hpp"
#include "driver/state_file.hpp"
#include "member/control_data.hpp"
#include "member_router.hpp"
#include "member_traces.hpp"
#include "rejoin_helper.hpp"
#include "server_options.hpp"

#include <iostream>

namespace pg_ha::cli {

namespace {

using namespace std::chrono_literals;

constexpr auto follower_timeout = 2min; // without progress
constexpr auto follower_silence = 3s;

CheckedHost check_host_for_following(const LocalServer &server, const FollowPlan &plan) {
    return {server, plan.keeps_data ? Purpose::join_standby : Purpose::join_with_files, {plan.settings}};
}

// The former members must not hear this site, or a primary among them would take it back. Each member derives the
// same new cluster ID. Until the state file is gone, the server returns to a cluster that still has a primary.
void give_up_membership(const HostMember &member) {
    const LocalServer &server = member.server;
    ClusterSecret secret = read_secret(server.secret_file());
    secret.cluster = member.state.configuration.cluster;
    secret.cluster.low++;
    os::write_file(server.secret_file(), text_of(secret));
    for (const std::string &path : {member.state_directory + "/state", server.directory + "/" + echo_file_name,
                                    server.directory + "/pg_ha.members"})
        os::remove_tree(path);
    os::sync_directory(member.state_directory);
}

void write_follower_files(const LocalServer &server, const FollowPlan &plan) {
    const std::string state = server.state_directory();
    const std::optional<HostMember> member = find_host_member(server);
    make_state_directory(state);
    for (const auto &[path, text] : plan.files)
        if (!os::exists(path) || os::read_for_edit(path) != text)
            write_configuration(path, text);
    if (member) {
        std::string lines;
        for (const Member &other : member->members())
            if (other.kind == MemberKind::data && other.name != member->name())
                lines += record_text(Follower{other.name, other.peer, other.postgres}) + "\n";
        os::write_file(state + followers_file, lines);
    }
    for (const char *name : {promotion_file, former_source_file, forced_file})
        os::remove_tree(state + name);
    os::write_file(state + source_file, record_text(plan.source));
    if (member)
        give_up_membership(*member);
}

void keep_data_and_follow(const Steps &steps, const LocalServer &server, const FollowPlan &plan,
                          FollowOptions &options) {
    const bool is_follower =
        follows(server) && !find_host_member(server) && !os::exists(server.state_directory() + promotion_file);
    if (is_follower && plan.settings.empty())
        return steps.take("store the source's hosts and login", [&] {
            write_follower_files(server, plan);
            if (is_running(server))
                reload_server(server);
        });
    const CheckedHost host = check_host_for_following(server, plan);
    Consent{options.is_confirmed, options.dry_run}.require(
        server.name() + " restarts as a read-only follower. Commits that only it has are undone, and their WAL is set "
                        "aside. Its replication slots are dropped. Continue?");
    options.is_confirmed = true;
    steps.take("stop " + server.name() + ", which keeps its data, and make it a follower" + listed(plan.settings), [&] {
        stop_server(host, NoLock::no_cluster);
        remove_slots(server, ""); // no consumer advances them here, so they would retain all WAL
        write_follower_files(server, plan);
    });
}

void copy_and_follow(const Steps &steps, const LocalServer &server, const FollowPlan &plan) {
    const CheckedHost host = check_host_for_following(server, plan);
    const std::string state = server.state_directory();
    const auto copy = [&] {
        make_state_directory(state);
        write_rejoin_journal(state, plan.copy);
        run_rejoin_helper(state);
    };
    const auto has_old_data = [&] { return read_rejoin_journal(state).phase == RejoinPhase::given_up; };
    steps.take("stop " + server.name() + ", which is empty, and set it aside at " + plan.copy.old_server);
    steps.take("copy the data from " + plan.copy.candidates.begin()->first +
                   ", and write these settings:" + listed(plan.settings),
               [&] {
                   if (!read_control_data(program_directory(), server.directory).shut_down())
                       start_server(server); // only a clean shutdown proves that it is empty
                   stop_server(host, NoLock::no_cluster, {copy, has_old_data});
               });
}

// Watches through the login that the other followers use, which proves that login.
class StreamWait {
public:
    StreamWait(const LocalServer &server, const FollowOptions &options)
        : server_(server), options_(options), state_(server.state_directory()) {}

    bool is_done() {
        const std::string why = obstacle();
        const auto now = std::chrono::steady_clock::now();
        if (now - advanced_ > follower_timeout)
            throw Failure(server_.name() + " is a follower, but " + why,
                          "Fix the cause, and run the same command again.");
        if (!why.empty() && now - begun_ > follower_silence && why != std::exchange(said_, why))
            std::cout << "  waiting: " << why << std::endl;
        return why.empty();
    }

    [[nodiscard]] const SiteReport &site() const { return site_; }

private:
    std::string obstacle() {
        const RejoinJournal journal = read_rejoin_journal(state_);
        if (journal.phase == RejoinPhase::given_up && journal.began_at >= begun_at_)
            throw Failure("the rewind or re-clone has failed: " + journal.text,
                          "The server has its old data. Fix the cause, and run the same command again.");
        if (!has_postmaster(server_))
            throw Failure(server_.name() + " has stopped", "Its log has the reason. Run the same command again.");
        if (rejoin_unfinished(journal.phase)) {
            advanced_ = std::chrono::steady_clock::now();
            return std::string("it is in a rewind or re-clone (") + to_string(journal.phase) +
                   "); the server log has the progress";
        }
        const std::optional<Source> source = read_source(state_ + source_file);
        if (!source)
            throw Failure(server_.name() + " has become a member of a cluster",
                          "\"pg_hactl status\" shows that cluster.");
        Conninfo login(source->login_in_site);
        login.set_server(host_, port_);
        try {
            Session session(login, Session::Kind::replication);
            site_ = site_report(session).value_or(SiteReport{});
        } catch (const Failure &failure) {
            if (refuses_login(failure))
                throw Failure(std::string("the other followers could not log in to this server: ") + failure.what(),
                              "The source must store the role's password for SCRAM: set it with psql's \\password.");
            return failure.what();
        }
        return site_.self() == nullptr ? "its node worker does not report" : obstacle_of(*site_.self());
    }

    std::string obstacle_of(const Follower &self) {
        if (std::exchange(replayed_, self.replayed) != self.replayed)
            advanced_ = std::chrono::steady_clock::now();
        if (!options_.awaits_stream || (self.is_streaming && end_of_source(site_.servers) != Lsn::none))
            return "";
        if ((self.halt == Halt::diverged || self.halt == Halt::lacks_wal) && !std::exchange(has_asked_, true)) {
            Consent{options_.is_confirmed}.require(self.name + " " + self.problem.substr(0, self.problem.find(':')) +
                                                   ". Rewind or re-clone it?");
            request_of(self, site_credentials(server_), RequestKind::replace_data);
        }
        return site_.problems.empty() ? "it does not stream" : site_.problems.back();
    }

    const LocalServer &server_;
    const FollowOptions &options_;
    std::string state_;
    std::string host_ = server_.setting("pg_ha.advertise_address").value_or("");
    std::string port_ = server_.setting("port").value_or("");
    SiteReport site_;
    std::string said_;
    Lsn replayed_ = Lsn::none;
    std::int64_t begun_at_ = std::time(nullptr);
    std::chrono::steady_clock::time_point begun_ = std::chrono::steady_clock::now(), advanced_ = begun_;
    bool has_asked_ = false;
};

} // namespace

// After a reboot, the empty server runs again if it does not load pg_ha. It may have got data, so the work starts over.
bool has_unfinished_copy(const LocalServer &server) {
    const RejoinJournal journal = read_rejoin_journal(server.state_directory());
    return journal.follows && rejoin_unfinished(journal.phase) && (!has_postmaster(server) || preloads_pg_ha(server));
}

int resume_following(const LocalServer &server, const FollowOptions &options) {
    const Steps steps(options.dry_run);
    if (options.leaves_stopped)
        return exit_done;
    see_to_unit(steps, server);
    steps.take(is_running(server) ? "wait until " + server.name() + " streams" : "start " + server.name(), [&] {
        StreamWait wait(server, options);
        start_server(server);
        (void)poll_until(no_timeout, [&wait] { return wait.is_done(); });
        if (options.awaits_stream)
            std::cout << "\n" << format_site(wait.site()) << std::flush;
    });
    set_up_router(steps, server, options);
    return exit_done;
}

int run_follow(const LocalServer &server, FollowOptions options) {
    const Steps steps(options.dry_run);
    check_privileges(server);
    if (const auto port = port_from_environment(server))
        options.settings.emplace("port", *port);
    if (options.settings.contains("pg_ha.state_directory"))
        throw Failure("the state directory must be named before this command", "Set it in postgresql.conf.");
    if (has_unfinished_copy(server)) {
        std::cout << "A copy or a rewind of " << server.name() << " is unfinished, and continues." << std::endl;
        if (!has_postmaster(server))
            steps.take("finish it", [&] { run_rejoin_helper(server.state_directory()); });
        return resume_following(server, options);
    }
    if (!server.exists() && options.dry_run)
        throw Failure(server.name() + " does not exist, and a dry run does not create it",
                      "Create an empty server first.");
    Undo undo;
    FollowPlan plan;
    undo.on_failure_of([&] {
        if (!server.exists())
            take_new_server(steps, server, undo);
        plan = plan_following(server, options);
    });
    if (plan.keeps_data)
        keep_data_and_follow(steps, server, plan, options);
    else
        copy_and_follow(steps, server, plan);
    resume_following(server, options);
    if (!plan.keeps_data && !options.invitation && !options.dry_run)
        std::cout << "\nNext, on each other host of this site:  "
                  << join_command_for(server.setting("pg_ha.advertise_address").value_or("HOST"),
                                      server.setting("port").value_or("5432"))
                  << "\n";
    return exit_done;
}

Action follow_command(CommandLine &line) {
    FollowOptions follow;
    std::string source;
    line.operand("source", source);
    SetupArguments setup(line, follow);
    line.flag("yes", follow.is_confirmed, "do not ask before a server with data is restarted, rewound or re-cloned");
    line.flag("accept-unlisted-standbys", follow.accepts_unlisted_standbys,
              "the source's standbys that SOURCE does not name are never promoted");
    line.parse({
        .description = "pg_hactl follow makes the server on this host a read-only follower of another site: a plain\n"
                       "PostgreSQL server, or a cluster of Patroni or pg_ha. SOURCE is a connection string with all\n"
                       "servers of that site and a replication role, whose password may be in PGPASSWORD. An empty\n"
                       "server gets a copy. A server with an earlier copy is rewound if it has to be. Run the command\n"
                       "again after an interruption, for other hosts or another password, or if the source has\n"
                       "removed WAL that this server needs.",
        .usage = {"SOURCE [--dry-run] [OPTION]..."},
        .exit_status = "0 success, 1 refused or failed, 3 a server is unreachable,\n4 invalid command line.",
    });
    if (source.empty())
        line.misuse("no source was named");
    setup.fill(line, follow);
    follow.source = Conninfo(source);
    follow.is_confirmed = follow.is_confirmed || follow.restart;
    return [follow] { return run_follow(find_local_server(follow.directory), follow); };
}

} // namespace pg_ha::cli
