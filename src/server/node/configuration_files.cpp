// SPDX-License-Identifier: PostgreSQL
//
// The cluster's lease follows a change of pg_ha.lease_duration, unless ha_set() has given it another value.  The
// configuration does not record who set the lease.  So each server stores its setting and the cluster's lease while
// the two match.  If it later finds a new setting and the same lease, the setting was changed and takes effect.
#include "core/kept_settings.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"

#include "configuration_files.hpp"
#include "shared/guc.hpp"
#include "shared/member_addresses.hpp"

extern "C" {
#include "common/file_perm.h"
}

#include <sys/stat.h>

namespace pg_ha {

namespace {

constexpr Duration write_retry_interval = std::chrono::seconds(30);
constexpr Duration lease_retry_interval = std::chrono::seconds(1);

std::string lease_text(Duration lease, bool learned) {
    return learned ? "auto" : std::to_string(lease / std::chrono::milliseconds(1)) + "ms";
}

} // namespace

CachedFile::CachedFile(std::string path) : path_(std::move(path)), text_(os::read_text(path_)) {}

void CachedFile::store(const std::string &text, Driver &driver, Instant now) {
    if (text == text_ && (!unwritten_ || now < retry_due_))
        return;
    text_ = text;
    int error = 0;
    unwritten_ = !driver.run_disk_job([this, &error] {
        const Fd file(create_durably(path_, text_));
        error = file.get() < 0 || fchmod(file.get(), pg_file_create_mode) != 0 ? errno : 0;
        return error == 0;
    });
    errno = error;
    retry_due_ = now + write_retry_interval;
    if (unwritten_)
        ereport(LOG, (errmsg("pg_ha: could not write file \"%s\": %m", path_.c_str())));
}

ConfigurationFiles::ConfigurationFiles()
    : members_(members_file_name), lease_(std::string(state_directory()) + "/lease_setting") {}

std::string ConfigurationFiles::update(Driver &driver, const Settings &settings, Instant now) {
    const Configuration &configuration = driver.durable().configuration;
    if (configuration.members.empty()) // not admitted yet
        return "";
    members_.store(members_file_text(configuration), driver, now);
    return follow_lease_setting(driver, settings, now);
}

std::string ConfigurationFiles::follow_lease_setting(Driver &driver, const Settings &settings, Instant now) {
    const Configuration &configuration = driver.durable().configuration;
    const std::string own = lease_text(settings.lease_duration, settings.lease_learned);
    const std::string cluster = lease_text(configuration.lease, configuration.lease_learned);
    const std::string cluster_line = "cluster " + cluster + "\n";
    const std::string both_lines = cluster_line + "setting " + own + "\n";

    const bool setting_changed =
        own != cluster && lease_.text().starts_with(cluster_line) && lease_.text() != both_lines;
    if (!setting_changed) {
        // The default, auto, also matches the fixed 2 s of a cluster that release 1.0 created.
        const bool matches =
            own == cluster || (settings.lease_learned && settings.lease_duration == configuration.lease);
        lease_.store(matches ? both_lines : "", driver, now);
    }
    if (now < lease_retry_due_)
        return "";
    lease_retry_due_ = now + lease_retry_interval;
    if (driver.status().role != Role::primary)
        return "";
    const bool is_new_primary = std::exchange(primary_term_, driver.durable().term) != driver.durable().term;
    const SettingsWanted wanted{.lease = settings.lease_duration, .lease_learned = settings.lease_learned};
    if (!setting_changed) {
        // The default, auto, expresses no wish.
        const bool is_overruled = own != cluster && !settings.lease_learned;
        return is_new_primary && is_overruled ? kept_settings_text(with(configuration, wanted), configuration) : "";
    }
    const std::string refusal = driver.obey(wanted);
    if (!refusal.empty() && !std::exchange(refusal_logged_, true))
        ereport(LOG, (errmsg("pg_ha: the cluster cannot use pg_ha.lease_duration = %s yet: %s", own.c_str(),
                             refusal.c_str())));
    return "";
}

} // namespace pg_ha
