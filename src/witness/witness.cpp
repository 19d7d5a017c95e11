// SPDX-License-Identifier: PostgreSQL
//
// One cluster's loop: network, one timer and the descriptor by which the main thread wakes it.
#include "witness.hpp"

#include "os/log.hpp"

#include <cerrno>
#include <fcntl.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <system_error>
#include <unistd.h>
#include <utility>

namespace pg_ha {

namespace {

constexpr Duration last_words = std::chrono::milliseconds(20);

LogLevel log_level(NetLogLevel level) {
    switch (level) {
    case NetLogLevel::debug: return LogLevel::debug;
    case NetLogLevel::info: return LogLevel::info;
    case NetLogLevel::warning: return LogLevel::warning;
    }
    return LogLevel::info;
}

[[noreturn]] void refuse(const std::string &what, const std::string &hint) {
    throw std::runtime_error(what + "\nHINT: " + hint);
}

CredentialFiles credential_files(const WitnessSettings &settings) {
    return {settings.secret_file, settings.certificate, settings.advertise_address};
}

Credentials credentials_of(const WitnessSettings &settings) {
    try {
        return read_credentials(credential_files(settings));
    } catch (const CredentialError &error) {
        refuse(error.what(), error.hint());
    } catch (const std::exception &error) {
        refuse(error.what(), "Copy the file secret from the state directory of a server to this host; the file must belong to "
                             "the user that runs the witness, with mode 0600.");
    }
}

constexpr const char *state_hint = "Give this witness a state directory of its own, which belongs to its user, with mode 0700.";

StateFile open_state(const WitnessSettings &settings) {
    try {
        return StateFile(settings.state_directory);
    } catch (const std::exception &error) {
        refuse(error.what(), std::string(state_hint) + " Is it running already?");
    }
}

[[noreturn]] void fail_to_listen(const std::system_error &error, const WitnessSettings &settings) {
    refuse(error.what(), error.code() == std::errc::address_in_use
                             ? "Another process uses port " + std::to_string(settings.port) + ". Stop it, or set another port."
                             : "Set listen_addresses to numeric addresses of this host, or to *, and use a port above 1023.");
}

// The checks of open_state(), without creating anything.
void check_state_directory(const std::string &directory) {
    try {
        const bool exists = ::access(directory.c_str(), F_OK) == 0;
        if (exists)
            make_state_directory(directory);
        else if (errno != ENOENT || ::access(parent_of(directory).c_str(), W_OK | X_OK) != 0)
            fail("create state directory", directory);
        for (const std::string &path : {directory, directory + "/lock", directory + "/state"})
            if (::access(path.c_str(), R_OK | W_OK) != 0 && errno != ENOENT)
                fail("write to", path);
    } catch (const std::system_error &error) {
        refuse(error.what(), state_hint);
    }
}

bool is_running(const WitnessSettings &settings) {
    const Fd lock(::open((settings.state_directory + "/lock").c_str(), O_RDONLY | O_CLOEXEC));
    return lock.get() >= 0 && ::flock(lock.get(), LOCK_SH | LOCK_NB) != 0;
}

// Opens the port as a start does, but accepts and makes no connection.
void check_port(const WitnessSettings &settings, const Credentials &credentials) {
    NetOptions options;
    options.credentials = credentials;
    options.listen_addresses = settings.listen_addresses;
    options.port = is_running(settings) ? 0 : settings.port; // a running witness holds its port
    options.node_name = settings.node_name;
    NetCallbacks calls;
    calls.log = [](NetLogLevel, const std::string &) {};
    try {
        Runtime(calls).open(options);
    } catch (const std::system_error &error) {
        fail_to_listen(error, settings);
    }
}

void require_own_name(const DurableState &state, const WitnessSettings &settings) {
    if (state.node_name != settings.node_name)
        refuse("state directory \"" + settings.state_directory + "\" belongs to node \"" + state.node_name +
                   "\", but node_name is \"" + settings.node_name + "\"",
               "Set the old name again, or give this witness a state directory of its own.");
}

// A vote that was forgotten must never be cast again: without a good state it is a new member.
DurableState choose_identity(StateFile &file, const WitnessSettings &settings, const ClusterSecret &secret,
                             const std::string &source) {
    std::string why;
    if (file.condition() == StateCondition::valid)
        why = why_foreign(file.loaded(), secret.cluster, 0);
    else if (file.condition() != StateCondition::missing)
        why = describe(file.condition());
    if (file.condition() == StateCondition::valid && why.empty()) {
        require_own_name(file.loaded(), settings);
        return file.loaded();
    }
    if (!why.empty()) {
        write_log(LogLevel::warning, source,
                  "the state in \"" + settings.state_directory + "\" is not usable: " + why +
                      ". The state file was set aside in that directory; the witness continues under a new identity, without a vote, until the primary admits it.");
        file.set_aside();
    }
    DurableState fresh;
    fresh.self = static_cast<NodeId>(make_secret().cluster.low | 1); // any random number but 0
    fresh.node_name = settings.node_name;
    return fresh;
}

} // namespace

// ---- start -----------------------------------------------------------------------------------------------

Witness::Witness(WitnessSettings settings)
    : settings_(std::move(settings)), source_(settings_.section), credentials_(credentials_of(settings_)),
      file_(open_state(settings_)), state_(choose_identity(file_, settings_, credentials_.secret, source_)),
      postgres_({}, [this](const std::string &line) { write_log(LogLevel::info, source_, line); }), runtime_(callbacks()),
      wake_fd_(::eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)) {
    if (wake_fd_.get() < 0)
        throw std::system_error(errno, std::generic_category(), "could not create an eventfd");
    if (!begin_run(state_, file_))
        refuse("could not write the state file in \"" + settings_.state_directory + "\"", "Check the disk and its free space.");
    runtime_.watch(wake_fd_.get(), [this] { take_requests(); });
    try {
        open_network();
    } catch (const std::system_error &error) {
        fail_to_listen(error, settings_);
    }
    driver_.emplace(Ports{runtime_, file_, runtime_, postgres_, &disk_}, core_settings(settings_, credentials_.secret.cluster), state_, LocalState{},
                    make_secret().cluster.high);
    driver_->start();
}

NetCallbacks Witness::callbacks() {
    NetCallbacks calls; // none comes before the driver is there: they are called from run_one()
    calls.received = [this](Message &&message) { driver_->handle(Received{std::move(message)}); };
    calls.link_up = [this](NodeId peer, const std::string &) { driver_->handle(LinkUp{peer}); };
    calls.peer_gone = [this](NodeId peer) { driver_->handle(PeerGone{peer}); };
    calls.log = [this](NetLogLevel level, const std::string &line) { write_log(log_level(level), source_, line); };
    calls.requested = [this](const MemberRequest &request) {
        return keeper_.answer(request, {settings_.secret_file, "", ""}, [this] {
            reload_credentials();
            return credentials_.secret;
        });
    };
    return calls;
}

NetOptions Witness::net_options() const {
    NetOptions options;
    options.credentials = credentials_;
    options.listen_addresses = settings_.listen_addresses;
    options.port = settings_.port;
    options.seeds = settings_.peers;
    std::erase(options.seeds, Endpoint{settings_.advertise_address, settings_.port}); // one list may serve all members
    options.self = opened_as_;
    options.node_name = settings_.node_name;
    options.heartbeat_interval = settings_.heartbeat_interval;
    return options;
}

void Witness::open_network() {
    opened_as_ = driver_ ? driver_->durable().self : state_.self;
    runtime_.close();
    runtime_.open(net_options());
    runtime_.set_peers(driver_ ? driver_->durable().configuration.members : state_.configuration.members);
}

// ---- the loop ----------------------------------------------------------------------------------------------

void Witness::run() {
    while (!stopping_) {
        if (driver_->next_deadline() <= runtime_.now())
            driver_->tick();
        keep_network_current();
        wait_once();
    }
    driver_->handle(ShuttingDown{true});
    runtime_.flush(last_words);
}

void Witness::wait_once() {
    runtime_.arm(driver_->next_deadline(), [] {}); // to wake is all: run() looks what is due
    runtime_.run_one();
    driver_->wait_for_disk();
}

// Another identity, because the primary has voided the old one: greet everybody anew.
void Witness::keep_network_current() {
    if (opened_as_ != driver_->durable().self)
        open_network();
}

void Witness::take_requests() {
    std::uint64_t count = 0;
    (void)!::read(wake_fd_.get(), &count, sizeof(count));
    std::optional<WitnessSettings> fresh;
    {
        const std::lock_guard lock(requests_);
        stopping_ = stop_;
        fresh = std::exchange(fresh_, std::nullopt);
    }
    if (!fresh)
        return;
    for (const std::string &key : take_reloadable(settings_, *fresh))
        write_log(LogLevel::warning, source_, "a new value of \"" + key + "\" is used only after a restart");
    reload_credentials();
    runtime_.set_seeds(net_options().seeds);
    driver_->reconfigure(core_settings(settings_, credentials_.secret.cluster));
    write_log(LogLevel::info, source_, "configuration reloaded");
}

void Witness::reload_credentials() {
    const Credentials fresh =
        reread_credentials(credentials_, credential_files(settings_), [this](const std::string &what, const std::string &hint) {
            write_log(hint.empty() ? LogLevel::info : LogLevel::warning, source_, what + (hint.empty() ? "" : "\nHINT: " + hint));
        });
    if (fresh == credentials_)
        return;
    // The servers warn of this certificate's expiry, and see it only in a handshake.
    if (certificate_times(fresh).end != certificate_times(credentials_).end)
        runtime_.close_inbound_links();
    credentials_ = fresh;
    runtime_.set_credentials(fresh);
}

void Witness::wake() const {
    const std::uint64_t one = 1;
    (void)!::write(wake_fd_.get(), &one, sizeof(one));
}

void Witness::request_stop() {
    {
        const std::lock_guard lock(requests_);
        stop_ = true;
    }
    wake();
}

void Witness::reload(const WitnessSettings &fresh) {
    {
        const std::lock_guard lock(requests_);
        fresh_ = fresh;
    }
    wake();
}

// ---- --check -------------------------------------------------------------------------------------------------

std::string check_witness(const WitnessSettings &settings) {
    const Credentials credentials = credentials_of(settings);
    const ClusterSecret &secret = credentials.secret;
    check_state_directory(settings.state_directory);
    check_port(settings, credentials);
    const StateView view = read_state(settings.state_directory);
    std::string state = "no state yet: it will join as a new member";
    if (view.condition == StateCondition::corrupt || !why_foreign(view.state, secret.cluster, 0).empty())
        state = "its state is not usable and would be set aside: it would join as a new member";
    else if (view.condition == StateCondition::valid) {
        require_own_name(view.state, settings);
        state = std::string(view.state.configuration.is_voter(view.state.self) ? "a voter" : "not a voter") + " according to its state, in term " +
                std::to_string(raw(view.state.term));
    }
    return "witness \"" + settings.node_name + "\" of cluster " + to_string(secret.cluster) + ": " + state +
           (credentials.certificate ? ", with " + describe_certificate(credentials) : "");
}

} // namespace pg_ha
