// SPDX-License-Identifier: PostgreSQL
//
// Two small files that follow the cluster's configuration: the members' addresses in the data directory, and the
// value of pg_ha.lease_duration that last matched the cluster's lease, in the state directory.
#pragma once

#include "driver/driver.hpp"

#include <string>

namespace pg_ha {

// A file that is rewritten only when its content changes.  A failed write is logged and retried, and never throws.
class CachedFile {
public:
    explicit CachedFile(std::string path);
    const std::string &text() const { return text_; }
    void store(const std::string &text, Driver &driver, Instant now);

private:
    std::string path_;
    std::string text_;
    bool unwritten_ = false;
    Instant retry_due_{};
};

class ConfigurationFiles {
public:
    ConfigurationFiles();
    // Called before each status.  On a primary it may change the cluster's lease.  Returns the text of an event if this
    // server has become the primary, and the cluster keeps another lease than its setting.  Otherwise it is empty.
    [[nodiscard]] std::string update(Driver &driver, const Settings &settings, Instant now);

private:
    std::string follow_lease_setting(Driver &driver, const Settings &settings, Instant now);

    CachedFile members_;
    CachedFile lease_;
    Instant lease_retry_due_{};
    Term primary_term_{}; // the last term in which this server was seen as the primary
    bool refusal_logged_ = false;
};

} // namespace pg_ha
