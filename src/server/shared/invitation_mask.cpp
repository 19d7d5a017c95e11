// SPDX-License-Identifier: PostgreSQL
#include "invitation_mask.hpp"

extern "C" {
#include "access/xact.h"
#include "tcop/tcopprot.h"
#include "utils/backend_status.h"
}

#include <initializer_list>
#include <string_view>
#include <utility>

namespace pg_ha {

namespace {

// The first key of an invitation (src/cli/member/invitation.cpp), or null. The line may have been wrapped.
const char *find_invitation(const char *text) {
    constexpr std::string_view word = "secret=";
    constexpr std::size_t digits_min = 24;
    while (text != nullptr && (text = strstr(text, word.data())) != nullptr) {
        text += word.size();
        if (strspn(text, "0123456789abcdef\r\n ") >= digits_min)
            return text;
    }
    return nullptr;
}

// Up to the quote that ends the constant. The length stays, because positions in the text are in use.
void mask_invitations(const char *text) {
    for (const char *found = text; (found = find_invitation(found)) != nullptr;) {
        const std::size_t opening = std::string_view(text, found).find_last_of("'$");
        const char quote = opening == std::string_view::npos ? '\0' : text[opening];
        // NOLINTNEXTLINE(cppcoreguidelines-pro-type-const-cast): each of these texts is in writable memory
        for (char *at = const_cast<char *>(found);
             *at != '\0' && (*at != quote || (quote == '\'' && at[1] == quote));) {
            if (*at == quote)
                *at++ = '*';
            *at++ = '*';
        }
    }
}

} // namespace

[[gnu::hot]] void mask_invitation_in_statement() {
    // Once for each message, which may have thousands of statements.
    static TimestampTz searched = 0;
    if (const TimestampTz received = GetCurrentStatementStartTimestamp(); std::exchange(searched, received) == received)
        return;
    // Any other statement may be parsed again from its text.
    if (find_invitation(debug_query_string) == nullptr || strcasestr(debug_query_string, "ha_join") == nullptr)
        return;
    mask_invitations(debug_query_string);
    mask_invitation_in_activity();
}

void mask_invitation_in_activity() {
    if (MyBEEntry != nullptr)
        mask_invitations(MyBEEntry->st_activity_raw);
}

void mask_invitation_in_message(ErrorData *message) {
    for (const char *text : {message->message, message->detail, message->context, message->internalquery})
        mask_invitations(text);
    if (find_invitation(debug_query_string) != nullptr)
        message->hide_stmt = true;
}

} // namespace pg_ha
