// SPDX-License-Identifier: PostgreSQL
//
// The steps of an upgrade, a rollback and a cleanup on one member, and how the coordinating host requests them.
#pragma once

#include "cli/output/consent.hpp"
#include "cli/procedure/member_hosts.hpp"
#include "upgrade_host.hpp"

namespace pg_ha::cli {

struct UpgradeOptions {
    std::string directory;
    std::string command;
    std::vector<std::string> without;
    Consent consent;
    bool json = false;
    unsigned to = 0;
    std::string new_bindir;
    bool copies = false;
    bool accepts_slot_loss = false;
    std::vector<std::string> accepted_changes; // the IDs of single differences
    bool accepts_data_loss = false;

    // The options that a later command needs too, for a shell.
    [[nodiscard]] std::string repeated() const;
};

// All methods throw Failure.
class UpgradeHosts {
public:
    // It follows later changes of the plan.
    UpgradeHosts(const LocalServer &server, std::string own_name, const UpgradeOptions &options,
                 const UpgradePlan &plan);

    // The plan's members, except those of --without.
    [[nodiscard]] const std::vector<std::string> &names() const { return names_; }

    // The same with this host's member last, for a step that removes the plan.
    [[nodiscard]] std::vector<std::string> names_with_own_last() const;

    UpgradeReply take(const std::string &name, UpgradeStep step, int input = -1) const;

    // Waits for a primary, which may be any member by now.
    UpgradeReply take_on_primary(UpgradeStep step) const;

private:
    LocalServer server_;
    std::string own_name_;
    const UpgradePlan &plan_;
    std::vector<std::string> names_;
    MemberHosts hosts_;
};

} // namespace pg_ha::cli
