// SPDX-License-Identifier: PostgreSQL
//
// A server process's socket, signals and exit.
#include "process.hpp"

namespace pg_ha::router::sim {

Process::Process(Database &database, Member &member, std::shared_ptr<Wire> wire)
    : database_(database), network_(database.network), member_(member), wire_(std::move(wire)) {
    wire_->closes_at_end = false;
    const auto received = [this](std::string_view bytes) {
        input_ += bytes;
        read();
    };
    const auto closed = [this](const std::string &) {
        input_has_ended_ = true;
        read();
    };
    wire_->start({received, closed});
    pause(Wait::time, network_.up_to(network_.one_in(30) ? 300ms : 3ms), [] {});
}

void Process::read() {
    if (wait_ == Wait::none && input_.starts_with('\0')) {
        const StartupPacket startup = parse_startup(input_);
        role_name_ = startup.user;
        options_ = find_parameter(startup.parameters, "options").value_or("");
        std::string_view rest = input_;
        if (std::uint32_t size = 0; routing::decode(rest, size) && input_.size() >= size)
            input_.erase(0, size);
    }
    while (wait_ == Wait::none) {
        std::string_view rest = input_;
        Framer frames;
        const std::optional<Piece> piece = input_.starts_with('\0') ? std::nullopt : frames.next(rest);
        if (!piece)
            return input_has_ended_ ? exit() : void();
        const std::string whole(piece->bytes);
        input_.erase(0, whole.size());
        take_message(whole[0], std::string_view(whole).substr(header_bytes));
    }
}

void Process::take_message(char type, std::string_view body) {
    if (routing::Hello hello; stage_ == Stage::greeting && routing::decode_message(body, hello)) {
        greet(hello.request);
    } else if (type == 'X') {
        exit();
    } else if (stage_ == Stage::sasl_first || stage_ == Stage::sasl_final) {
        authenticate(body);
    } else if (stage_ == Stage::resume) {
        if (resume(body))
            finish_login();
    } else if (stage_ == Stage::ready) {
        take_request(type, body);
    }
}

void Process::pause(Wait reason, Duration time, std::function<void()> next) {
    wait_ = reason;
    timer_.start(time, [this, next = std::move(next)] {
        wait_ = Wait::none;
        if (is_terminated_)
            return exit();
        next();
        read();
    });
}

// ---- output ----

void Process::send(char type, std::string_view body) {
    put_message(output_, type, body);
    messages_++;
    if (std::string_view("12C").find(type) != std::string_view::npos) {
        put_message(tail_, type, body);
    } else {
        tail_.clear();
        before_tail_ = messages_;
    }
}

void Process::flush() {
    if (wire_->is_broken())
        return exit();
    wire_->send(output_);
}

void Process::send_status() {
    if (stage_ != Stage::status || wait_ == Wait::exit)
        return;
    if (statuses_ == 0 && network_.now() < member_.delays_status_until)
        return timer_.start(member_.delays_status_until - network_.now(), [this] { send_status(); });
    if (network_.status_delay > 0s && !std::exchange(has_delayed_status_, true))
        return timer_.start(network_.status_delay, [this] { send_status(); });
    statuses_++;
    output_ += database_.status_of(member_);
    timer_.start(1s, [this] { send_status(); });
    flush();
}

// ---- the end ----

void Process::reload() {
    if (statuses_ < 2)
        return;
    if (&member_ == database_.primary)
        member_.delays_status_until = network_.now() + network_.up_to(5s);
    exit();
}

void Process::fatal(const Error &error) {
    put_error(output_, "FATAL", error);
    wire_->send(output_);
    exit();
}

void Process::exit() {
    if (wait_ == Wait::exit)
        return;
    wait_ = Wait::exit;
    was_kept_ = was_kept_ || status_ == 'I';
    timer_.start(network_.up_to(network_.one_in(30) ? 200ms : 3ms), [this] {
        release_locks(true);
        member_.processes.remove_if([own = this](const Process &each) { return &each == own; });
    });
}

// A commit that waits for a standby must get no error.
void Process::terminate() {
    is_terminated_ = true;
    if (wait_ != Wait::commit && wait_ != Wait::exit)
        fatal({"57P01", "terminating connection due to administrator command"});
}

void Process::cancel() {
    if (stage_ == Stage::ready && (wait_ == Wait::time || wait_ == Wait::lock))
        pause(Wait::time, {}, [this] { fail("57014"); });
}

// TCP keepalives end the process in the end.
void Process::break_connection() {
    is_orphan_ = true;
    wire_->reset_peer();
    input_has_ended_ = true;
    if (wait_ == Wait::none)
        pause(Wait::time, network_.up_to(500ms), [] {});
}

void Process::announce_shutdown() {
    if (stage_ != Stage::ready || wait_ == Wait::commit || wait_ == Wait::exit)
        return;
    report(routing::Unavailable{.ends_session = true});
    fatal({"57P01", "terminating connection due to administrator command"});
}

} // namespace pg_ha::router::sim
