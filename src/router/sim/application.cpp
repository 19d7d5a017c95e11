// SPDX-License-Identifier: PostgreSQL
#include "application.hpp"

namespace pg_ha::router::sim {

namespace {

constexpr std::array workload_names{"worker",  "idler",     "probe",     "nested", "impatient",
                                    "asyncpg", "migration", "contender", "leader"};

} // namespace

Application::Application(Site &site, Workload workload, Login login, bool is_gentle)
    : site_(site), network_(site.network), workload_(workload), login_(std::move(login)), is_gentle_(is_gentle) {
    timer_.start(network_.up_to(network_.one_in(4) ? 3s : 300ms), [this] { begin_round(); });
}

// ---- planning ----

void Application::add_pause(Duration longest) {
    steps_.push_back({0, "pause", std::to_string(network_.up_to(longest) / 1us)});
}

void Application::add_statement(const std::string &verb, const std::string &argument) {
    if (network_.one_in(8))
        steps_.push_back({0, "prepare", verb});
    steps_.push_back({0, verb, argument});
}

void Application::plan_work() {
    const bool writes = login_.port != Port::read;
    switch (network_.below(writes ? 9 : 4)) {
    case 0:
        return add_statement("SET", std::to_string(network_.below(1000)));
    case 1:
        return add_statement("SLEEP", std::to_string(network_.below(100)));
    case 2:
        if (network_.one_in(4))
            steps_.push_back({0, "PING"});
        return add_statement("READ");
    case 4:
        return add_statement("WRITE");
    case 5:
        return steps_.push_back({0, "WRITE", "", 3});
    case 6:
        if (!is_gentle_ && network_.one_in(3))
            steps_.insert(steps_.end(), {{0, "TEMP"}, {0, "pause", "300000"}, {0, "WRITE"}, {0, "DISCARD"}});
        return add_statement("READ");
    default:
        add_statement("BEGIN");
        if (!writes || network_.one_in(3))
            add_statement("READ");
        if (writes && network_.one_in(2))
            add_statement("LOCK", std::to_string(network_.below(2)));
        add_pause(50ms);
        if (network_.one_in(8))
            steps_.push_back({0, "PING"});
        add_statement(writes ? "WRITE" : "READ");
        add_statement(network_.one_in(5) ? "ROLLBACK" : "COMMIT");
    }
}

void Application::begin_round() {
    is_resting_ = rests_ && !expects_service_;
    is_finished_ = workload_ == Workload::impatient && (expects_service_ || ++rounds_ > 5);
    if (is_resting_ || is_finished_)
        return;
    is_last_round_ = expects_service_;
    steps_ = {{0, "connect"}};
    switch (workload_) {
    case Workload::worker:
        for (std::size_t i = network_.below(3); i < 3; i++)
            plan_work();
        if (network_.one_in(6))
            steps_.push_back({0, "disconnect"});
        add_pause(think_time_);
        break;
    case Workload::idler:
        steps_.push_back({0, "READ"});
        add_pause(is_last_round_ ? 0s : 4s);
        break;
    case Workload::probe:
        steps_.insert(steps_.end(), {{0, network_.one_in(2) ? "READ" : "connect"}, {0, "disconnect"}});
        steps_.push_back({0, "pause", is_last_round_ ? "0" : "1000000"});
        break;
    case Workload::nested:
        add_pause(1s);
        steps_.insert(steps_.end(), {{1, "connect"}, {0, "BEGIN"}, {0, "WRITE"}, {1, "WRITE"}, {0, "COMMIT"}});
        break;
    case Workload::impatient:
        steps_.push_back({0, "LOCK", std::string(Database::blocked_lock)});
        break;
    case Workload::asyncpg:
        for (std::size_t i = 0; i < 4; i++)
            steps_.insert(steps_.end(), {{i, "connect"}, {i, "prepare", "READ"}});
        for (std::size_t i = 0; i < 4; i++)
            steps_.push_back({i, "READ"});
        add_pause(1s);
        break;
    case Workload::contender:
        steps_.insert(steps_.end(), {{0, "BEGIN"}, {0, "LOCK", std::string(Database::contested_lock)}});
        add_pause(1s);
        steps_.push_back({0, "COMMIT"});
        break;
    case Workload::leader:
        steps_.insert(steps_.end(), {{0, "BEGIN"}, {0, "GUARD"}});
        for (std::size_t i = network_.below(4); i < 4; i++) {
            add_pause(200ms);
            steps_.push_back({0, network_.one_of({"PING", "SLEEP"}), "100"});
        }
        steps_.insert(steps_.end(), {{0, "WRITE"}, {0, "COMMIT"}});
        add_pause(200ms);
        break;
    case Workload::migration:
        steps_.push_back({0, "ACQUIRE", "migration"});
        add_pause(200ms);
        steps_.insert(steps_.end(), {{1, "connect"}, {1, "WRITE"}, {1, "check"}, {0, "RELEASE"}});
        add_pause(200ms);
        break;
    }
    next_step();
}

// ---- running ----

void Application::restart_if_stuck() {
    const auto has_old_password = [this](const auto &entry) {
        return entry.second && entry.second->secret_version() != site_.database.roles.at(login_.role).secret_version;
    };
    if ((workload_ != Workload::nested && workload_ != Workload::migration) ||
        std::ranges::none_of(connections_, has_old_password))
        return;
    disconnect();
    step_done("restart");
}

void Application::expect_service() {
    expects_service_ = true;
    if (is_resting_)
        timer_.start(network_.up_to(50ms), [this] { begin_round(); });
}

void Application::next_step() {
    if (steps_.empty()) {
        is_finished_ = is_last_round_;
        return is_finished_ ? void() : begin_round();
    }
    const Step step = steps_.front();
    steps_.pop_front();
    std::unique_ptr<Driver> &driver = connections_[step.connection];
    const bool is_open = driver && driver->is_open();
    if (step.verb == "pause")
        return timer_.start(std::chrono::microseconds(std::stol(step.argument)), [this] { next_step(); });
    if (step.verb == "check") {
        driver->check_lock_of(*connections_[0]);
        return step_done("");
    }
    if (step.verb == "disconnect" || (step.verb == "connect" && is_open)) {
        if (step.verb == "disconnect")
            driver->disconnect(!network_.one_in(4));
        return step_done("");
    }
    if (step.verb == "connect")
        driver = std::make_unique<Driver>(site_, login_, !is_last_round_ && network_.one_in(20),
                                          [this](const std::string &failure) { step_done(failure); });
    else if (!is_open)
        return step_done("closed");
    else if (step.verb == "prepare")
        driver->prepare_without_sync(step.argument);
    else
        driver->run(step.verb, step.argument, step.count);
    const bool always_gives_up =
        workload_ == Workload::impatient || (workload_ == Workload::contender && !is_last_round_);
    if (always_gives_up || (!is_gentle_ && !is_last_round_ && timeout_ > 0s))
        timer_.start(timeout_ > 0s ? timeout_ : 100ms, [this, &own = *driver] { give_up(own); });
}

void Application::give_up(Driver &driver) {
    if (workload_ == Workload::contender || (workload_ != Workload::impatient && network_.one_in(2))) {
        if (workload_ == Workload::contender) // a cancel request cannot end the wait for an outcome
            timer_.start(500ms, [this, &driver] { give_up(driver); });
        return driver.cancel();
    }
    driver.disconnect(network_.one_in(2));
    step_done("timeout");
}

void Application::step_done(const std::string &failure) {
    timer_.start(network_.up_to(200us), [this, failure] { failure.empty() ? next_step() : fail_round(failure); });
}

// A session may end with 28P01 long after a new password. On the split port, a replay may get another answer.
void Application::fail_round(const std::string &failure) {
    const bool is_lost = failure == (login_.options == Database::options_that_disconnect ? "57P01" : "40001");
    const bool is_excused = failure == "28P01" || (is_lost && login_.port == Port::split);
    const bool has_starved = failure == "53300" || failure == "57P03" || failure == "08P01";
    network_.require(is_excused || !(is_last_round_ || (expects_service_ && has_starved)),
                     "once the faults have ended, each client is served: " +
                         std::string(workload_names.at(static_cast<std::size_t>(workload_))) + " got " + failure);
    Driver &first = *connections_[0];
    const bool rolls_back = (workload_ == Workload::worker || workload_ == Workload::contender) && first.is_open() &&
                            first.in_transaction();
    const bool keeps_session = is_gentle_ && connections_.size() == 1;
    if (!rolls_back && !keeps_session)
        disconnect();
    is_last_round_ = false;
    steps_.clear();
    if (rolls_back)
        steps_.push_back({0, "ROLLBACK"});
    add_pause(think_time_);
    next_step();
}

void Application::disconnect() {
    for (const auto &[number, driver] : connections_)
        if (driver)
            driver->disconnect(true);
}

} // namespace pg_ha::router::sim
