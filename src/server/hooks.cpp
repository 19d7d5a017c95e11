// SPDX-License-Identifier: PostgreSQL
//
// Each function here is one hook, and calls its callees in the order in which they stand. A comment gives the reason
// where the order matters. `previous` holds the hooks of the libraries that were loaded before pg_ha.
//
// No object here has a destructor, so an ERROR may leave from anywhere.
//
// A function that runs for each statement or commit is [[gnu::hot]], here and among the callees. The linker then puts
// these functions on a few pages. Most return at once, so their cost is that of the cache and TLB misses.
#include "hooks.hpp"

#include "backup/backup.hpp"
#include "config/config.hpp"
#include "probes/catalog_scan.hpp"
#include "probes/probe_log.hpp"
#include "readiness/login_answer.hpp"
#include "readiness/members_login.hpp"
#include "routed/link/client_facts.hpp"
#include "routed/link/client_pids.hpp"
#include "routed/link/database_commands.hpp"
#include "routed/state/advisory_locks.hpp"
#include "routed/login/login.hpp"
#include "routed/link/positions.hpp"
#include "routed/state/sequence_reservations.hpp"
#include "routed/pool/shared_caches.hpp"
#include "routed/reads/standby_reads.hpp"
#include "routed/statement_hooks.hpp"
#include "routed/state/transaction_locks.hpp"
#include "routed/link/upgrade_notes.hpp"
#include "session/admission.hpp"
#include "session/cancelled_wait.hpp"
#include "session/fence.hpp"
#include "session/fenced_session.hpp"
#include "session/join.hpp"
#include "session/operator_role.hpp"
#include "session/reservation_gates.hpp"
#include "session/reservations.hpp"
#include "session/restart_notice.hpp"
#include "session/rewind_source.hpp"
#include "session/statements.hpp"
#include "session/upgrade_hold.hpp"
#include "session/wal_notes.hpp"
#include "shared/compat_statements.hpp"
#include "shared/control_file.hpp"
#include "shared/damage.hpp"
#include "shared/drain.hpp"
#include "shared/invitation_mask.hpp"
#include "shared/sessions.hpp"
#include "shared/shmem.hpp"
#include "shared/stream_error.hpp"
#include "start/early_workers.hpp"
#include "start/layout_check.hpp"
#include "start/promotion_guard.hpp"
#include "start/recovery_limits.hpp"
#include "start/restart.hpp"
#include "start/start_gate.hpp"
#include "start/two_phase.hpp"
#include "stream/failover_slots.hpp"
#include "stream/replay_waits.hpp"
#include "stream/spare_segments.hpp"
#include "stream/sync_rule.hpp"
#include "stream/unlogged_sequences.hpp"
#include "stream/wal_check.hpp"

extern "C" {
#undef ENABLE_GSS // libpq/auth.h would need the Kerberos headers for one pointer that is not used here
#include "access/xlog_internal.h"
#include "executor/executor.h"
#include "libpq/auth.h"
#include "miscadmin.h"
#include "optimizer/planner.h"
#include "parser/analyze.h"
#include "storage/ipc.h"
#include "tcop/utility.h"
}

#include <array>
#include <utility>

namespace pg_ha {

namespace {

struct {
    shmem_request_hook_type shmem_request;
    shmem_startup_hook_type shmem_startup;
    emit_log_hook_type emit_log;
    ClientAuthentication_hook_type authentication;
    post_parse_analyze_hook_type analysis;
    planner_hook_type planning;
    ExecutorStart_hook_type executor_start;
    ExecutorRun_hook_type executor_run;
    ExecutorEnd_hook_type executor_end;
    ProcessUtility_hook_type utility;
    object_access_hook_type object_access;
    needs_fmgr_hook_type function_lookup;
    fmgr_hook_type function_call;
    RmgrData xlog;
    RmgrData transaction;
    RmgrData tablespace;
    RmgrData sequence;
} previous;

// ---- the postmaster and the log ----

void on_shmem_request() {
    if (previous.shmem_request != nullptr)
        previous.shmem_request();
    request_session_table();
    request_shared();
    request_reservation_table();
    sync_rule_request_memory();
    config::request_state();
    backup::request_state();
}

// It runs in the postmaster, at each start and in each crash restart.
void on_shmem_startup() {
    backup::create_state();
    config::create_state();
    if (previous.shmem_startup != nullptr)
        previous.shmem_startup();
    clean_up_after_restart();
    check_layout_of_shared_memory(); // before any callee uses PostgreSQL's shared structs
    find_control_file();
    watch_for_limits_request();
    create_session_table();
    create_shared();
    before_recovery(); // needs the memory above, and decides whether this server is a member
    create_reservation_table();
    sync_rule_create_memory();
    backup::publish_first_status(); // needs that decision
}

void on_log_message(ErrorData *message) {
    // These stay out of the log, so other libraries do not see them either.
    if (is_message_of_probe(message) || is_error_of_declined_request(message)) {
        message->output_to_server = false;
        return;
    }
    hint_at_extension(message);
    if (log_without_invitation(message, on_log_message)) // before other libraries see it
        return;
    explain_end_of_session(message);
    // The startup process logs the state of the control file before it reads any WAL. No other hook runs that early:
    // after a clean shutdown it waits for WAL, and can be promoted, before redo starts. A message below LOG may come
    // before PostgreSQL has installed its signal handlers.
    if (message->elevel == LOG)
        guard_startup_process();
    keep_first_error(message);
    if (previous.emit_log != nullptr)
        previous.emit_log(message);
    sync_rule_filter_log(message);
    ask_for_workers(message);
    notice_damage(message);
    keep_stream_error(message);
}

// ---- logins ----

void on_authentication(Port *port, int status) {
    readiness::answer_test_login(port, status); // first: a test login exits here, and must wait nowhere
    if (previous.authentication != nullptr)
        previous.authentication(port, status);
    cancelled_wait_at_login(status);
    after_routed_authentication(port, status); // before admission, so that a router can repeat a refused login
    limit_held_clients(port, status);
    admission_at_login(port, status);
    sync_rule_at_login(port, status);
    watch_logical_stream(); // after the router's part, which also replaces the methods that send messages
    config::after_authentication(port, status);
    replace_quit_handler();
}

// ---- statements ----

[[gnu::hot]] void on_analysis(ParseState *state, Query *query, QueryJumble *jumble) {
    mask_invitation_in_statement(); // before pg_stat_statements copies the text
    note_analysis(state, query);
    if (previous.analysis != nullptr)
        previous.analysis(state, query, jumble);
}

// The parameters differ between versions of PostgreSQL.
template <class... Parameters> [[gnu::hot]] PlannedStmt *on_planning(Parameters... parameters) {
    const uint64 earlier_queries = before_planning();
    PlannedStmt *plan = (previous.planning != nullptr ? previous.planning : standard_planner)(parameters...);
    after_planning(earlier_queries);
    return plan;
}

[[gnu::hot]] void on_executor_start(QueryDesc *query, int flags) {
    decline_query_unless_read(query); // before the fence, which would refuse a write that the primary can run
    before_routed_query(query);
    note_started_query(query);
    fence_query(query, flags);
    (previous.executor_start != nullptr ? previous.executor_start : standard_ExecutorStart)(query, flags);
    after_start_of_routed_query(query);
    redirect_signal_calls(query);
    check_table_locks();
}

// The parameters after the first differ between versions of PostgreSQL.
template <class... Parameters> [[gnu::hot]] void on_executor_run(QueryDesc *query, Parameters... parameters) {
    DestReceiver *client = query->dest;
    filter_file_list(query);
    report_possible_lock_wait();
    check_request_of_holder();
    (previous.executor_run != nullptr ? previous.executor_run : standard_ExecutorRun)(query, parameters...);
    query->dest = client;
}

[[gnu::hot]] void on_executor_end(QueryDesc *query) {
    before_end_of_routed_query(query);
    (previous.executor_end != nullptr ? previous.executor_end : standard_ExecutorEnd)(query);
}

[[gnu::hot]] void run_utility(UtilityCall &call) {
    (previous.utility != nullptr ? previous.utility : standard_ProcessUtility)(
        call.planned, call.text, call.read_only_tree, call.context, call.parameters, call.environment, call.destination,
        call.completion);
}

// Each of them encloses the later ones.
constexpr std::array<UtilityWrapper, 11> utility_wrappers = {
    check_refresh_of_store,
    readiness::await_login_repair,
    config::around_utility,
    gate_utility,
    run_database_command,
    run_reading_utility, // before the fence, as for a query
    run_routed_utility,
    cover_reservations_before_discard,
    publish_prepared_commit,
    fence_utility, // last, so that none of our waits follows its check of the lease
    run_utility,
};

[[gnu::hot]] void on_utility(PlannedStmt *planned, const char *text, bool read_only_tree, ProcessUtilityContext context,
                             ParamListInfo parameters, QueryEnvironment *environment, DestReceiver *destination,
                             QueryCompletion *completion) {
    UtilityCall call = {planned,     text,       read_only_tree,         context, parameters, environment,
                        destination, completion, utility_wrappers.data()};
    call.proceed();
}

// ---- objects and functions ----

[[gnu::hot]] void on_object_access(ObjectAccessType access, Oid catalog, Oid object, int sub_object, void *argument) {
    const bool is_call = access == OAT_FUNCTION_EXECUTE;
    if (is_call) {
        check_caller_of(object);
        note_signal_function(object);
        before_slot_function(object);
        decline_function_unless_read(object); // before the fence, as for a query
    }
    if (previous.object_access != nullptr)
        previous.object_access(access, catalog, object, sub_object, argument);
    if (is_call)
        fence_function(object);
    before_routed_access(access, catalog, object);
    if (is_call)
        gate_function(object); // after the line above, so that a session waits for a drain first
    wait_for_scanner(access, catalog, object);
    config::before_drop(access, catalog, object);
}

// PostgreSQL asks this whenever it looks up a function that is not built in, also for triggers and foreign tables.
bool on_function_lookup(Oid function) {
    note_c_function(function);
    before_routed_function(function);
    return (previous.function_lookup != nullptr && previous.function_lookup(function)) || hooks_sslinfo(function);
}

// It does not ask for a function with SECURITY DEFINER or a SET clause, whose calls come here instead.
void on_function_call(FmgrHookEventType event, FmgrInfo *function, Datum *state) {
    if (event == FHET_START) {
        note_c_function(function->fn_oid);
        before_routed_function(function->fn_oid);
    }
    if (previous.function_call != nullptr)
        previous.function_call(event, function, state);
    if (event == FHET_START)
        substitute_sslinfo(function);
}

// ---- transactions ----

// PostgreSQL calls other libraries itself: those loaded after pg_ha come before this function.
[[gnu::hot]] void on_transaction_event(XactEvent event, void * /*argument*/) {
    note_table_locks(event); // its WAL precedes the commit mark and the fence
    if (event == XACT_EVENT_ABORT)
        mask_invitation_in_activity();
    join_at_transaction_end(event);
    config::at_transaction_end(event);
    request_scan_at_commit(event);
    announce_slot_changes();
    wait_for_upgrade(event);
    admission_at_transaction_event(event);
    register_upgrade_note();
    gate_transaction(event); // can wait, so it precedes the commit mark and the fence
    forget_lock_calls(event);
    end_database_command(event);
    publish_commit(event);
    end_read_only_block(event);
    at_routed_transaction_event(event); // writes the commit mark, which the fence counts as the transaction's WAL
    // A commit that only this line causes has no effect. It gets no commit mark, so a router may repeat its request.
    cover_reservations(event);
    unmark_at_transaction_end(event);
    fence_transaction_event(event); // last: it must see all WAL of the transaction, and no wait may follow its check
}

void on_subtransaction_event(SubXactEvent event, SubTransactionId own, SubTransactionId /*parent*/,
                             void * /*argument*/) {
    end_nested_database_command(event);
    after_caught_error(event);
    release_row_locks(event, own);
    join_at_subtransaction_end(event, own);
}

// ---- WAL replay, through the table of resource managers ----

void on_start_of_replay() {
    guard_startup_process(); // with log_min_messages = fatal or panic, no message has come
    if (previous.xlog.rm_startup != nullptr)
        previous.xlog.rm_startup();
    segments_at_start_of_replay();
    two_phase_at_start_of_replay();
}

void on_xlog_record(XLogReaderState *record) {
    wait_before_xlog_record(record);
    note_checkpoints(record); // before the record allows a restartpoint
    previous.xlog.rm_redo(record);
    redo_reservations(record);
}

void on_transaction_record(XLogReaderState *record) {
    previous.transaction.rm_redo(record);
    request_scan_after_replay(record); // once the commit is visible
}

void on_tablespace_record(XLogReaderState *record) {
    wait_before_tablespace_record(record);
    previous.tablespace.rm_redo(record);
}

void on_sequence_record(XLogReaderState *record) {
    previous.sequence.rm_redo(record);
    flush_unlogged_sequence(record);
}

void on_end_of_replay() {
    check_end_of_replay(); // first: if replay has fallen short, nothing may prepare the new timeline
    if (previous.xlog.rm_cleanup != nullptr)
        previous.xlog.rm_cleanup();
    segments_at_end_of_replay();
}

} // namespace

void install_hooks() {
    previous.shmem_request = std::exchange(shmem_request_hook, on_shmem_request);
    previous.shmem_startup = std::exchange(shmem_startup_hook, on_shmem_startup);
    previous.emit_log = std::exchange(emit_log_hook, on_log_message);
    previous.authentication = std::exchange(ClientAuthentication_hook, on_authentication);
    previous.analysis = std::exchange(post_parse_analyze_hook, on_analysis);
    previous.planning = planner_hook;
    planner_hook = on_planning;
    previous.executor_start = std::exchange(ExecutorStart_hook, on_executor_start);
    previous.executor_run = ExecutorRun_hook;
    ExecutorRun_hook = on_executor_run;
    previous.executor_end = std::exchange(ExecutorEnd_hook, on_executor_end);
    previous.utility = std::exchange(ProcessUtility_hook, on_utility);
    previous.object_access = std::exchange(object_access_hook, on_object_access);
    previous.function_lookup = std::exchange(needs_fmgr_hook, on_function_lookup);
    previous.function_call = std::exchange(fmgr_hook, on_function_call);
    RegisterXactCallback(on_transaction_event, nullptr);
    RegisterSubXactCallback(on_subtransaction_event, nullptr);

    previous.xlog = RmgrTable[RM_XLOG_ID];
    RmgrTable[RM_XLOG_ID].rm_startup = on_start_of_replay;
    RmgrTable[RM_XLOG_ID].rm_redo = on_xlog_record;
    RmgrTable[RM_XLOG_ID].rm_cleanup = on_end_of_replay;
    previous.transaction = RmgrTable[RM_XACT_ID];
    RmgrTable[RM_XACT_ID].rm_redo = on_transaction_record;
    previous.tablespace = RmgrTable[RM_TBLSPC_ID];
    RmgrTable[RM_TBLSPC_ID].rm_redo = on_tablespace_record;
    previous.sequence = RmgrTable[RM_SEQ_ID];
    RmgrTable[RM_SEQ_ID].rm_redo = on_sequence_record;
}

} // namespace pg_ha
