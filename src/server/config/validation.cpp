// SPDX-License-Identifier: PostgreSQL
#include "validation.hpp"

#include "blocks.hpp"
#include "config.hpp"
#include "logins.hpp"
#include "member_files.hpp"
#include "peers.hpp"
#include "rules.hpp"
#include "shared/compat.hpp"
#include "shared/guc.hpp"
#include "trial.hpp"
#include "worker.hpp"

extern "C" {
#include "miscadmin.h"
}

#include "os/strings.hpp"

#include <system_error>

namespace pg_ha::config {

namespace {

constexpr int validate_timeout_s = 45;
constexpr int confirm_timeout_s = 5;
constexpr int confirm_attempts = 5;
constexpr long confirm_retry_ms = 50;
constexpr uint64 notice_loss_ns = 5 * second_ns;

struct Proposal {
    Content content;
    std::vector<Login> logins;
};

std::string pack_proposal(const Proposal &proposal) {
    Fields fields = {settings_text(proposal.content.settings), proposal.content.hba, proposal.content.ident};
    for (const Login &login : proposal.logins)
        fields.push_back(pack({login.role, login.address, login.identity, login.is_member ? "member" : ""}));
    return pack(fields);
}

Proposal unpack_proposal(const std::string &packed) {
    const Fields fields = unpack(packed);
    Proposal proposal{{parse_settings(fields.at(0)), fields.at(1), fields.at(2)}, {}};
    for (std::size_t i = 3; i < fields.size(); i++) {
        const Fields login = unpack(fields[i]);
        proposal.logins.push_back({login.at(0), login.at(1), login.at(2), !login.at(3).empty()});
    }
    return proposal;
}

// ---- on each member ----

struct Findings {
    bool ssl = EnableSSL;
    bool changes_logins = false;
    Fields overrides;
};

bool block_differs(const char *path, const std::string &body) {
    return find_block(read_config_file(path), path).value_or(Block{}).body != body;
}

// Returns the value of ssl. Without a slot for the config worker, a member would refuse every later change.
bool try_change(const Lines &lines, const Names &changed) {
    const TrialResult result = try_settings(lines, changed);
    check_worker_slots(result.missing_workers, changed);
    return result.ssl;
}

// All but the logins. A value that this member overrides is tried too, because the override may be removed.
Findings validate_content(const Content &content) {
    rehearse_writing(content);
    Findings findings;
    const Lines before = read_lines(), after = with_cluster_settings(before, content.settings);
    const Names changed = changed_names(cluster_settings_in(before), content.settings);
    if (!changed.empty())
        findings.ssl = try_change(after, changed);
    Lines without_overrides = after;
    for (const Line &line : overrides_in(after)) {
        if (!changed.contains(line.name))
            continue;
        if (!is_own_setting(line.name))
            findings.overrides.push_back(line.name + " by " + line.source());
        std::erase_if(without_overrides, [&line](const Line &other) {
            return other.name == line.name && other.origin != Origin::cluster;
        });
    }
    if (without_overrides.size() != after.size())
        try_change(without_overrides, changed);
    findings.changes_logins = findings.ssl != EnableSSL || block_differs(HbaFileName, content.hba) ||
                              block_differs(IdentFileName, content.ident);
    if (findings.changes_logins)
        check_rule_syntax(content, findings.ssl);
    return findings;
}

// Returns the settings that this member overrides.
std::string validate_proposal(const Proposal &proposal) {
    require_worker();
    const FilesLock lock;
    const Findings findings = validate_content(proposal.content);
    if (findings.changes_logins)
        check_logins(proposal.content, findings.ssl, proposal.logins);
    config_state->validated.write(digest_of(proposal.content));
    return os::join(findings.overrides, ", ");
}

bool is_fixed_at_start(const std::string &name) {
    const config_generic *setting = setting_named(name);
    return setting != nullptr && setting->context == PGC_POSTMASTER;
}

// As a reload would decide. PostgreSQL compares the parsed values, and sets pending_restart, which must not stay.
bool differs_from_running(const std::string &name, const Line *line) {
    auto *setting = const_cast<config_generic *>(setting_named(name));
    if (line == nullptr)
        return setting->source == PGC_S_FILE;
    const Swapped status(setting->status, setting->status);
    int result = 0;
    guarded([&] {
        result = set_config_option(name.c_str(), line->value.c_str(), PGC_SIGHUP, PGC_S_FILE, GUC_ACTION_SET, false,
                                   DEBUG5, false);
    });
    return result == 0;
}

Fields needing_restart_here(const Content &content, Fields names) {
    const FilesLock lock;
    const Lines lines = with_cluster_settings(read_lines(), content.settings);
    std::erase_if(names, [&lines](const std::string &name) {
        return !is_fixed_at_start(name) || !differs_from_running(name, last_line(lines, name));
    });
    return names;
}

// ---- on the primary ----

// As ALTER SYSTEM checks a value, with the catalogs at hand.
void check_value(const std::string &name, const std::string &value) {
    if (const std::optional<Refusal> refusal = refusal_of_name(name))
        throw Refusal(*refusal);
    if (value.find_first_of("\r\n") != std::string::npos)
        throw Refusal("the value for " + name + " contains a line break", "", "Write it on one line.");
    const config_generic *setting = setting_named(name);
    if (setting == nullptr && name.find('.') == std::string::npos)
        throw Refusal("unrecognized configuration parameter " + in_quotes(name), "",
                      "The view pg_settings lists the names.");
    if (setting != nullptr && (setting->flags & GUC_DISALLOW_IN_FILE) != 0)
        throw Refusal(name + " cannot be set in a configuration file", "", "Leave this setting out.");
    ErrorData *error = nullptr;
    guarded([&] {
        MemoryContext context = CurrentMemoryContext;
        PG_TRY();
        {
            (void)set_config_option(name.c_str(), value.c_str(), PGC_POSTMASTER, PGC_S_FILE, GUC_ACTION_SET, false,
                                    ERROR, false);
        }
        PG_CATCH();
        {
            MemoryContextSwitchTo(context);
            error = CopyErrorData(); // a BackendError would lose the detail and the hint
            FlushErrorState();
        }
        PG_END_TRY();
    });
    if (error != nullptr)
        throw Refusal(error->message, error->detail != nullptr ? error->detail : "",
                      error->hint != nullptr ? error->hint : "The view pg_settings shows what each setting accepts.",
                      error->sqlerrcode == ERRCODE_QUERY_CANCELED ? error->sqlerrcode : 0);
}

[[noreturn]] void refuse_for(const std::string &member, const Refusal &reason) {
    throw Refusal("member " + in_quotes(member) + " refuses the change: " + reason.what(), reason.detail, reason.hint,
                  reason.sqlstate);
}

// A member that has just stopped still counts as streaming for a moment.
bool keeps_streaming(uint64 id) {
    const auto streams = [id](const MemberRow &member) {
        return member.id == id && is_alive(member) && member.streaming;
    };
    for (const uint64 end = boot_now_ns() + notice_loss_ns; boot_now_ns() < end; pause_ms(50))
        if (std::ranges::none_of(data_members(), streams))
            return false;
    return true;
}

void warn_of_absence(const std::string &member, const std::string &reason) {
    emit(WARNING, "member " + in_quotes(member) + " did not validate the change: " + reason,
         "It validates and applies the change when it is back.");
}

void judge(const Answer &answer) {
    const std::string name = answer.member.name;
    if (!answer.error) {
        if (!answer.text.empty())
            emit(WARNING, "member " + in_quotes(name) + " overrides " + answer.text, "",
                 "Remove the override there, for example with ALTER SYSTEM RESET, and reload.");
    } else if (answer.error->sqlstate != 0) {
        refuse_for(name, *answer.error);
    } else if (keeps_streaming(answer.member.id)) {
        throw Refusal("member " + in_quotes(name) + " could not be asked to validate the change", answer.error->what(),
                      "Each member must admit the role of pg_ha.replication_conninfo to the database \"postgres\".",
                      ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE);
    } else {
        warn_of_absence(name, answer.error->what());
    }
}

class Announcement {
public:
    explicit Announcement(const std::string &proposal) { config_state->proposed.write(digest_of(proposal)); }
    ~Announcement() { config_state->proposed.write({}); }
    Announcement(const Announcement &) = delete;
    Announcement &operator=(const Announcement &) = delete;
};

} // namespace

void validate_everywhere(const Content &before, const Content &content) {
    for (const std::string &name : changed_names(before.settings, content.settings))
        if (content.settings.contains(name))
            check_value(name, content.settings.at(name));
    const Proposal proposal{content, logins_to_keep()};
    std::vector<Answer> answers;
    std::vector<MemberRow> others;
    for (const MemberRow &member : data_members()) {
        if (!member.self && is_alive(member))
            others.push_back(member);
        else
            answers.push_back({member});
    }
    for (Answer &answer : answers) {
        try {
            if (answer.member.self)
                answer.text = validate_proposal(proposal);
            else
                answer.error = Refusal("it sends no heartbeats", "", "");
        } catch (const Refusal &refusal) {
            refuse_for(guc_node_name, refusal);
        } catch (const std::system_error &error) {
            refuse_for(guc_node_name, {error.what(), "", "", ERRCODE_IO_ERROR});
        }
    }
    const std::string packed = pack_proposal(proposal);
    const Announcement announcement(packed);
    for (const Answer &answer : ask_members(others, "validate", packed, validate_timeout_s))
        judge(answer);
    for (const Answer &answer : answers)
        judge(answer);
}

std::string answer_validate(const std::string &proposal) {
    std::vector<MemberRow> primary = data_members();
    std::erase_if(primary, [](const MemberRow &member) { return !member.is_primary || member.self; });
    // All members ask at once, and the primary may have only one connection left.
    std::vector<Answer> answers;
    for (int attempt = 0; attempt < confirm_attempts; attempt++) {
        pause_ms(attempt * (confirm_retry_ms + MyProcPid % confirm_retry_ms));
        answers = ask_members(primary, "confirm", proposal, confirm_timeout_s);
        if (answers.empty() || !answers[0].error)
            break;
    }
    if (answers.empty() || answers[0].text != "proposed")
        throw Refusal("the primary has not confirmed that a superuser proposes this change",
                      !answers.empty() && answers[0].error ? answers[0].error.value().what() : "",
                      "The primary must admit the role of pg_ha.replication_conninfo to the database \"postgres\".",
                      ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE);
    Proposal unpacked = unpack_proposal(proposal);
    for (const Login &login : own_login(true))
        unpacked.logins.push_back(login);
    return validate_proposal(unpacked);
}

std::string answer_confirm(const std::string &proposal) {
    return holds(config_state->proposed, digest_of(proposal)) ? "proposed" : "";
}

Fields settings_needing_restart(const Content &before, const Content &content) {
    Fields names;
    for (const std::string &name : changed_names(before.settings, content.settings))
        if (is_fixed_at_start(name))
            names.push_back(name);
    std::vector<MemberRow> others = data_members();
    std::erase_if(others, [](const MemberRow &member) { return member.self; });
    if (names.empty() || !std::ranges::all_of(others, is_alive))
        return names;
    const Fields own = needing_restart_here(content, names);
    if (own == names)
        return names;
    Names needed(own.begin(), own.end());
    const std::string request = pack({pack_proposal({content, {}}), pack(names)});
    for (const Answer &answer : ask_members(others, "restarts", request, confirm_timeout_s))
        for (const std::string &name : answer.error ? names : unpack(answer.text))
            needed.insert(name);
    return {needed.begin(), needed.end()};
}

// Only for a superuser's proposal, because the replication role could otherwise test guesses of secret values.
std::string answer_restarts(const std::string &request) {
    const Fields fields = unpack(request);
    const Content content = unpack_proposal(fields.at(0)).content;
    if (!holds(config_state->validated, digest_of(content)))
        return fields.at(1);
    return pack(needing_restart_here(content, unpack(fields.at(1))));
}

void validate_unless_done(const Content &content) {
    if (!holds(config_state->validated, digest_of(content)))
        validate_content(content);
}

void require_startable() {
    const bool is_superuser = superuser();
    raise_on_failure([=] {
        try {
            try_start(read_lines());
            check_rules_load();
        } catch (Refusal &refusal) {
            if (!is_superuser) // it may quote the member's files
                refusal.detail = "A superuser's call of ha_config_check() shows the details.";
            throw;
        }
    });
}

} // namespace pg_ha::config
