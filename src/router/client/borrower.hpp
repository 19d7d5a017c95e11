// SPDX-License-Identifier: PostgreSQL
//
// Gets a session its backends: it chooses the server, asks that server's pool, waits in its queue, and gives the
// backend back or closes it. Session mode is a pool without limits that never takes a backend back.
#pragma once

#include "link.hpp"
#include "pooling.hpp"
#include "router/session/session.hpp"

namespace pg_ha::router {

// Each event of a session goes through this, which afterwards carries out what the session wants.
class SessionEvents : public Link::Holder {
public:
    virtual void handle(const std::function<void()> &event) = 0;

    template <class Event> void start(Timer &timer, Io::Clock::duration delay, Event event) {
        timer.start(delay, [this, event] { handle(event); });
    }

protected:
    ~SessionEvents() = default;
};

class Borrower {
public:
    Borrower(Pooling &pooling, Session &session, Stream &client, SessionEvents &events);
    Borrower(const Borrower &) = delete;
    Borrower &operator=(const Borrower &) = delete;
    ~Borrower();

    // Sends what the session has written, releases the backends that it no longer needs, and gets those that it wants.
    // Returns true if the caller must call it again.
    bool exchange();

    // Before a request on the split port.
    void take_idle_reader();

    void take_dialed(Place place, const Dialer::Result &result);
    void follow_topology();

    // The server of the read port, or the standby of the split port. Null if there is none that the session could
    // leave now.
    [[nodiscard]] ServerPointer read_server() const;
    void leave_read_server();

    // The session has stopped waiting, so its next search tries all servers at once.
    void end_search();
    [[nodiscard]] bool has_refusals() const { return !refused_.empty(); }
    [[nodiscard]] const std::string &dial_failure() const { return dial_failure_; }

    // Both are null for an empty place.
    [[nodiscard]] Link *link(Place place) const { return places_[place].link; }
    [[nodiscard]] ServerPointer server(Place place) const { return link(place) ? link(place)->server() : nullptr; }

    [[nodiscard]] bool is_pooled() const { return is_pooled_; }
    [[nodiscard]] const PoolName &pool_name() const { return name_; }

    // A session that still wants a backend returns to the end of the queue.
    void leave_queue();

    // The first returns nothing unless the session waits in a pool's queue. The second adds up all finished waits.
    [[nodiscard]] std::optional<Instant> queued_since() const;
    [[nodiscard]] Instant::duration time_in_queue() const { return time_in_queue_; }
    [[nodiscard]] std::uint64_t assignments() const { return assignments_; }

private:
    // The server counts the session as long as it is the home. In a pool, it stays so between transactions.
    struct Source {
        ServerPointer home;
        std::shared_ptr<Group> group;
        Link *link = nullptr;
    };

    [[nodiscard]] bool reads_at(Place place) const { return core_.options().read_only || place != core_.main_place(); }
    [[nodiscard]] ServerPointer server_for(Place place) const;
    ServerPointer choose_successor();
    void set_home(Place place, const ServerPointer &server);
    Group *group_for(Place place, const ServerPointer &server);
    bool begin_repeated_login();
    void watch_repeated_login();

    bool get_main();
    void get_second();
    void take_grant(PooledBackend &backend);
    void use(Place place, PooledBackend &backend);
    void log_in(Place place, PooledBackend &backend);

    void settle(Place place);
    void join_pool(Place place);
    PooledBackend &release(Place place);
    void close(Place place);
    void back_off();
    void note_pin(std::uint64_t server_start);

    [[nodiscard]] bool expects_last_answer() const;
    void abandon_main();

    Pooling &pooling_;
    Cluster &cluster_ = pooling_.cluster();
    Session &session_;
    const SessionCore &core_ = session_.core();
    Stream &client_;
    SessionEvents &events_;
    const bool is_pooled_ = core_.identity().is_pooled() && !core_.options().is_for_console;
    const PoolName name_ = is_pooled_ ? pool_name_of(core_.identity().parameters()) : PoolName();
    std::array<Source, 2> places_;
    Timer login_timer_{cluster_.io()};
    Timer last_answer_timer_{cluster_.io()};
    std::uint64_t pinned_to_ = 0; // what `pooling_` has counted
    std::uint32_t last_term_ = 0; // of the server of the last main backend

    Waiter waiter_; // for a main backend
    Instant::duration time_in_queue_{};
    std::uint64_t assignments_ = 0;

    // Of the search for a main backend.
    std::set<const Server *> refused_; // since the last pause
    std::string dial_failure_;
    int pauses_ = 0;
    Timer pause_{cluster_.io()};

    // Second backends in a row that were of no use.
    int second_failures_ = 0;
    std::set<const Server *> tried_successors_;
    Place last_main_ = 0;
    Timer second_pause_{cluster_.io()};
};

} // namespace pg_ha::router
