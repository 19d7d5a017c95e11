// SPDX-License-Identifier: PostgreSQL
//
// An ERROR may leave from anywhere except run_cpp(), so nothing outside it has a destructor.
#include "driver/conninfo_value.hpp"
#include "driver/password_file.hpp"

#include "other_passwords.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"

namespace pg_ha {

namespace {

struct OtherPassword {
    char plain[256];
    char quoted[2 * sizeof(plain) + 2];
};

bool read_other_password(std::size_t index, OtherPassword *out) {
    bool found = false;
    (void)run_cpp([index, out, &found] {
        const std::vector<std::string> others = other_passwords(state_directory());
        if (index >= others.size())
            return;
        strlcpy(out->plain, others[index].c_str(), sizeof(out->plain));
        strlcpy(out->quoted, quote_conninfo(out->plain).c_str(), sizeof(out->quoted));
        found = true;
    });
    return found;
}

} // namespace

// pg_stat_wal_receiver hides the password of a connection string.
WalReceiverConn *connect_with_other_password(walrcv_connect_fn connect, const ConnectRequest &request,
                                             const char *conninfo, bool (*still_wanted)()) {
    char *ignored = nullptr;
    ConnectRequest again = request;
    again.error = &ignored;
    OtherPassword password = {};
    for (std::size_t index = 0; still_wanted() && read_other_password(index, &password); index++) {
        WalReceiverConn *made = connect_by(connect, again, psprintf("%s password=%s", conninfo, password.quoted));
        if (made == nullptr)
            continue;
        const Failure failure = run_cpp([&password] { prefer_password(state_directory(), password.plain); });
        ereport(LOG, (errmsg("pg_ha: the primary accepts another of this member's replication passwords"),
                      failure.failed ? errdetail("It could not be moved to the first line: %s.", failure.text) : 0,
                      errhint("If \"pg_hactl rotate\" was interrupted, run it again.")));
        return made;
    }
    return nullptr;
}

} // namespace pg_ha
