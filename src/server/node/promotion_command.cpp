// SPDX-License-Identifier: PostgreSQL
#include "promotion_command.hpp"

#include "node_worker.hpp"
#include "shared/guc.hpp"
#include "shared/shell.hpp"
#include "shared/shmem.hpp"

#include <algorithm>
#include <fcntl.h>
#include <memory>
#include <sys/wait.h>
#include <unistd.h>
#include <vector>

namespace pg_ha {

namespace {

constexpr std::size_t said_max = 1000;

std::string host_of(const std::string &name) {
    const auto now = std::make_unique<Snapshot>();
    if (read_snapshot(now.get()))
        for (int i = 0; i < now->member_count; i++)
            if (name == now->members[i].name)
                return now->members[i].postgres_host;
    return "";
}

std::vector<std::string> variables(Term term, const PrimaryLoss &why_lost) {
    const std::string old_primary = last_primary().name, self = guc_node_name;
    const PrimaryLoss loss = !why_lost.known() && !old_primary.empty() && old_primary != self ? heartbeat_timeout_of(old_primary) : why_lost;
    return {"PG_HA_CODE=promotion", "PG_HA_REASON=" + loss.text, std::string("PG_HA_CAUSE=") + to_string(loss.cause),
            "PG_HA_TERM=" + std::to_string(raw(term)), "PG_HA_OLD_PRIMARY=" + old_primary,
            "PG_HA_OLD_PRIMARY_HOST=" + host_of(old_primary), "PG_HA_NEW_PRIMARY=" + self, "PG_HA_NODE=" + self};
}

std::string describe(int status) {
    return WIFEXITED(status) ? "exit status " + std::to_string(WEXITSTATUS(status)) : "signal " + std::to_string(WTERMSIG(status));
}

std::string last_line(const std::string &text) {
    const std::size_t end = text.find_last_not_of('\n');
    if (end == std::string::npos)
        return "";
    const std::size_t begin = text.rfind('\n', end);
    return ": " + text.substr(begin == std::string::npos ? 0 : begin + 1, end - (begin == std::string::npos ? 0 : begin + 1) + 1);
}

} // namespace

void PromotionCommand::start(Term term, const PrimaryLoss &why_lost) {
    call_off();
    term_ = term;
    why_lost_ = why_lost;
}

void PromotionCommand::call_off() {
    if (pid_ != 0)
        end_shell(pid_);
    if (output_ >= 0)
        close(output_);
    pid_ = 0;
    output_ = -1;
    term_ = Term::none;
}

bool PromotionCommand::run(Instant now) {
    int ends[2];
    if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0)
        return false;
    (void)fcntl(ends[1], F_SETFL, 0); // who writes may wait
    output_ = ends[0];
    pid_ = run_shell(guc_promotion_command, variables(term_, why_lost_), ends[1]);
    close(ends[1]);
    said_.clear();
    began_ = now;
    give_up_ = now + std::chrono::seconds(guc_promotion_command_timeout_s);
    return pid_ != 0;
}

void PromotionCommand::listen() {
    char piece[512];
    for (ssize_t size; (size = read(output_, piece, sizeof piece)) > 0;)
        said_.append(piece, static_cast<std::size_t>(size));
    if (said_.size() > said_max)
        said_.erase(0, said_.size() - said_max);
}

PromotionCommand::Answer PromotionCommand::poll(Instant now) {
    if (!pending())
        return Answer::none;
    if (pid_ == 0 && !run(now))
        return finish("could not be started", now);
    int status = 0;
    const pid_t ended = waitpid(pid_, &status, WNOHANG);
    listen();
    if (ended < 0)
        return finish("its exit status is unknown", now);
    if (ended == 0 && now < give_up_)
        return Answer::none;
    if (ended == 0)
        return finish("no answer within " + std::to_string(guc_promotion_command_timeout_s) + " s", now);
    return finish(WIFEXITED(status) && WEXITSTATUS(status) == 0 ? "" : describe(status), now);
}

PromotionCommand::Answer PromotionCommand::finish(const std::string &refusal, Instant now) {
    const auto took = std::chrono::duration_cast<std::chrono::milliseconds>(now - began_);
    ereport(LOG, (errmsg("pg_ha: pg_ha.promotion_command %s: %s", refusal.empty() ? "allows the promotion" : "refuses the promotion",
                         refusal.empty() ? (std::to_string(took.count()) + " ms").c_str() : refusal.c_str()),
                  said_.empty() ? 0 : errdetail("%s", said_.c_str())));
    refusal_ = refusal.empty() ? "" : "pg_ha.promotion_command: " + refusal + last_line(said_);
    call_off();
    return refusal.empty() ? Answer::yes : Answer::no;
}

} // namespace pg_ha
