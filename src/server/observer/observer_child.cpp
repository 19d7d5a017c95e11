// SPDX-License-Identifier: PostgreSQL
//
// Links to the other observers, and what is written down.  The worker's samples are the heartbeat: each is passed on, and
// then there is a look at what has become of the others.  Here is no shared memory, and nothing of PostgreSQL but its log.
#include "observer_child.hpp"

#include "os/descriptor.hpp"
#include "os/line_log.hpp"
#include "driver/observed.hpp"
#include "driver/state_file.hpp"
#include "core/settings.hpp"
#include "net/addresses.hpp"
#include "os/strings.hpp"
#include "shared/guc.hpp"

#include <algorithm>
#include <system_error>
#include <unistd.h>

namespace pg_ha {

namespace {

using std::chrono::milliseconds;

constexpr Duration last_words_within = milliseconds(50);
constexpr Duration restart_max = std::chrono::minutes(1); // after a longer absence it is not known when another primary was there

// Unlike a member, an observer needs no name of its own.
std::string own_name() {
    if (guc_node_name[0] != '\0')
        return guc_node_name;
    char host[64] = "";
    ::gethostname(host, sizeof host - 1);
    std::string name = host;
    name.resize(std::min(name.size(), name.find('.')));
    return os::lower_case(name);
}

class Watcher {
public:
    Watcher(int samples, const ClusterSecret &secret);
    [[noreturn]] void run() {
        for (;;)
            runtime_.run_one();
    }

private:
    NetCallbacks callbacks();
    void hear(const Message &message);
    void take_samples();
    void pass_on(const ServerSample &sample);
    void tell(const Body &body);
    void write_down(const Incident &incident);
    void save();
    void resume();

    const int samples_;
    const ClusterId cluster_;
    const NodeId self_ = static_cast<NodeId>(make_secret().cluster.low); // a new one each time: names tell who is who
    const std::string name_ = own_name();
    Observer observer_{milliseconds(guc_lease_duration_ms), milliseconds(guc_heartbeat_interval_ms)};
    Runtime runtime_;
    std::map<NodeId, std::string> peers_;
    Incarnation life_ = Incarnation::none;
    LineLog log_;
    std::string unsaved_, summary_, trouble_;
};

Watcher::Watcher(int samples, const ClusterSecret &secret)
    : samples_(samples), cluster_(secret.cluster), runtime_(callbacks()), log_(std::string(state_directory()) + "/" + observed_file) {
    if (!valid_node_name(name_))
        throw std::runtime_error("the name of this host, \"" + name_ + "\", is not a valid node name: set pg_ha.node_name");
    NetOptions options;
    options.credentials.secret = secret;
    options.listen_addresses = split_list(guc_listen_addresses);
    options.port = static_cast<std::uint16_t>(guc_port);
    options.seeds = parse_peers(guc_peers, 7432).value_or(std::vector<Endpoint>{});
    options.self = self_;
    options.node_name = name_;
    options.heartbeat_interval = milliseconds(guc_heartbeat_interval_ms);
    runtime_.open(options);
    runtime_.watch(samples_, [this] { take_samples(); });
    resume();
}

NetCallbacks Watcher::callbacks() {
    NetCallbacks calls;
    calls.received = [this](const Message &message) { hear(message); };
    calls.link_up = [this](NodeId peer, const std::string &name) {
        std::erase_if(peers_, [&name](const auto &known) { return known.second == name; }); // it was started again
        peers_[peer] = name;
    };
    calls.peer_gone = [this](NodeId peer) {
        if (const auto found = peers_.find(peer); found != peers_.end())
            observer_.gone(found->second, Loss::died, runtime_.now());
    };
    calls.log = [](NetLogLevel level, const std::string &line) { // ereport below ERROR returns
        ereport(level == NetLogLevel::debug ? DEBUG1 : LOG, (errmsg("pg_ha observes: %s", line.c_str())));
    };
    return calls;
}

void Watcher::hear(const Message &message) {
    const auto peer = peers_.find(message.from);
    if (peer == peers_.end())
        return; // it comes again when we have dialled it, too
    if (std::holds_alternative<Resign>(message.body))
        observer_.gone(peer->second, Loss::stopped, runtime_.now());
    else if (const auto *heartbeat = std::get_if<Heartbeat>(&message.body))
        observer_.heard(peer->second, {raw(message.incarnation), !heartbeat->self.local.in_recovery, heartbeat->self.local.position}, runtime_.now());
}

void Watcher::tell(const Body &body) {
    for (const auto &[peer, name] : peers_)
        runtime_.send({cluster_, self_, peer, life_, Term::none, body});
}

void Watcher::take_samples() {
    ServerSample sample;
    ssize_t size;
    while ((size = ::read(samples_, &sample, sizeof sample)) == sizeof sample)
        pass_on(sample);
    const bool ends = size == 0; // else there is no more for now
    const Instant now = runtime_.now();
    observer_.look(now);
    for (const Incident &incident : observer_.take())
        write_down(incident);
    if (const std::optional<Incident> open = ends ? observer_.unfinished(now) : std::nullopt)
        write_down(*open);
    save();
    if (!ends)
        return;
    runtime_.flush(last_words_within);
    ::_exit(0);
}

void Watcher::pass_on(const ServerSample &sample) {
    life_ = static_cast<Incarnation>(sample.server.life);
    if (sample.stops)
        return tell(Resign{true});
    observer_.heard(name_, sample.server, runtime_.now());
    Heartbeat heartbeat;
    heartbeat.self.id = self_;
    heartbeat.self.local.in_recovery = !sample.server.writable;
    heartbeat.self.local.position_known = true;
    heartbeat.self.local.position = sample.server.position;
    tell(heartbeat);
}

// Another tool may restart this server while it replaces the primary.
void Watcher::resume() {
    const std::vector<Observed> known = read_observed(std::string(state_directory()) + "/" + observed_file);
    if (known.empty() || !known.back().incident.successor.empty())
        return;
    Incident incident = known.back().incident;
    const Duration age = std::chrono::system_clock::now().time_since_epoch() - std::chrono::microseconds(known.back().at);
    incident.began = runtime_.now() - age;
    if (age >= incident.really && age - incident.really < restart_max)
        observer_.resume(incident);
}

void Watcher::write_down(const Incident &incident) {
    const auto began = std::chrono::system_clock::now() - (runtime_.now() - incident.began);
    unsaved_ += observed_line({std::chrono::duration_cast<std::chrono::microseconds>(began.time_since_epoch()).count(), incident});
    ereport(LOG, (errmsg("pg_ha observes: primary \"%s\": %s", incident.primary.c_str(), to_string(incident.loss)),
                  errhint("\"pg_hactl observed\" shows what pg_ha would have done.")));
}

// What cannot be written is tried again with the next heartbeat.
void Watcher::save() {
    std::string trouble;
    try {
        make_state_directory(state_directory());
        if (const std::string summary = observer_.summary(); summary != summary_) {
            const std::string path = std::string(state_directory()) + "/" + observing_file;
            if (Fd(create_durably(path, summary + "\n")).get() < 0)
                fail("write file", path);
            summary_ = summary;
        }
        if (!unsaved_.empty())
            log_.append(unsaved_);
        unsaved_.clear();
    } catch (const std::system_error &error) {
        trouble = error.what();
    }
    if (!trouble.empty() && trouble != trouble_)
        ereport(LOG, (errmsg("pg_ha observes: %s", trouble.c_str())));
    trouble_ = trouble;
}

} // namespace

void observe(int samples, const ClusterSecret &secret) {
    Watcher(samples, secret).run();
}

} // namespace pg_ha
