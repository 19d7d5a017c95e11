// SPDX-License-Identifier: PostgreSQL
#include "invitation_mask.hpp"

extern "C" {
#include "access/xact.h"
#include "tcop/tcopprot.h"
#include "utils/backend_status.h"
#include "utils/guc.h"
}

#include <algorithm>
#include <initializer_list>
#include <string_view>
#include <utility>

namespace pg_ha {

namespace {

constexpr std::string_view invitation_start = "cluster=";
constexpr int cluster_digits = 32;
constexpr int secret_digits = 64;

// Reads an invitation (src/cli/member/invitation.cpp), whose line may have been wrapped.
struct InvitationReader {
    char *at;

    char next() {
        at += strspn(at, "\r\n");
        return *at;
    }

    bool take(std::string_view word) {
        InvitationReader ahead = *this;
        for (const char expected : word) {
            if (ahead.next() != expected)
                return false;
            ahead.at++;
        }
        *this = ahead;
        return true;
    }

    // Digits that are masked already count too. PostgreSQL may have cut the text off.
    bool take_digits(int count, bool masks) {
        InvitationReader ahead = *this;
        for (; count > 0 && ahead.next() != '\0'; count--, ahead.at++)
            if (strchr("0123456789abcdef*", *ahead.at) == nullptr)
                return false;
        for (; at < ahead.at; at++)
            if (masks && *at != '\r' && *at != '\n')
                *at = '*';
        return true;
    }
};

bool is_in_name(unsigned char c) { return isalnum(c) != 0 || c == '_' || IS_HIGHBIT_SET(c); }

// The last quote or dollar quote in `text`. Blanks or a label may stand between it and an invitation.
std::string_view last_quote(std::string_view text) {
    for (std::size_t at = text.size(); at-- > 0;) {
        if (text[at] == '\'' || text[at] == '"')
            return text.substr(at, 1);
        if (text[at] != '$')
            continue;
        std::size_t tag = at;
        while (tag > 0 && is_in_name(text[tag - 1]))
            tag--;
        if (tag > 0 && text[tag - 1] == '$')
            return text.substr(tag - 1, at - tag + 2);
    }
    return {};
}

bool is_superuser_session() {
    const char *is_superuser = GetConfigOption("is_superuser", true, false);
    return is_superuser != nullptr && strcmp(is_superuser, "on") == 0;
}

// A site's own password can be any text, so it ends with its constant, or before whatever could end a comment. Only
// superusers may join, and other roles must not hide what they pass to EXECUTE.
void mask_chosen_password(std::string_view before_invitation, char *password) {
    if (!is_superuser_session())
        return;
    const std::string_view quote = last_quote(before_invitation);
    if (quote.empty())
        return;
    const char prefix = quote.data() > before_invitation.data() ? quote.data()[-1] : ' ';
    const bool has_escapes = quote == "'" && prefix != '\''; // in a nested constant, two quotes are the end
    for (char *at = password; *at != '\0' && strchr("\r\n", *at) == nullptr && strncmp(at, "*/", 2) != 0; at++) {
        const bool is_backslash_escape = *at == '\\' && (prefix == 'E' || prefix == 'e') && at[1] != '\0';
        if (has_escapes && (is_backslash_escape || strncmp(at, "''", 2) == 0))
            *at++ = '*';
        else if (strncmp(at, quote.data(), quote.size()) == 0)
            return;
        *at = '*';
    }
}

bool may_have_invitation(const char *text) {
    return text != nullptr && strstr(text, invitation_start.data()) != nullptr;
}

// Only the whole name counts, or else a table such as alpha_followers would have its statements masked.
bool calls_function(const char *text, const char *name, const char *in_capitals) {
    for (const char *spelling : {name, in_capitals})
        for (const char *at = text; at != nullptr && (at = strstr(at, spelling)) != nullptr; at++)
            if ((at == text || !is_in_name(at[-1])) && !is_in_name(at[strlen(spelling)]))
                return true;
    return false;
}

bool has_credentials(const char *text) {
    return calls_function(text, "ha_backup_setup", "HA_BACKUP_SETUP") || calls_function(text, "ha_follow", "HA_FOLLOW");
}

// How the names of a repository's credentials end (src/cli/backup/setup_options.cpp), and that of a source's login.
constexpr std::string_view credential_names[] = {
    "cipher-pass", "s3-key",      "key-secret", "access-key",  "access-key-id",
    "azure-key",   "storage-key", "s3-token",   "-passphrase", "password",
};

bool ends_with_credential_name(std::string_view text) {
    const auto is_same = [](unsigned char given, char wanted) {
        return (given == '_' ? '-' : pg_ascii_tolower(given)) == wanted;
    };
    text = text.substr(0, text.find_last_not_of(" \t") + 1);
    return std::ranges::any_of(credential_names,
                               [&](std::string_view name) { return std::ranges::ends_with(text, name, is_same); });
}

// The call fails for a role that is no superuser, and is logged. Such a role can hide only the characters of a key.
void mask_credentials(char *text) {
    // A connection string has quotes of its own, so the end of its constant cannot be found.
    for (const std::string_view start : {"postgres://", "postgresql://", "password"})
        for (char *at = text; is_superuser_session() && (at = strstr(at, start.data())) != nullptr;)
            for (at += start.size(); strchr("\r\n", *at) == nullptr; at++)
                *at = '*';
    for (char *at = text; (at = strchr(at, '=')) != nullptr;) {
        if (!ends_with_credential_name({text, at++}))
            continue;
        mask_chosen_password({text, at}, at);
        for (at += strspn(at, " \t'"); isalnum(static_cast<unsigned char>(*at)) != 0 || *at == '+' || *at == '/'; at++)
            *at = '*';
    }
}

// A call may have failed because its secrets are mistyped, and those cannot be told from its other arguments.
void mask_failed_backup_setup(char *text) {
    constexpr std::string_view name = "ha_backup_setup";
    if (!calls_function(text, name.data(), "HA_BACKUP_SETUP") || !is_superuser_session())
        return;
    for (char *at = strcasestr(text, name.data()) + name.size(); *at != '\0'; at++)
        *at = '*';
}

// The length stays, because positions in the text are in use.
void mask_secrets(const char *text) {
    // NOLINTNEXTLINE(cppcoreguidelines-pro-type-const-cast): each of these texts is in writable memory
    char *const writable = const_cast<char *>(text);
    if (text != nullptr && (has_credentials(text) || has_credentials(debug_query_string))) // also a logged parameter
        mask_credentials(writable);
    for (InvitationReader reader = {writable}; may_have_invitation(reader.at);) {
        reader.at = strstr(reader.at, invitation_start.data());
        const std::string_view before(text, reader.at - text);
        bool has_secret = false;
        if (reader.take(invitation_start) && reader.take_digits(cluster_digits, false))
            while (reader.take(",secret=") && reader.take_digits(secret_digits, true))
                has_secret = true;
        (void)reader.take(",tls=on");
        if (!has_secret || !reader.take(",role="))
            continue;
        reader.at += strcspn(reader.at, ",'\"$*/");
        if (reader.take(",password=") && !reader.take_digits(secret_digits, true))
            mask_chosen_password(before, reader.at);
        if (reader.take(",source="))
            while (reader.next() != '\0' && reader.take_digits(1, true))
                continue;
    }
}

} // namespace

[[gnu::hot]] void mask_invitation_in_statement() {
    // Once for each message, which may have thousands of statements.
    static TimestampTz searched = 0;
    if (const TimestampTz received = GetCurrentStatementStartTimestamp(); std::exchange(searched, received) == received)
        return;
    // Any other statement may be parsed again from its text.
    const bool joins = may_have_invitation(debug_query_string) && strcasestr(debug_query_string, "ha_join") != nullptr;
    if (!joins && !has_credentials(debug_query_string))
        return;
    mask_secrets(debug_query_string);
    mask_invitation_in_activity();
}

void mask_invitation_in_activity() {
    if (MyBEEntry != nullptr)
        mask_secrets(MyBEEntry->st_activity_raw);
}

bool log_without_invitation(ErrorData *message, emit_log_hook_type hook) {
    for (const char *text : {message->message, message->detail, message->detail_log, message->hint, message->context,
                             message->internalquery})
        mask_secrets(text);
    if (message->hide_stmt || !(may_have_invitation(debug_query_string) || has_credentials(debug_query_string)))
        return false;
    char *masked = strdup(debug_query_string); // the statement may go on, and be parsed again from its text
    mask_secrets(masked);
    if (message->elevel >= ERROR)
        mask_failed_backup_setup(masked);
    const bool differs = masked == nullptr || strcmp(masked, debug_query_string) != 0;
    if (differs) {
        const char *statement = std::exchange(debug_query_string, masked);
        const emit_log_hook_type first_hook = std::exchange(emit_log_hook, hook);
        const bool to_client = std::exchange(message->output_to_client, false);
        EmitErrorReport();
        debug_query_string = statement;
        emit_log_hook = first_hook;
        message->output_to_client = to_client;
        message->output_to_server = false;
    }
    free(masked);
    return differs;
}

} // namespace pg_ha
