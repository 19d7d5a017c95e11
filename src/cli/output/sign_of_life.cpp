// SPDX-License-Identifier: PostgreSQL
#include "sign_of_life.hpp"

#include "core/short_text.hpp"
#include "os/signals_blocked.hpp"

#include <algorithm>
#include <future>
#include <iostream>
#include <mutex>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr std::size_t step_bytes_max = 90;

struct SharedSilence {
    std::mutex mutex;
    Silence silence;
    std::chrono::steady_clock::time_point start = std::chrono::steady_clock::now();

    [[nodiscard]] std::chrono::milliseconds now() const {
        return std::chrono::duration_cast<std::chrono::milliseconds>(std::chrono::steady_clock::now() - start);
    }
};

SharedSilence &shared_silence() {
    static SharedSilence shared;
    return shared;
}

void end_silence(std::string_view output) {
    SharedSilence &shared = shared_silence();
    const std::lock_guard lock(shared.mutex);
    shared.silence.note_output(output, shared.now());
}

class WatchedStream : public std::streambuf {
public:
    explicit WatchedStream(std::ostream &stream) : stream_(stream), original_(stream.rdbuf(this)) {}
    ~WatchedStream() override { stream_.rdbuf(original_); }
    WatchedStream(const WatchedStream &) = delete;
    WatchedStream &operator=(const WatchedStream &) = delete;
    WatchedStream(WatchedStream &&) = delete;
    WatchedStream &operator=(WatchedStream &&) = delete;

private:
    std::streamsize xsputn(const char *text, std::streamsize size) override {
        end_silence({text, static_cast<std::size_t>(size)});
        return original_->sputn(text, size);
    }

    int_type overflow(int_type value) override {
        const char character = traits_type::to_char_type(value);
        return value == traits_type::eof() || xsputn(&character, 1) == 1 ? 0 : traits_type::eof();
    }

    int sync() override { return original_->pubsync(); }

    std::ostream &stream_;
    std::streambuf *original_;
};

} // namespace

void Silence::note_output(std::string_view text, std::chrono::milliseconds now) {
    since_ = now;
    open_line_ += text;
    // A step is printed in lower case, unlike a warning. A result or a remark is indented.
    for (std::size_t end = 0; (end = open_line_.find('\n')) != std::string::npos; open_line_.erase(0, end + 1))
        if (const std::size_t first = open_line_.find_first_not_of("[0123456789/] ");
            open_line_[0] != ' ' && std::islower(static_cast<unsigned char>(open_line_[first])) != 0)
            step_ = shortened(std::string_view(open_line_).substr(first, end - first), step_bytes_max);
    if (const std::size_t end = open_line_.rfind('\r'); end != std::string::npos)
        open_line_.erase(0, end);
}

std::string Silence::sign_of_life(std::chrono::milliseconds now) {
    using std::chrono::seconds;
    // Hours of work must not fill a log.
    if (now - since_ < std::clamp<std::chrono::milliseconds>(now / 20, seconds(5), seconds(60)))
        return "";
    since_ = now;
    const std::string text = "  still working after " + std::to_string(now / seconds(1)) + " s";
    if (open_line_.empty())
        return text + (step_.empty() ? "" : ": " + step_) + "\n";
    // A percentage on a terminal begins with a carriage return. Any other open line is a prompt.
    return open_line_.starts_with('\r') ? open_line_ + text : "";
}

void note_end_of_prompt() { end_silence("\n"); }

int run_with_signs_of_life(const std::function<int()> &command) {
    SharedSilence &shared = shared_silence();
    const WatchedStream output(std::cout), errors(std::cerr);
    // The destructor of the promise ends the thread, and that of the future waits for it.
    std::future<void> thread;
    std::promise<void> running;
    thread = std::async(std::launch::async, [&shared, end = running.get_future()] {
        const os::SignalsBlocked blocked; // Ctrl-C must interrupt the command's own thread
        while (end.wait_for(std::chrono::milliseconds(250)) == std::future_status::timeout) {
            const std::lock_guard lock(shared.mutex);
            if (const std::string text = shared.silence.sign_of_life(shared.now()); !text.empty())
                (void)!::write(STDERR_FILENO, text.data(), text.size());
        }
    });
    return command();
}

} // namespace pg_ha::cli
