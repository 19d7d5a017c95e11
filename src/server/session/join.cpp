// SPDX-License-Identifier: PostgreSQL
//
// ha_invite() returns what a new member needs, and ha_join() makes an empty server a member. pg_hactl runs the checks
// and writes the request (src/cli/member/for_sql.cpp). After a restart in place, pg_ha_rejoin clones the primary.
//
// Except in run_cpp(), no object here has a destructor.
#include "join.hpp"

#include "core/address_text.hpp"
#include "driver/members_role.hpp"
#include "driver/rejoin_journal.hpp"
#include "driver/standbys_query.hpp"
#include "driver/state_file.hpp"
#include "net/addresses.hpp"
#include "os/files.hpp"

#include "config/alter_system.hpp"
#include "orders.hpp"
#include "restart_in_place.hpp"
#include "shared/entry.hpp"
#include "shared/errcodes.hpp"
#include "shared/guc.hpp"
#include "shared/invitation_mask.hpp"
#include "shared/member_addresses.hpp"
#include "shared/shell.hpp"
#include "shared/standing.hpp"
#include "spi.hpp"
#include "start/default_identity.hpp"
#include "start/restart.hpp"

extern "C" {
#include "access/xlog.h"
#include "commands/dbcommands.h"
#include "catalog/pg_extension_d.h"
#include "libpq/crypt.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/timeout.h"

PG_FUNCTION_INFO_V1(ha_invite);
PG_FUNCTION_INFO_V1(ha_join);
PG_FUNCTION_INFO_V1(ha_follow);
PG_FUNCTION_INFO_V1(ha_set_replication_tls);
}

#include <algorithm>
#include <utility>

namespace pg_ha {

namespace {

constexpr std::chrono::minutes prepare_timeout{5};
constexpr std::size_t argument_bytes_max = 100000;  // Linux limits each variable of a program to 128 kB
constexpr std::size_t prepare_output_max = 2000000; // for the longest rules that can be shared
constexpr int join_answer_ms = 200;                 // for the client to get its result before the restart

// Not what belongs to an extension, or to another object.
constexpr const char *user_object_query =
    "SELECT pg_describe_object(classid, objid, 0) FROM ("
    " SELECT classid, objid FROM pg_depend WHERE refclassid = 'pg_namespace'::regclass"
    "  AND classid <> 'pg_extension'::regclass"
    " UNION SELECT tableoid, oid FROM pg_database UNION SELECT tableoid, oid FROM pg_tablespace"
    " UNION SELECT tableoid, oid FROM pg_publication UNION SELECT tableoid, oid FROM pg_foreign_server) o"
    " WHERE objid >= 16384 AND NOT EXISTS (SELECT FROM pg_depend d"
    "  WHERE (d.classid, d.objid) = (o.classid, o.objid) AND deptype IN ('e', 'i', 'a'))"
    " UNION ALL (SELECT 'large object ' || oid FROM pg_largeobject_metadata) ORDER BY 1 LIMIT 1";

// Also this database's catalogs, whose files get numbers like those of user tables from a VACUUM FULL.
constexpr const char *extension_files_query =
    "WITH RECURSIVE own(oid) AS (SELECT oid FROM pg_extension WHERE extname = 'pg_ha'"
    " UNION SELECT objid FROM pg_depend JOIN own ON refobjid = oid WHERE deptype IN ('e', 'i', 'a'))"
    " SELECT string_agg(pg_relation_filepath(oid) || CASE relname WHEN 'pg_largeobject' THEN ':empty' ELSE '' END, ',')"
    " FROM pg_class WHERE oid IN (TABLE own) OR oid < 16384 AND pg_relation_filenode(oid) >= 16384";

enum class JoinCall { none, called, committed };
JoinCall join_call = JoinCall::none;
SubTransactionId join_subtransaction = InvalidSubTransactionId;

void begin_setup_call() {
    require_library();
    if (!RecoveryInProgress()) // one call at a time; a standby has no such lock
        LockSharedObject(ExtensionRelationId, InvalidOid, 0, ExclusiveLock);
}

// The refusals are those of pg_hactl, and some name its options. Empty if `refusal` names none.
const char *hint_for_options(const char *refusal) {
    static constexpr const char *use_command = // it takes the extension's files for data
        "run \"pg_hactl join\" after DROP EXTENSION pg_ha and CHECKPOINT, because SQL has no such parameter";
    static constexpr std::pair<const char *, const char *> replacements[] = {
        {"--node-name", "set pg_ha.node_name in postgresql.conf, and restart the server"},
        {"--advertise-address", "set pg_ha.advertise_address in postgresql.conf, and restart the server"},
        {"--port", "set port in postgresql.conf, and restart the server"},
        {"--peer-port", "set pg_ha.port in postgresql.conf, and restart the server"},
        {"--http-port", "set pg_ha.http_port in postgresql.conf, and restart the server"},
        {"-c ", "put the setting into postgresql.conf, and restart the server"},
        {"--source", use_command},
        {"--tablespace-mapping", use_command},
    };
    const char *hint = "";
    for (const auto &[option, advice] : replacements)
        if (strstr(refusal, option) != nullptr)
            hint = psprintf("%s%sFor %.*s, %s.", hint, hint[0] == '\0' ? "" : " ",
                            static_cast<int>(strcspn(option, " ")), option, advice);
    return hint;
}

// Returns the output of "pg_hactl prepare ...". The shell parses none of the values, which follow their options.
char *run_prepare(const char *action, const char *command, std::initializer_list<const char *> values,
                  const char *invitation = "") {
    char *output = nullptr;
    bool has_failed = false;
    const Failure failure = run_cpp([&] {
        std::string line = R"(exec "$(dirname "$PG_HA_SERVER")/pg_hactl" prepare )" + std::string(command);
        std::vector<std::string> variables = {std::string("PG_HA_SERVER=") + my_exec_path,
                                              std::string("PG_HA_INVITATION=") + invitation};
        std::vector<const char *> arguments = {"--pgdata", DataDir, "--config-file", ConfigFileName};
        arguments.insert(arguments.end(), values);
        for (const char *argument : arguments) {
            const std::string name = "PG_HA_" + std::to_string(variables.size());
            variables.push_back(name + "=" + argument);
            line += " \"$" + name + "\"";
        }
        for (const std::string &variable : variables)
            if (variable.size() > argument_bytes_max)
                throw std::runtime_error("an argument is too long");
        const std::optional<ShellResult> result =
            run_shell_to_end(line + " </dev/null", variables, prepare_timeout, prepare_output_max);
        if (!result)
            throw std::runtime_error("pg_hactl did not finish in time");
        has_failed = result->status != 0;
        guarded([&] { output = pchomp(result->output.c_str()); });
    });
    CHECK_FOR_INTERRUPTS();
    constexpr std::string_view prefix = "pg_hactl: error: ";
    if (char *start = has_failed ? strstr(output, prefix.data()) : nullptr) // after the warnings
        output = start + prefix.size();
    const char *hint = has_failed && !failure.failed ? hint_for_options(output) : "";
    if (failure.failed || has_failed)
        ereport(ERROR, (errcode(errcode_order_refused), errmsg("cannot %s", action),
                        errdetail_internal("%s", failure.failed ? failure.text : output),
                        hint[0] != '\0' ? errhint("%s", hint) : 0));
    return output;
}

bool is_only_server(const Snapshot &cluster) {
    const auto is_server = [](const MemberRow &member) { return strcmp(member.kind, "witness") != 0; };
    return !RecoveryInProgress() &&
           std::count_if(cluster.members, cluster.members + cluster.member_count, is_server) == 1;
}

bool is_followed_by_standbys() {
    SPI_connect();
    const bool is_followed = first_value(has_standbys_query)[0] == 't';
    SPI_finish();
    return is_followed;
}

// In the caller's transaction. If that is rolled back, the next call of ha_invite() creates the role.
void create_members_role(const char *password, const char *schema) {
    const char *verb = OidIsValid(get_role_oid(members_role, true)) ? "ALTER" : "CREATE";
    SPI_connect();
    execute(psprintf("%s ROLE %s REPLICATION LOGIN PASSWORD %s", verb, members_role,
                     quote_literal_cstr(encrypt_password(PASSWORD_TYPE_SCRAM_SHA_256, members_role, password))));
    for (const char *privilege : members_privileges)
        execute(psprintf("GRANT %s TO %s", privilege, members_role));
    execute(psprintf("GRANT USAGE ON SCHEMA %s TO %s", schema, members_role));
    SPI_finish();
}

// Between SPI_connect() and SPI_finish().
bool has_configuration(const char *schema) {
    return first_value(psprintf("SELECT version FROM %s.ha_config_history WHERE version > 0", schema))[0] != '\0';
}

// In the caller's transaction, too. A configuration that the cluster has is never replaced.
void share_first_configuration(const char *schema) {
    SPI_connect();
    if (!has_configuration(schema)) {
        char *output = run_prepare("share the configuration", "config", {});
        const char *first = strstr(output, "SELECT set_config("); // after any warnings
        char *second = strstr(output, "\nDO $share$");
        if (first == nullptr || second == nullptr)
            elog(ERROR, "pg_hactl has printed no statements");
        *second = '\0';
        execute(first);
        execute(second + 1);
    }
    SPI_finish();
}

// `rules` has lines that this server's pg_hba.conf has already. Other members get them in the caller's transaction,
// unless its commit would hang: the invitation may be for the standby that commits wait for.
void share_member_rules(const char *rules, const char *schema) {
    const char *call =
        psprintf("SELECT %s.ha_config_add_rule(r, first => true) FROM pg_catalog.unnest(ARRAY[%s]) r", schema, rules);
    SPI_connect();
    if (!XactReadOnly && look_at_snapshot()->writable && strcmp(get_database_name(MyDatabaseId), "postgres") == 0 &&
        has_configuration(schema))
        execute(call);
    else
        ereport(WARNING, (errmsg("only this server admits members from these networks"),
                          errdetail("The others get them only from a primary that takes writes, in the database "
                                    "postgres, if the cluster-wide configuration is in use."),
                          errhint("Repeat this call on each member, or run this on the primary: %s", call)));
    SPI_finish();
}

// Removes the lines that follow the invitation. Returns their rules as a list of SQL constants.
const char *cut_member_rules(char *output) {
    constexpr std::string_view prefix = "\nrule: ";
    const char *rules = "";
    for (char *line = nullptr; (line = strrchr(output, '\n')) != nullptr && std::string_view(line).starts_with(prefix);
         *line = '\0')
        rules = psprintf("%s%s%s", rules, rules[0] == '\0' ? "" : ", ", quote_literal_cstr(line + prefix.size()));
    return rules;
}

// The hosts of pg_ha.peers, whose ports are not PostgreSQL's.
std::string peer_hosts() {
    std::string list;
    for (const Endpoint &peer : parse_peers(guc_peers, 7432).value_or(std::vector<Endpoint>{}))
        list += (list.empty() ? "" : ",") + host_and_port(peer.host, "");
    return list;
}

char *palloced_result(std::string (*function)()) {
    char *copy = nullptr;
    const Failure failure = run_cpp([&] {
        const std::string text = function();
        guarded([&] { copy = pstrdup(text.c_str()); });
    });
    if (failure.failed)
        ereport(ERROR, (errmsg("%s", failure.text)));
    return copy;
}

bool is_join_requested() {
    bool is_requested = false;
    (void)run_cpp([&] { is_requested = read_rejoin_journal(state_directory()).phase == RejoinPhase::requested; });
    return is_requested;
}

void require_may_join() {
    if (guc_missing() != nullptr)
        ereport(ERROR, (errcode(errcode_not_configured), errmsg("cannot join a cluster: %s", guc_missing()),
                        errhint("%s", guc_missing_hint())));
    if (standing() != Standing::alone)
        ereport(ERROR, (errcode(errcode_already_bootstrapped), errmsg("this server already belongs to another cluster"),
                        errhint("Take it out of that cluster with \"pg_hactl leave\" first.")));
    if (RecoveryInProgress())
        ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("cannot join a cluster on a standby"),
                        errhint("\"pg_hactl join\" adds a standby of the cluster, which keeps its data.")));
    require_known_settings("join a cluster");
    require_listening("join a cluster", "pg_ha.listen_addresses"); // the join itself sets listen_addresses
    if (is_join_requested())
        ereport(ERROR, (errcode(ERRCODE_OBJECT_IN_USE), errmsg("this server is about to join a cluster already")));
    if (const Failure failure = run_cpp([] { make_state_directory(state_directory()); }); failure.failed)
        ereport(ERROR, (errcode(errcode_order_refused), errmsg("cannot join a cluster: %s", failure.text),
                        errhint("Create that directory for the server's user, or set pg_ha.state_directory.")));
    require_restart_in_place();
}

// The server restarts for the copy when the transaction commits. Returns the output of pg_hactl.
char *request_copy(const char *action, const char *command, const char *hosts, const char *secret) {
    MemoryContext caller = CurrentMemoryContext;
    SPI_connect();
    execute("CHECKPOINT"); // removes the files of dropped tables
    join_call = JoinCall::called;
    join_subtransaction = GetCurrentSubTransactionId();
    const char *output = run_prepare(
        action, command,
        {"--hosts", hosts, "--node-name", guc_node_name, "--advertise-address", palloced_result(advertised_host),
         "--extension-files", first_value(extension_files_query), "--user-object", first_value(user_object_query)},
        secret);
    char *result = MemoryContextStrdup(caller, output);
    SPI_finish();
    prepare_restart_in_place();
    return result;
}

} // namespace

// PostgreSQL only logs a warning at its start, and other errors would ask for a line that the user sees in the file.
void require_known_settings(const char *action) {
    SPI_connect();
    const char *unknown = first_value("SELECT pg_catalog.format('%s, in line %s of %s', name, sourceline, sourcefile)"
                                      " FROM pg_catalog.pg_file_settings WHERE name ~* '^pg_ha[.]'"
                                      " AND pg_catalog.current_setting(name, true) IS NULL");
    if (unknown[0] != '\0')
        ereport(ERROR, (errcode(errcode_not_configured), errmsg("cannot %s: there is no setting %s", action, unknown),
                        errhint("Correct or remove that line, and restart the server.")));
    SPI_finish();
}

// No catalog can be read during an error, and only the function's name is the same in each language.
void hint_at_extension(ErrorData *message) {
    if (message->sqlerrcode != ERRCODE_UNDEFINED_FUNCTION || message->message == nullptr)
        return;
    for (const char *call : {"ha_bootstrap()", "ha_invite()", "ha_join(unknown)", "ha_follow(unknown)", "ha_status()"})
        if (strstr(message->message, call) != nullptr)
            message->hint = pstrdup("If this database lacks the extension, run CREATE EXTENSION pg_ha; otherwise add "
                                    "the extension's schema to the function's name.");
}

[[gnu::hot]] void join_at_transaction_end(XactEvent event) {
    if (join_call == JoinCall::none ||
        (event != XACT_EVENT_COMMIT && event != XACT_EVENT_ABORT && event != XACT_EVENT_PREPARE))
        return;
    if (!is_join_requested()) { // it was refused
        join_call = JoinCall::none;
        return;
    }
    if (join_call == JoinCall::called && event != XACT_EVENT_COMMIT) {
        join_call = JoinCall::none;
        const Failure failure = run_cpp([] { os::remove_tree(std::string(state_directory()) + "/rejoin"); });
        if (failure.failed)
            ereport(WARNING, (errmsg("pg_ha: the next start may still join the cluster: %s", failure.text)));
        return;
    }
    static const TimeoutId timeout = RegisterTimeout(USER_TIMEOUT, begin_restart);
    if (std::exchange(join_call, JoinCall::committed) == JoinCall::called)
        on_proc_exit([](int, Datum) { begin_restart(); }, 0);
    if (!get_timeout_active(timeout)) // an error cancels it
        enable_timeout_after(timeout, join_answer_ms);
}

// A subtransaction that began later than `own`, and before its end, is a part of it.
void join_at_subtransaction_end(SubXactEvent event, SubTransactionId own) {
    if (join_call == JoinCall::called && event == SUBXACT_EVENT_ABORT_SUB && own <= join_subtransaction)
        join_at_transaction_end(XACT_EVENT_ABORT);
}

} // namespace pg_ha

Datum ha_invite(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    begin_setup_call();
    const bool is_first = is_only_server(*require_membership());
    if (is_first && strcmp(get_database_name(MyDatabaseId), "postgres") != 0)
        ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
                        errmsg("the first invitation must come from the database postgres"),
                        errhint("Members log in to that database. Run CREATE EXTENSION pg_ha and this call there.")));
    char *networks = OidOutputFunctionCall(F_ARRAY_OUT, PG_GETARG_DATUM(0));
    networks = pnstrdup(networks + 1, strlen(networks) - 2); // without the braces
    const bool has_no_login = guc_replication_conninfo[0] == '\0';
    const bool adds_needs = is_first && has_no_login && !is_followed_by_standbys();
    const char *command = is_first ? "invite --first" : "invite";
    char *output = run_prepare("prepare an invitation", adds_needs ? "invite --first --add-needs" : command,
                               {"--networks", networks});
    if (adds_needs)
        ereport(NOTICE, (errmsg("the limits of workers, WAL senders and slots were raised by what pg_ha needs"),
                         errhint("To apply them, run SELECT ha_restart() here before other servers join.")));
    if (is_first || networks[0] != '\0')
        kill(PostmasterPid, SIGHUP);

    const char *rules = cut_member_rules(output);
    char *invitation = output;
    if (char *end = strrchr(output, '\n')) {
        *end = '\0';
        invitation = end + 1;
        constexpr std::string_view label = "WARNING:  ";
        const char *warnings = output + (std::string_view(output).starts_with(label) ? label.size() : 0);
        ereport(WARNING, (errmsg_internal("%s", warnings)));
    }
    if (rules[0] != '\0')
        share_member_rules(rules, extension_schema(fcinfo));
    const char *own_login = psprintf(",role=%s,password=", members_role);
    const char *login = strstr(invitation, own_login);
    // pg_hactl create may have kept the configuration local. A first call that was rolled back has left no role.
    const bool is_setup = has_no_login || (login != nullptr && !OidIsValid(get_role_oid(members_role, true)));
    if (is_first && login != nullptr)
        create_members_role(login + strlen(own_login), extension_schema(fcinfo));
    if (is_first && is_setup)
        share_first_configuration(extension_schema(fcinfo));
    PG_RETURN_TEXT_P(cstring_to_text(invitation));
}

Datum ha_set_replication_tls(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    begin_setup_call();
    const char *output = run_prepare("turn on TLS", "tls", {"--step", text_to_cstring(PG_GETARG_TEXT_PP(0))});
    if (const char *login = strstr(output, "login: ")) // after any warnings
        config::run_alter_system(make_alter_system("pg_ha.replication_conninfo", login + strlen("login: ")));
    kill(PostmasterPid, SIGHUP);
    PG_RETURN_VOID();
}

Datum ha_join(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    mask_invitation_in_statement(); // a prepared statement has its own copy
    begin_setup_call();
    const char *invitation = PG_ARGISNULL(0) ? "" : text_to_cstring(PG_GETARG_TEXT_PP(0));
    if (const auto *snapshot = look_at_snapshot();
        snapshot->valid && snapshot->cluster_id[0] != '\0' && strstr(invitation, snapshot->cluster_id) != nullptr)
        PG_RETURN_TEXT_P(cstring_to_text("this server is a member of that cluster already"));
    require_may_join();

    const char *hosts = PG_ARGISNULL(1) ? palloced_result(peer_hosts) : text_to_cstring(PG_GETARG_TEXT_PP(1));
    if (const char *warnings = request_copy("join the cluster", "join", hosts, invitation); warnings[0] != '\0')
        ereport(NOTICE, (errmsg_internal("%s", warnings)));
    ereport(NOTICE, (errmsg("this server accepts no connections until it has copied the primary's data"),
                     errhint("On the primary, pg_stat_progress_basebackup shows the progress, and then ha_status().")));
    PG_RETURN_TEXT_P(cstring_to_text(psprintf("this server (%s) restarts to join the cluster", guc_node_name)));
}

Datum ha_follow(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    mask_invitation_in_statement();
    begin_setup_call();
    require_may_join();
    char *output = request_copy("follow the source", "follow", "-", text_to_cstring(PG_GETARG_TEXT_PP(0)));
    char *invitation = strrchr(output, '\n');
    if (invitation != nullptr)
        ereport(NOTICE, (errmsg_internal("%.*s", static_cast<int>(invitation - output), output)));
    ereport(NOTICE, (errmsg("this server restarts, and accepts no connections until it has copied the source's data"),
                     errhint("Its log shows the progress. Then pass the result to ha_join() on each other server of "
                             "this site.")));
    PG_RETURN_TEXT_P(cstring_to_text(invitation != nullptr ? invitation + 1 : output));
}
