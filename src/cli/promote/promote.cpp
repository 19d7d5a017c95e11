// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl promote: the follower on this host becomes the primary of a new cluster, which the other followers of its
// site join by themselves. The files in the state directory say how far an interrupted run has come.
//
// Must never promote without the proof of proof.hpp, unless the user has accepted data loss.
#include "cli/cluster/followers.hpp"
#include "cli/config/change.hpp"
#include "cli/host/libraries.hpp"
#include "cli/member/create.hpp"
#include "cli/member/server_settings.hpp"
#include "driver/repository_file.hpp"
#include "cli/member/follow_plan.hpp"
#include "cli/member/shared_config.hpp"
#include "client/wait.hpp"
#include "driver/following_text.hpp"
#include "old_site.hpp"
#include "os/strings.hpp"
#include "proof.hpp"

#include <algorithm>
#include <iostream>
#include <ranges>
#include <thread>

namespace pg_ha::cli {

namespace {

using namespace std::chrono_literals;

constexpr auto proof_timeout = 5s; // without progress of the WAL
constexpr auto promotion_timeout = 10min;

// Clients cannot write during these waits.
constexpr auto promotion_poll = 3ms;

// A site that is further behind would keep the clients waiting.
constexpr std::uint64_t switchover_lag_max = 16 << 20;

constexpr const char *unproven_hint =
    "Let this site stream from the source's primary, and stop that cleanly. Stop its standbys a few seconds later. "
    "For a cluster of pg_ha, add --switchover instead. If the source is lost, fence it and add --accept-data-loss.";

struct PromoteOptions {
    std::string directory;
    std::string command;
    bool is_switchover = false;
    bool accepts_data_loss = false;
    bool accepts_slot_loss = false;
    bool dry_run = false;
};

// They would take changes from a source that still runs, or skip those whose commits have not arrived here.
void disable_copied_subscriptions(Session &session) {
    const Answer names =
        session.ask("UPDATE pg_catalog.pg_subscription SET subenabled = false WHERE subenabled RETURNING subname");
    for (std::size_t row = 0; row < names.rows(); row++)
        std::cerr << "WARNING:  subscription \"" << names.text(row, "subname")
                  << "\" is disabled, because it could skip changes; to resume it, see docs/restore.md\n";
}

class SitePromotion {
public:
    SitePromotion(LocalServer server, const PromoteOptions &options, Source source)
        : server_(std::move(server)), options_(options), steps_(options.dry_run), source_(std::move(source)),
          credentials_(site_credentials(server_)) {}

    void run();

private:
    void look();
    std::string wait_while(const std::function<std::string()> &obstacle);
    std::string prove(bool is_stopped_by_caller = false);
    std::vector<SiteReport> source_as_followers() const;
    void stop_old_site(OldSite &old);
    void promote(bool is_forced);
    void finish_cluster(std::size_t servers);
    [[nodiscard]] std::vector<Endpoint> own_hosts() const;
    [[nodiscard]] bool was_forced() const { return os::exists(server_.state_directory() + forced_file); }
    void leave_archive_of_source();
    void turn_off_commands_of_source();
    void check_archiving();
    void check_other_subscribers();
    void check_this_server();
    bool prove_or_accept();

    LocalServer server_;
    const PromoteOptions &options_;
    Steps steps_;
    Source source_;
    Credentials credentials_;
    std::optional<Session> session_;
    SiteReport site_;
};

void SitePromotion::look() {
    if (!session_)
        session_.emplace(superuser_session(server_));
    site_ = site_report(*session_).value_or(SiteReport{});
}

// Returns the obstacle if it lasts.
std::string SitePromotion::wait_while(const std::function<std::string()> &obstacle) {
    Lsn replayed = Lsn::none;
    for (auto end = std::chrono::steady_clock::now() + proof_timeout;; std::this_thread::sleep_for(promotion_poll)) {
        os::leave_if_stopped();
        look();
        const Follower *self = site_.self();
        const auto now = std::chrono::steady_clock::now();
        if (self != nullptr && !streams_from_primary(site_) &&
            std::exchange(replayed, self->replayed) != self->replayed)
            end = now + proof_timeout;
        if (std::string why = obstacle(); why.empty() || now > end)
            return why;
    }
}

// Empty unless each host of the source is a follower.
std::vector<SiteReport> SitePromotion::source_as_followers() const try {
    std::vector<SiteReport> reports;
    for (const Conninfo &host :
         login_with_password(source_.login, source_.hosts, source_password(server_)).single_hosts()) {
        Session session(host, Session::Kind::replication);
        const std::optional<SiteReport> report = site_report(session);
        if (!report)
            return {};
        reports.push_back(*report);
    }
    return reports;
} catch (const Failure &) {
    return {};
}

// Returns why there is no proof, or nothing.
std::string SitePromotion::prove(bool is_stopped_by_caller) {
    SourceFacts facts = {.is_stopped_by_caller = is_stopped_by_caller};
    auto ask_again = std::chrono::steady_clock::now();
    return wait_while([&] {
        const auto now = std::chrono::steady_clock::now();
        const bool may_follow = !is_stopped_by_caller && !streams_from_primary(site_) &&
                                std::ranges::none_of(site_.source, &SourceHost::is_stopped);
        if (now >= ask_again) {
            facts.as_followers = may_follow ? source_as_followers() : std::vector<SiteReport>{};
            ask_again = now + 200ms;
            look();
        }
        return why_unproven(site_, facts);
    });
}

void SitePromotion::stop_old_site(OldSite &old) {
    if (const auto primary = old.primary()) {
        const std::string why = wait_while([this]() -> std::string {
            if (std::string reason = why_site_is_not_ready(site_); !reason.empty())
                return reason;
            const bool lags = raw(end_of_source(site_.servers)) > raw(site_.self()->replayed) + switchover_lag_max;
            return !site_.problems.empty() ? site_.problems.front()
                   : lags                  ? "this server is far behind the source"
                                           : "";
        });
        if (!why.empty())
            throw Failure("this site is not ready to take over: " + why, "Nothing has been changed.");
        if (const std::string &slots = primary->second.slots; !slots.empty() && !options_.accepts_slot_loss)
            throw Failure("this site has no copies of the source's replication slots: " + slots,
                          "Nothing has been changed. If their consumers may start again, add --accept-slot-loss.");
        steps_.take("pause the elections of the source", [&] { old.pause(); });
        steps_.take("stop its primary " + primary->second.name + ", and make that a follower",
                    [&] { old.stop_primary(); });
        if (steps_.only_say() || prove(true).empty())
            return;
    } else if (!old.has_begun()) {
        throw Failure("the source has no primary", "Nothing has been changed. Run the command again when it has one.");
    } else if (const std::string why = wait_while([this] { return why_site_is_not_ready(site_); }); !why.empty()) {
        throw Failure("this site is not ready to take over: " + why, "Fix that, and run the same command again.");
    }
    // The rest of the WAL then comes from a follower.
    steps_.take("make all servers of the source followers of this site", [&] {
        old.follow(false);
        if (const std::string why = prove(); !why.empty())
            throw Failure("the source has stopped writing, but " + why,
                          "Run the same command again. To return to the source, run \"pg_hactl promote\" there.");
    });
}

void SitePromotion::promote(bool is_forced) {
    steps_.take("promote " + server_.name() + " to the primary of a new cluster", [&] {
        const Follower self = *site_.self();
        const std::string state = server_.state_directory();
        request_of(self, credentials_, is_forced ? RequestKind::force_promotion : RequestKind::promote,
                   to_string(self.position));
        const auto requested = std::chrono::steady_clock::now();
        const auto withdrawn = [] {
            return Failure("another follower has been promoted, or has become unreachable",
                           "\"pg_hactl status\" shows which.");
        };
        const auto has_ended = [&] {
            look();
            const Follower *own = site_.self();
            if (own != nullptr && !own->is_opening && std::chrono::steady_clock::now() - requested > 1s)
                throw own->halt == Halt::promoting ? Failure("this server " + own->problem) : withdrawn();
            return site_.asked.empty() && site_.problems.empty();
        };
        if (!poll_until(promotion_timeout, has_ended))
            throw Failure("the promotion has not ended: " + os::join(site_.problems, "; "),
                          "Run the same command again.");
        if (!os::exists(state + promotion_file) && !os::exists(state + former_source_file))
            throw withdrawn();
    });
}

// The cluster-wide configuration of a source has come with its data, but its repository's files have not. A source
// that may still run must keep its archive for itself. The server archives no WAL before this command has ended.
void SitePromotion::leave_archive_of_source() {
    Cluster cluster(server_.conninfo());
    const Settings shared = values_in(current_config(cluster).parts.settings.value_or(""));
    const bool has_backups = shared.contains(repository_setting);
    const bool has_command =
        shared.contains("archive_command") && shared.at("archive_command") != archive_command_when_off;
    if (!has_backups && !(has_command && was_forced()))
        return;
    steps_.take("turn off the source's backups and WAL archiving at this site", [&] {
        if (shared.contains(second_repository_setting))
            store_config(cluster, "config_set", {text_array({second_repository_setting, ""})});
        store_config(cluster, "config_set",
                     {text_array({repository_setting, std::nullopt, "restore_command", std::nullopt, "archive_command",
                                  archive_command_when_off})});
        wait_for_config(cluster);
    });
    std::cerr << "WARNING:  this cluster has no backups\nHINT:  Run \"pg_hactl backup setup\", with --take-over to "
                 "continue the source's stanza.\n";
}

// They would announce this site as the source's primary, or fence the source's hosts.
void SitePromotion::turn_off_commands_of_source() {
    Cluster cluster(server_.conninfo());
    const Settings shared = values_in(current_config(cluster).parts.settings.value_or(""));
    for (const char *name : {"pg_ha.hook_command", "pg_ha.promotion_command", "pg_ha.webhook_url"}) {
        if (!shared.contains(name))
            continue;
        store_config(cluster, "config_set", {text_array({name, std::nullopt})});
        wait_for_config(cluster);
        std::cerr << "WARNING:  the source's " << name << " is turned off at this site\nHINT:  \"pg_hactl config "
                  << "history\" has its value. Set it again if the source is gone.\n";
    }
}

// With the privileges of pg_rewind, the old site can follow this one without a new copy.
void SitePromotion::finish_cluster(std::size_t servers) {
    const std::string role = Conninfo(source_.login).get("user");
    const bool has_failed_over =
        !follows(server_) && wait_for(server_)->value("SELECT count(*) FROM pg_catalog.pg_stat_wal_receiver") != "0";
    if (has_failed_over && !wait_for(server_)->schema())
        throw Failure("the new cluster has failed over before its promotion was finished",
                      "Create the extension pg_ha on its primary if it is missing, switch over to this server, and "
                      "run the same command again.");
    if (!has_failed_over)
        steps_.take("set up the extension and the members' role, and allow role " + role + " to rewind", [&] {
            const std::unique_ptr<Session> session = wait_for(server_);
            session->override_defaults(SessionUse::ddl);
            if (was_forced())
                disable_copied_subscriptions(*session);
            session->ask("BEGIN");
            create_cluster_objects(server_, *session);
            session->ask(session->value("SELECT pg_catalog.format('GRANT %s TO %I', $1::text, $2::text)",
                                        {rewind_privileges, role}));
            session->ask("COMMIT");
        });
    if (steps_.only_say())
        return;
    if (was_forced())
        turn_off_commands_of_source(); // before this site's own are shared
    if (!has_failed_over)
        share_configuration(steps_, server_, true);
    leave_archive_of_source();
    os::remove_tree(server_.state_directory() + forced_file); // the other followers can join now
    os::sync_directory(server_.state_directory());
    wait_and_show(server_, "the site is promoted, but its other servers have not joined",
                  [servers](const Answer &cluster, const Answer &members) {
                      return members.rows() >= servers && (servers < 3 || cluster.is_true(0, "failover_possible"));
                  });
}

// With those that have not joined yet, if this server is promoted already.
std::vector<Endpoint> SitePromotion::own_hosts() const {
    std::map<std::string, Endpoint> hosts;
    for (const Follower &each : site_.servers.empty() ? stored_followers(server_.state_directory()) : site_.servers)
        hosts[each.name] = each.postgres;
    if (const std::optional<HostMember> self = site_.servers.empty() ? find_host_member(server_) : std::nullopt)
        for (const Member &member : self->members())
            if (member.kind == MemberKind::data)
                hosts[member.name] = member.postgres;
    return hosts | std::views::values | std::ranges::to<std::vector>();
}

void SitePromotion::check_this_server() {
    if (!wait_while([this] { return site_.self() == nullptr ? "no report" : ""; }).empty())
        throw Failure("the node worker of " + server_.name() + " does not report", "The server log has the reason.");
    if (!options_.accepts_data_loss)
        check_archiving();
    const std::string &defect = site_.self()->defect;
    if (!defect.empty() && !options_.accepts_data_loss)
        throw Failure("this server " + defect, "Fix that, or list it in pg_ha.ignored_checks.");
    if (!defect.empty())
        std::cerr << "WARNING:  this server " << defect << "\n";
}

// The source's cluster-wide configuration arrives only after a follower's first start.
void SitePromotion::check_archiving() {
    const std::string waits = "SELECT FROM pg_settings WHERE name = 'archive_mode' AND pending_restart AND"
                              " current_setting($1, true) = '' AND EXISTS (SELECT FROM pg_file_settings WHERE"
                              " name IN ('archive_command', 'archive_library') AND setting NOT IN ('', $2))";
    if (session_->ask(waits, {repository_setting, archive_command_when_off}).rows() > 0)
        throw Failure("this site would not archive its WAL, because the source's archive_mode needs a restart here",
                      "Restart each follower, and run the same command again.");
}

// Nothing here can disable their subscriptions, with which they would take changes from a source that still runs.
void SitePromotion::check_other_subscribers() {
    const std::string library = subscriber_library(server_.setting("shared_preload_libraries").value_or(""));
    if (!library.empty() && session_->ask("SELECT FROM pg_replication_origin WHERE roname !~ '^pg_'").rows() > 0)
        throw Failure(library + " is a subscriber here, and would take the changes that are meant for the source",
                      "Remove it from shared_preload_libraries on each follower, restart them, and run the same "
                      "command again. Load it again only if the source is gone.");
}

// Returns false if the promotion has to be forced.
bool SitePromotion::prove_or_accept() {
    const std::string why = options_.accepts_data_loss ? why_unproven(site_, {}) : prove();
    if (why.empty())
        return true;
    if (!follows(server_))
        throw Failure("another follower has been promoted", "\"pg_hactl status\" shows which.");
    if (!options_.accepts_data_loss)
        throw Failure("a promotion may lose commits, or leave two primaries: " + why, unproven_hint);
    if (const std::string reason = wait_while([this] { return why_not_forcible(site_); }); !reason.empty())
        throw Failure("this server cannot be promoted: " + reason, "Run the same command on that server's host.");
    check_other_subscribers();
    std::cerr << "WARNING:  " << why << "\nHINT:  Commits after " << to_string(site_.self()->position.lsn)
              << " will be missing here. Fence the old site: keep it off, or keep all clients away from it, until it "
                 "follows this site.\n";
    return false;
}

void SitePromotion::run() {
    const std::string state = server_.state_directory();
    const bool is_follower = follows(server_);
    if (is_follower)
        check_this_server();
    const std::vector<Endpoint> hosts = own_hosts();
    const auto absent = static_cast<std::size_t>(std::ranges::count(site_.servers, false, &Follower::is_alive));
    std::optional<OldSite> old;
    if (options_.is_switchover)
        old.emplace(server_, source_.hosts, login_with_password(source_.login_in_site, hosts, source_password(server_)),
                    options_.command);
    if (old)
        old->check();
    if (old && !is_follower && old->primary())
        throw Failure("this site is promoted already, but the source has a primary, too",
                      "Run this command without --switchover. To discard the source's newer commits, run \"pg_hactl "
                      "follow\" on its servers.");
    if (is_follower && old)
        stop_old_site(*old);
    if (is_follower)
        promote(!old && !prove_or_accept());
    finish_cluster(hosts.size() - absent);
    if (old)
        steps_.take("make all servers of the source follow this site", [&] { old->follow(true); });
    if (options_.dry_run)
        return;
    for (const char *name : {former_source_file, source_password_file})
        os::remove_tree(state + name);
    std::cout << "\nThis site is the cluster now. Point the clients to it, and check its backups.\n";
}

int run_promote(const PromoteOptions &options) {
    const LocalServer server = find_local_server(options.directory);
    for (const char *name : {source_file, former_source_file})
        if (const std::optional<Source> source = read_source(server.state_directory() + name)) {
            SitePromotion(server, options, *source).run();
            return exit_done;
        }
    if (!find_host_member(server))
        throw Failure(server.name() + " does not follow another site", "\"pg_hactl follow\" makes it a follower.");
    std::cout << server.name() << " is a member of a cluster already\n";
    return exit_done;
}

} // namespace

Action promote_command(CommandLine &line) {
    PromoteOptions promote;
    line.option("pgdata,D", "DIRECTORY", promote.directory, local_directory_help);
    line.flag("switchover", promote.is_switchover, "stop the source, a cluster of pg_ha, and make it follow this site");
    line.flag("accept-data-loss", promote.accepts_data_loss, "promote without proof that the source has stopped");
    line.flag("accept-slot-loss", promote.accepts_slot_loss, "switch over even if replication slots are lost");
    declare_member_command(line, promote.command);
    line.flag("dry-run", promote.dry_run, "only run the checks, and show what would be done");
    line.parse({
        .description = "pg_hactl promote makes a following site a cluster, with the server on this host as its\n"
                       "primary. It needs proof that the source has stopped writing, and that all its WAL has\n"
                       "arrived. It is safe to run the command again, for example after an interruption.",
        .usage = {"[--accept-data-loss] [--dry-run]", "--switchover [--command COMMAND] [--dry-run]"},
        .exit_status = "0 success, 1 refused or failed, 3 a server is unreachable,\n4 invalid command line.",
    });
    check_member_command(line, promote.command);
    if (promote.is_switchover && promote.accepts_data_loss)
        line.misuse("a switchover loses no data, so there is none to accept");
    if (!promote.is_switchover && (line.given("command") || promote.accepts_slot_loss))
        line.misuse("--command and --accept-slot-loss need --switchover");
    promote.directory = absolute_if_given(promote.directory);
    return [promote] { return run_promote(promote); };
}

} // namespace pg_ha::cli
