// SPDX-License-Identifier: PostgreSQL
#include "procedure.hpp"

#include "client/failure.hpp"
#include "os/process.hpp"
#include "os/strings.hpp"

#include <algorithm>
#include <chrono>
#include <csignal>
#include <iostream>

namespace pg_ha::cli {

namespace {

class OutputToStandardError {
public:
    OutputToStandardError() : original_(std::cout.rdbuf(std::cerr.rdbuf())) {}
    ~OutputToStandardError() { std::cout.rdbuf(original_); }
    OutputToStandardError(const OutputToStandardError &) = delete;
    OutputToStandardError &operator=(const OutputToStandardError &) = delete;
    OutputToStandardError(OutputToStandardError &&) = delete;
    OutputToStandardError &operator=(OutputToStandardError &&) = delete;

    void print(const Json &result) const {
        std::ostream output(original_);
        output << json_line(result) << std::flush;
    }

private:
    std::streambuf *original_;
};

} // namespace

std::string host_list(const std::vector<std::string> &hosts) {
    return hosts.empty() ? "no host" : os::join(hosts, ", ");
}

std::map<std::string, std::future<void>> on_all_hosts(const std::vector<std::string> &hosts,
                                                      const ProcedureStep::Work &work) {
    std::map<std::string, std::future<void>> results;
    for (const std::string &host : hosts)
        results[host] = std::async(std::launch::async, work, host);
    for (const auto &[host, result] : results)
        result.wait();
    return results;
}

void Procedure::warn(const std::string &text) {
    if (std::ranges::count(warnings_, text) > 0)
        return;
    warnings_.push_back(text);
    std::cerr << "WARNING:  " << text << "\n";
}

std::size_t Procedure::point_of_no_return() const {
    return std::ranges::find_if(steps_, [](const Step &step) { return !step.undo && !step.is_reversible; }) -
           steps_.begin();
}

bool Procedure::is_irreversible() const {
    return point_of_no_return() < steps_.size() && stage() >= steps_[point_of_no_return()].begun;
}

std::string Procedure::state_hint() const {
    if (steps_.empty() || is_done(steps_.back()))
        return "";
    return is_irreversible() ? "The " + noun_ + " is unfinished: run the same command again."
                             : "No member has been stopped or changed.";
}

Json Procedure::summary(const char *outcome) const {
    Json result = {{"outcome", outcome}, {"error", nullptr}, {"hint", nullptr}};
    result.update(details());
    result["warnings"] = warnings_;
    result["steps"] = Json::array();
    for (std::size_t index = 0; index < steps_.size(); index++)
        result["steps"].push_back({{"name", steps_[index].name},
                                   {"hosts", steps_[index].hosts},
                                   {"reversible", index < point_of_no_return()},
                                   {"done", is_done(steps_[index])},
                                   {"seconds", seconds_[index]}});
    return result;
}

void Procedure::check_remaining() const {
    for (const Step &step : steps_)
        if (step.check && !is_done(step))
            step.check();
}

void Procedure::show_plan() const {
    for (std::size_t index = 0; index < steps_.size(); index++) {
        const Step &step = steps_[index];
        if (index > 0 && index == point_of_no_return())
            std::cout << "  From here on, the " << noun_ << " has to be finished:\n";
        std::cout << "  " << index + 1 << ". " << host_list(step.hosts) << ": " << step.text
                  << (is_done(step) ? " (done)\n" : "\n");
    }
    std::cout << std::flush;
}

// The stage falls first, so that a half-undone step is not taken for done.
void Procedure::undo_through(std::size_t last) {
    for (std::size_t index = last + 1; index-- > 0;) {
        const Step &step = steps_[index];
        if (stage() != step.begun)
            reach(step.begun);
        std::for_each(step.hosts.rbegin(), step.hosts.rend(), step.undo);
    }
}

void Procedure::act(std::size_t index) const {
    const Step &step = steps_[index];
    const auto show = [&](const std::string &hosts) {
        std::cout << "[" << index + 1 << "/" << steps_.size() << "] " << hosts << ": " << step.text << std::endl;
    };
    if (step.prelude)
        step.prelude();
    if (step.is_parallel) {
        show(host_list(step.hosts));
        for (auto &[host, result] : on_all_hosts(step.hosts, step.action))
            result.get();
        return;
    }
    for (const std::string &host : step.hosts) {
        show(host);
        step.action(host);
    }
}

void Procedure::take(std::size_t index) {
    const Step &step = steps_[index];
    const auto start = std::chrono::steady_clock::now();
    os::leave_if_stopped();
    if (stage() != step.begun)
        reach(step.begun);
    try {
        act(index);
    } catch (const std::exception &) {
        try {
            if (!is_irreversible())
                undo_through(index);
        } catch (const std::exception &error) {
            warn("could not undo the " + noun_ + ": " + error.what());
        }
        throw;
    }
    if (index + 1 == steps_.size() || steps_[index + 1].done != step.done)
        reach(step.done);
    seconds_[index] = std::chrono::duration<double>(std::chrono::steady_clock::now() - start).count();
}

// Returns the outcome.
const char *Procedure::run_steps(const ProcedureOptions &options) {
    steps_ = open();
    seconds_.assign(steps_.size(), 0);
    prepare();
    if (is_done(steps_.back())) {
        std::cout << "This " << noun_ << " was finished earlier, and nothing has been changed now.\n";
        report();
        return "done_earlier";
    }
    if (!is_irreversible())
        check_remaining();
    announce();
    if (options.shows_plan)
        show_plan();
    if (options.dry_run)
        return "checked";
    confirm();
    (void)std::signal(SIGHUP, SIG_IGN); // a lost terminal must not leave the cluster down
    for (std::size_t index = 0; index < steps_.size(); index++) {
        if (index == point_of_no_return() && !is_irreversible())
            check_remaining();
        if (!is_done(steps_[index]))
            take(index);
    }
    report();
    return "done";
}

const char *Procedure::run_or_explain(const ProcedureOptions &options) {
    try {
        return run_steps(options);
    } catch (const Failure &failure) {
        const char *space = failure.hint().empty() || state_hint().empty() ? "" : " ";
        throw Failure(failure.what(), failure.hint() + space + state_hint(), failure.status());
    } catch (const std::exception &error) {
        throw Failure(error.what(), state_hint());
    } catch (const os::Stopped &) {
        throw Failure("interrupted", state_hint());
    }
}

void Procedure::run(const ProcedureOptions &options) {
    if (!options.json) {
        run_or_explain(options);
        return;
    }
    const OutputToStandardError output;
    try {
        output.print(summary(run_or_explain(options)));
    } catch (const Failure &failure) {
        Json result = summary(is_unfinished() ? "unfinished" : "refused");
        result["error"] = failure.what();
        result["hint"] = text_or_null(failure.hint());
        output.print(result);
        throw;
    }
}

} // namespace pg_ha::cli
