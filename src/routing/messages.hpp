// SPDX-License-Identifier: PostgreSQL
//
// What pg_ha_router and a server send each other inside PostgreSQL's protocol. docs/protocol-router.md gives the order.
// No client ever receives one of these messages.
//
// No fields() of a released record may change; test/releases/1.6 has their bytes. A release may add a field to
// appended() if a peer can safely ignore it. It sends a new kind or enum value only to a peer that has announced a
// capability for it.
#pragma once

#include "client_facts.hpp"
#include "encoding.hpp"
#include "plan_lookup.hpp"
#include "pooling.hpp"
#include "replay.hpp"

#include <algorithm>

namespace pg_ha::routing {

inline constexpr char message_type = 'h';
inline constexpr std::string_view startup_option = "_pq_.pg_ha_router";

// A router receives messages up to this size whole, so none of ours may be larger.
inline constexpr std::size_t message_bytes_max = std::size_t{256} * 1024;
inline constexpr std::size_t hello_bytes_max = std::size_t{32} * 1024;
inline constexpr std::size_t attach_bytes_max = std::size_t{8} * 1024 * 1024;

// A set of bits. A bit is never reused.
using Capabilities = std::uint64_t;

// The eight bits of release 1.6, which tests each of them. A peer that lacks one runs 1.3 or earlier, and is refused.
inline constexpr Capabilities required_capabilities = 0x7d3;

// The server follows Attach::locked_since. The router ends an idle session that has lost its transaction only at its
// next request.
inline constexpr Capabilities finishes_transactions = 2048;

inline constexpr Capabilities own_capabilities = required_capabilities | finishes_transactions;

inline bool is_too_old(Capabilities peer) { return (peer & required_capabilities) != required_capabilities; }

// Random, for each connection from a router to a server. Zero means none.
struct ConnectionId {
    static constexpr bool is_frozen = true;
    std::uint64_t high = 0;
    std::uint64_t low = 0;
    bool operator==(const ConnectionId &) const = default;
    static auto fields(auto &self) { return std::tie(self.high, self.low); }
};

struct Position {
    static constexpr bool is_frozen = true;
    std::uint32_t timeline = 0;       // 0: no position
    std::uint64_t timeline_start = 0; // forced failovers can use a timeline's number twice
    std::uint64_t lsn = 0;

    // Not 0 if the WAL was not flushed. A crash can then lose it without a new timeline.
    std::uint64_t server_start = 0;

    bool operator==(const Position &) const = default;
    static auto fields(auto &self) { return std::tie(self.timeline, self.timeline_start, self.lsn, self.server_start); }
};

inline bool is_before(const Position &one, const Position &other) {
    return std::tie(one.timeline, one.lsn) < std::tie(other.timeline, other.lsn);
}

// ---- from the router ----

enum class Purpose : std::uint8_t { session, status, cancel };

// Which of the two backends of a session on the split port.
enum class Splitting : std::uint8_t { none, primary, standby };

struct Request {
    Purpose purpose = Purpose::session;
    ConnectionId connection{};
    std::uint64_t cancel_key = 0; // the process ID and secret that the client has; 0: it has none yet
    bool read_only = false;
    bool resumes = false; // a Resume follows the authentication
    bool keeps_passwords = false;
    Splitting splitting = Splitting::none;

    // The rest counts only with a proof.
    std::string_view client_address{};
    std::uint16_t client_port = 0;
    bool client_uses_tls = false;
    std::string_view certificate{}; // in DER, as the client saw it; empty: the router does its own channel binding

    // The backend sends Seen, as it always does on the split port.
    bool reports_seen = false;

    // The fields of a ClientFacts.
    std::string_view client_facts{};

    // The backend may serve other clients of the same role later. It sends Admitted.
    bool pooled = false;

    // The router's name for the client's host. It needs no proof, because it only serves the dry run of a switchover.
    std::string_view client_host{};

    static auto fields(auto &self) {
        return std::tie(self.purpose, self.connection, self.cancel_key, self.read_only, self.resumes,
                        self.keeps_passwords, self.splitting, self.client_address, self.client_port,
                        self.client_uses_tls, self.certificate);
    }
    static auto appended(auto &self) {
        return std::tie(self.client_facts, self.reports_seen, self.pooled, self.client_host);
    }
    [[nodiscard]] bool is_understood() const { return purpose <= Purpose::cancel && splitting <= Splitting::standby; }
};

// Follows the startup packet.
struct Hello {
    static constexpr char kind = 'H';
    std::string_view request{}; // the fields of a Request
    std::string_view proof{};   // empty: the router has no key
    Capabilities capabilities = 0;
    std::string_view answer_key{}; // see encrypted_answer.hpp; empty: no commit mark may have rows
    std::string_view release{};    // such as "2.0"; release 1.6 sends none
    static auto fields(auto &self) { return std::tie(self.request, self.proof); }
    static auto appended(auto &self) { return std::tie(self.capabilities, self.answer_key, self.release); }
};

struct NamedValue {
    static constexpr bool is_frozen = true;
    std::string_view name{};
    std::string_view value{};
    static auto fields(auto &self) { return std::tie(self.name, self.value); }
};

// A value that ALTER ROLE or ALTER DATABASE had set when the session began.
struct DefaultValue {
    enum class Source : std::uint8_t { all_roles, database, role, role_in_database };
    std::string_view name{};
    std::string_view value{};
    Source source = Source::all_roles;
    static auto fields(auto &self) { return std::tie(self.name, self.value, self.source); }
    [[nodiscard]] bool is_understood() const { return source <= Source::role_in_database; }
};

// The role under which a session has set a setting. It may be left out for the login role.
struct SettingRole {
    std::string_view name{};
    std::uint32_t role = 0;
    static auto fields(auto &self) { return std::tie(self.name, self.role); }
};

// The state of a session that can move. The server that restores it trusts none of it.
struct Settings {
    static constexpr char kind = 'G';
    std::uint32_t database = 0;
    std::uint32_t session_user = 0;
    std::uint32_t current_user = 0;
    std::string_view values{};   // a list of NamedValue
    bool has_defaults = false;   // always true; only release 1.6 reads it
    std::string_view defaults{}; // a list of DefaultValue
    std::string_view roles{};    // a list of SettingRole

    // A hash of what PostgreSQL has fixed at the session's first login. Zero means unknown.
    std::uint64_t login_rules = 0;

    static auto fields(auto &self) {
        return std::tie(self.database, self.session_user, self.current_user, self.values);
    }
    static auto appended(auto &self) {
        return std::tie(self.has_defaults, self.defaults, self.roles, self.login_rules);
    }
    [[nodiscard]] bool is_understood() const {
        return is_list_of<NamedValue>(values) && is_list_of<DefaultValue>(defaults) && is_list_of<SettingRole>(roles);
    }
};

struct Resume {
    static constexpr char kind = 'R';
    std::string_view settings{}; // the body of the last Settings
    Position position{};         // the last one reported
    bool in_transaction = false;
    ConnectionId previous{}; // its backend is terminated if it runs on this server

    // If the previous connection left requests without an answer: the first one's number, and a position before them.
    std::uint64_t first_unanswered = 0;
    Position search_from{};

    // The transaction was lost because it could not continue on a standby of the split port.
    bool has_left_standby = false;

    // From Unavailable.
    std::string_view ticket{};

    // Why the transaction was not replayed.
    ReplayObstacle replay_obstacle = ReplayObstacle::none;

    static auto fields(auto &self) {
        return std::tie(self.settings, self.position, self.in_transaction, self.previous, self.first_unanswered,
                        self.search_from);
    }
    static auto appended(auto &self) { return std::tie(self.has_left_standby, self.ticket, self.replay_obstacle); }
};

// Sent on a status connection, for ha_pools. Only the router knows the ID of that pool's backend.
struct PoolReport {
    static constexpr char kind = 'P';
    ConnectionId backend{};
    PoolFigures figures{};
    static auto fields(auto &self) { return std::tie(self.backend, self.figures); }
};

// Sent on a status connection: this backend's session has Pin::protocol, which also keeps the router from an Attach.
struct Untracked {
    static constexpr char kind = 'T';
    ConnectionId backend{};
    static auto fields(auto &self) { return std::tie(self.backend); }
};

// The texts of SQLSTATE 40001, which the router or the next backend sends for a lost transaction.
struct LossText {
    const char *message;
    const char *hint;
};

inline LossText text_of_loss(bool has_left_standby) {
    if (has_left_standby)
        return {"the transaction began on a standby, and could not continue on the primary",
                "Retry the transaction. To run it on the primary from the start, use BEGIN READ WRITE or the router's "
                "write port."};
    return {"the transaction was rolled back because its server failed or was replaced",
            "The session continues on another backend. Retry the transaction."};
}

// ---- from the server ----

// The answer to Hello.
struct Welcome {
    static constexpr char kind = 'W';
    std::string_view cluster{};
    std::string_view proof{};
    Capabilities capabilities = 0; // those of Hello that the server has too
    std::string_view release{};    // as in Hello
    static auto fields(auto &self) { return std::tie(self.cluster, self.proof); }
    static auto appended(auto &self) { return std::tie(self.capabilities, self.release); }
};

struct ListedMember {
    static constexpr bool is_frozen = true;
    std::string_view name{};
    std::string_view host{};
    std::uint16_t port = 0;
    bool alive = false;
    std::int64_t lag_bytes = -1; // not replayed; -1: unknown
    static auto fields(auto &self) { return std::tie(self.name, self.host, self.port, self.alive, self.lag_bytes); }
};

// Sent on a status connection with each heartbeat and each change.
struct Status {
    static constexpr char kind = 'S';
    std::string_view name{};
    std::uint32_t term = 0;
    bool takes_writes = false; // as the health check /primary answers
    bool takes_reads = false;  // as /replica answers
    std::uint32_t timeline = 0;
    std::uint64_t flushed_lsn = 0;
    std::string_view zone{};
    std::string_view tags{};    // a list of NamedValue
    std::string_view members{}; // a list of ListedMember, without witnesses
    TlsRules tls{};

    // A router that loses this server waits so much longer between attempts, so that not all return at once.
    std::uint32_t retry_delay_ms = 0;

    // The end of the last commit on this server, which `flushed_lsn` may not include yet.
    std::uint64_t newest_commit = 0;

    // A planned outage may last so much longer. Until then, clients wait beyond --wait-timeout.
    std::uint32_t outage_seconds = 0;

    // A routed login has just been refused for lack of connections, so pools close their idle backends.
    bool is_full = false;

    // The same for the pools of the role or database with this OID. DROP DATABASE and similar commands also set it.
    std::uint32_t at_limit = 0;

    static auto appended(auto &self) {
        return std::tie(self.tls, self.retry_delay_ms, self.newest_commit, self.outage_seconds, self.is_full,
                        self.at_limit);
    }
    static auto fields(auto &self) {
        return std::tie(self.name, self.term, self.takes_writes, self.takes_reads, self.timeline, self.flushed_lsn,
                        self.zone, self.tags, self.members);
    }
    [[nodiscard]] bool is_understood() const {
        return is_list_of<NamedValue>(tags) && is_list_of<ListedMember>(members);
    }
};

// After a SCRAM login through a router that has proved its key.
struct ScramSecret {
    static constexpr char kind = 'K';
    std::string_view keys{}; // "StoredKey:ServerKey" in Base64, as in pg_authid
    static auto fields(auto &self) { return std::tie(self.keys); }
};

// The end of the login. All WAL of this connection follows this position.
struct Started {
    static constexpr char kind = 'B';
    Position position{};
    static auto fields(auto &self) { return std::tie(self.position); }
};

// What the next server must have: the session's last commit, or what a read-only session could see.
struct Reached {
    static constexpr char kind = 'L';
    Position position{};
    static auto fields(auto &self) { return std::tie(self.position); }
};

// What the session could see on the primary, which includes each commit that any client has been told of.
struct Seen {
    static constexpr char kind = 'V';
    Position position{};
    bool has_lease = true; // otherwise another primary may have later commits
    bool operator==(const Seen &) const = default;
    static auto fields(auto &self) { return std::tie(self.position); }
    static auto appended(auto &self) { return std::tie(self.has_lease); }
};

// On the split port: the request calls a function that may need the primary after any number of rows.
struct MayDecline {
    static constexpr char kind = 'Y';
    static auto fields(auto &) { return std::tuple<>(); }
};

// On the split port: pg_cancel_backend() was called for the primary's backend.
struct Cancelled {
    static constexpr char kind = 'C';
    static auto fields(auto &) { return std::tuple<>(); }
};

// These reports can come at any time. Like a notice, they are no part of an answer.
inline bool is_asynchronous_report(std::string_view body) {
    return body.starts_with(Seen::kind) || body.starts_with(Cancelled::kind) ||
           body.starts_with(WaitsForSessionLock::kind) || body.starts_with(LookupResult::kind);
}

// True for the errors that follow from the statement and the data, so that the primary would raise them too.
inline bool is_same_on_all_servers(std::string_view sqlstate) {
    const std::string_view kind = sqlstate.substr(0, 2);
    return kind == "20" || kind == "21" || kind == "22" || kind == "23" || kind == "2F" || kind == "3F" ||
           kind == "42" || kind == "P0";
}

// On the split port: the request is for the primary, whatever answer follows.
struct Declined {
    static constexpr char kind = 'N';
    static auto fields(auto &) { return std::tuple<>(); }
};

// On the split port: the standby has a read-only transaction block.
struct ReadTransaction {
    static constexpr char kind = 'T';
    bool keeps_results = false;  // in a snapshot, a cursor or a setting, so later answers depend on this one
    bool has_snapshot = false;   // for the whole transaction, so later commits do not matter
    std::int64_t start_time = 0; // the value of now()
    static auto fields(auto &self) { return std::tie(self.keeps_results); }
    static auto appended(auto &self) { return std::tie(self.has_snapshot, self.start_time); }
};

// Why a session cannot move.
enum class Pin : std::uint8_t {
    none,
    temporary_objects,
    advisory_locks,
    held_cursors,
    listen,
    loaded_code,
    settings,
    chained_transaction,
    password,
    replication,
    prepared_statements, // the router finds this one and the next two
    protocol,
    unreadable_message,
    unlogged_tables,
    random_seed,
    backup,
    login,             // only ha_routed_sessions finds this one
    transaction_locks, // no message has this one; see Mobility
};

using PinSet = unsigned;
constexpr PinSet bit_of(Pin pin) { return 1U << static_cast<unsigned>(pin); }

struct PinText {
    const char *code;
    const char *reason;
};

inline constexpr PinText pin_texts[] = {
    {"none", "It has state that cannot be restored."}, // for the pins of a later release
    {"temporary_objects", "It has temporary objects."},
    {"advisory_locks", "It holds session-level advisory locks."},
    {"held_cursors", "It has cursors declared WITH HOLD."},
    {"listen", "It listens for notifications."},
    {"loaded_code", "It has used LOAD, a replication origin, an extension's volatile C function, or a language other "
                    "than SQL and PL/pgSQL."},
    {"settings", "It has settings that its user may not read or set, or that exceed 64 kB."},
    {"chained_transaction", "One request has changed its state, committed, and begun another transaction."},
    {"password", "It did not log in with SCRAM, and the router does not keep passwords."},
    {"replication", "It is a replication connection."},
    {"prepared_statements", "It has prepared statements that the router could not keep."},
    {"protocol", "The router could not match its requests with their answers."},
    {"unreadable_message", "Its server has sent a message that this release of pg_ha_router cannot read."},
    {"unlogged_tables", "It has used an unlogged table or sequence, whose content no other server has."},
    {"random_seed", "It has set the seed of random()."},
    {"backup", "It has called pg_backup_start()."},
    {"login", "Its role's name, password or privileges have changed, so it could not log in again."},
    {"transaction_locks", "Its open transaction holds advisory locks, locks from LOCK TABLE, or idle row locks."},
};

inline const PinText &text_of(Pin pin) {
    const auto index = static_cast<std::size_t>(pin);
    return pin_texts[index < std::extent_v<decltype(pin_texts)> ? index : 0];
}

// Why a session ends although its state could move.
inline constexpr PinText text_of_lost_transaction = {"transaction_lost",
                                                     "Its transaction is older than pg_ha.drain_timeout."};
inline constexpr PinText text_of_lost_guard = {
    "client_lost_lock", "Another session with the same role, database and address loses a lock or an unlogged table."};

// Why a session keeps its backend in a pool.
inline PinText text_of_keeping(Pin pin) {
    if (pin != Pin::none && pin != Pin::unlogged_tables)
        return text_of(pin);
    return {"backend_memory", "It has called a volatile C function, created a replication slot, or prepared a commit."};
}

struct Mobility {
    static constexpr char kind = 'M';
    Pin pin = Pin::none;
    bool may_repeat = true; // pg_ha.repeat_requests

    // The router applies these limits while no backend can.
    std::uint32_t idle_timeout_ms = 0;
    std::uint32_t idle_in_transaction_timeout_ms = 0;

    // On the split port: a hash of the server's configuration, as far as results depend on it.
    std::uint64_t configuration = 0;

    // In a pool: the backend has state that no other client may get, or that no other backend would have.
    bool keeps_backend = false;

    bool may_replay = false; // pg_ha.replay_transactions is "on" or "keep_keys"

    // The session must not outlive its open transaction unnoticed.
    bool holds_transaction_locks = false;

    bool reuses_plans = false; // pg_ha.reuse_plans; otherwise the router sends no lookup

    bool ends_with_transaction = false; // pg_ha.on_lost_transaction is "disconnect"

    // Not none if `pin` is one that a ticket carries, and the session also has this one, which no ticket carries.
    Pin hidden_pin = Pin::none;

    PinSet later_pins = 0;   // all that the session has beside `pin`
    bool may_finish = false; // pg_ha.replay_transactions is "finish"

    bool operator==(const Mobility &) const = default;
    static auto fields(auto &self) { return std::tie(self.pin, self.may_repeat); }
    static auto appended(auto &self) {
        return std::tie(self.idle_timeout_ms, self.idle_in_transaction_timeout_ms, self.configuration,
                        self.keeps_backend, self.may_replay, self.holds_transaction_locks, self.reuses_plans,
                        self.ends_with_transaction, self.hidden_pin, self.later_pins, self.may_finish);
    }
};

struct Column {
    std::string_view name{};
    std::uint32_t type = 0;
    std::int32_t modifier = 0;
    std::uint32_t collation = 0;
    static auto fields(auto &self) { return std::tie(self.name, self.type, self.modifier, self.collation); }
};

// What PostgreSQL fixes when it prepares a statement. Its fields follow the signature in ParseComplete.
struct Contract {
    std::uint8_t encoding = 0; // of the name and the text
    bool standard_conforming_strings = true;
    std::string_view parameter_types{}; // four bytes each
    bool returns_rows = false;
    std::string_view columns{}; // a list of Column
    static auto fields(auto &self) {
        return std::tie(self.encoding, self.standard_conforming_strings, self.parameter_types, self.returns_rows,
                        self.columns);
    }
    [[nodiscard]] bool is_understood() const { return parameter_types.size() % 4 == 0 && is_list_of<Column>(columns); }
};

// The SQL command PREPARE has succeeded.
struct Prepared {
    static constexpr char kind = 'P';
    std::string_view name{};
    std::string_view command{}; // empty: it is too long
    std::string_view contract{};
    static auto fields(auto &self) { return std::tie(self.name, self.command); }
    static auto appended(auto &self) { return std::tie(self.contract); }
};

struct Deallocated {
    static constexpr char kind = 'D';
    std::string_view name{}; // empty: all
    static auto fields(auto &self) { return std::tie(self.name); }
};

// The session has used a custom setting. From now on its default is empty, instead of undefined.
struct CustomSetting {
    static constexpr char kind = 'E';
    std::string_view name{};
    static auto fields(auto &self) { return std::tie(self.name); }
};

// A backend reports no more sequences than this.
inline constexpr std::size_t sequences_max = 4096;

struct SequenceValue {
    static constexpr char kind = 'Q';
    std::uint32_t sequence = 0;
    bool has_value = false;
    std::int64_t value = 0;      // of currval()
    std::uint32_t last_used = 0; // the sequence of lastval(); 0: none
    static auto fields(auto &self) { return std::tie(self.sequence, self.has_value, self.value, self.last_used); }
};

struct SequencesDiscarded {
    static constexpr char kind = 'F';
    static auto fields(auto &) { return std::tuple<>(); }
};

// The request may have effects outside the database. That holds until the next idle ReadyForQuery.
struct ExternalEffects {
    static constexpr char kind = 'X';
    static auto fields(auto &) { return std::tuple<>(); }
};

// The error that follows is due to this server's state, and another server may succeed.
struct Unavailable {
    static constexpr char kind = 'U';
    bool ends_session = false;
    bool before_any_work = false; // the request was still waiting to begin its first transaction

    // With this, the next backend can reclaim the advisory locks and LISTEN of a session that has no other pin.
    std::string_view ticket{};

    // The next primary may release the ticket's locks so long after it has opened. Zero means unknown.
    std::uint32_t reclaim_timeout_ms = 0;

    static auto fields(auto &self) { return std::tie(self.ends_session); }
    static auto appended(auto &self) { return std::tie(self.before_any_work, self.ticket, self.reclaim_timeout_ms); }
};

// What a backend had yet to send when it committed.
struct AnswerEnd {
    static constexpr bool is_frozen = true;
    std::uint32_t after_messages = 0; // of this answer, without notices and notifications
    std::string_view messages{};
    bool ends_query = false; // the last of them is the tag of a simple query's last statement
    bool changes_session = false;
    static auto fields(auto &self) {
        return std::tie(self.after_messages, self.messages, self.ends_query, self.changes_session);
    }
};

// A router takes any other value for `unknown`.
enum class Verdict : std::uint8_t { not_committed, committed, unknown };

// The answer to Resume. It is final, and describes the last commit of the unanswered requests.
struct Outcome {
    static constexpr char kind = 'O';
    Verdict verdict = Verdict::not_committed;
    bool external_effects = false;
    std::uint64_t request = 0;
    AnswerEnd answer{};
    bool takes_ticket = false; // always true; only release 1.6 reads it

    // The ticket carries the open transaction, which continues with the next BEGIN.
    bool continues_transaction = false;

    static auto appended(auto &self) { return std::tie(self.takes_ticket, self.continues_transaction); }
    static auto fields(auto &self) { return std::tie(self.verdict, self.external_effects, self.request, self.answer); }
};

// ---- attaching a session to a backend ----

// The backend reads an Attach after a Close of this portal, which begins no transaction. A pooled one reads it after
// a Close of this statement, which costs less.
inline constexpr std::string_view attach_name = "pg_ha attach";

// It reads an AttachedStatement after a Parse of this text, which is the only way to get an unnamed statement.
inline constexpr std::string_view unnamed_command = "-- pg_ha_router restores the unnamed statement";

inline constexpr std::size_t statement_digest_bytes = 32;

// Any other name depends on the client's encoding, so only its definition can name it.
inline bool is_ascii_name(std::string_view name) {
    return std::ranges::all_of(name, [](char c) { return static_cast<unsigned char>(c) < 128; });
}

struct AttachedStatement {
    static constexpr char kind = 'U';
    enum class Action : std::uint8_t { define, drop }; // 2 to 4 are reserved
    Action action = Action::define;
    std::string_view name{};
    std::uint16_t reserved = 0;
    std::string_view text{};
    bool from_sql = false; // the text is a PREPARE
    std::string_view contract{};

    // Stored statements with equal digests share a plan. A later Parse, by any client, has a higher version.
    std::string_view digest{};
    std::uint64_t version = 0;

    static auto fields(auto &self) {
        return std::tie(self.action, self.name, self.reserved, self.text, self.from_sql, self.contract);
    }
    static auto appended(auto &self) { return std::tie(self.digest, self.version); }
    [[nodiscard]] bool is_understood() const { return action <= Action::drop; }
};

// What a backend lacks of a session's state. The server trusts none of it.
struct Attach {
    static constexpr char kind = 'A';
    std::string_view client{};   // in a pool: the fields of a PooledClient; empty: the client stays
    std::string_view resume{};   // in a pool: the body of a Resume, or nothing
    std::string_view settings{}; // the body of a Settings; empty: they stay
    bool replaces_custom_settings = false;
    std::string_view custom_settings{}; // a list of CustomSetting
    bool drops_statements = false;      // all named ones, first
    std::string_view statements{};      // a list of AttachedStatement
    bool replaces_sequences = false;
    std::string_view sequences{}; // a list of SequenceValue
    Pin pin = Pin::none;          // that the router has found, for ha_routed_sessions

    // If the cancel key `statements_of` is not 0, `drops_statements` and `statements` change what the backend stores
    // for that client. The result then replaces all named statements, of which the router knew `former_statements`.
    std::uint32_t former_statements = UINT32_MAX;
    std::uint64_t statements_of = 0;

    std::int64_t start_time = 0; // of the transaction that is replayed next
    ReplayPlan replay{};

    // With a position, the replay fails if another transaction has taken one of its locks since then.
    Position locked_since{};

    bool operator==(const Attach &) const = default;
    static auto fields(auto &self) {
        return std::tie(self.client, self.resume, self.settings, self.replaces_custom_settings, self.custom_settings,
                        self.drops_statements, self.statements, self.replaces_sequences, self.sequences, self.pin,
                        self.start_time);
    }
    static auto appended(auto &self) {
        return std::tie(self.replay, self.statements_of, self.former_statements, self.locked_since);
    }
    [[nodiscard]] bool is_understood() const {
        return is_list_of<CustomSetting>(custom_settings) && is_list_of<AttachedStatement>(statements) &&
               is_list_of<SequenceValue>(sequences);
    }
};

template <class... Messages> bool is_message_of(std::string_view body) {
    const auto reads = [body](auto message) { return decode_message(body, message); };
    return ((body.starts_with(Messages::kind) && reads(Messages{})) || ...);
}

// True if the body is a message that a server sends after Welcome, and that this release can read.
inline bool is_readable_report(std::string_view body) {
    return is_message_of<Reached, Seen, SequenceValue, Settings, Status, ScramSecret, Started, Declined,
                         ReadTransaction, Mobility, Prepared, Deallocated, ExternalEffects, Unavailable, Outcome,
                         MayDecline, Cancelled, CustomSetting, SequencesDiscarded, Admitted, NoReplay, SealedKeys,
                         WaitsForSessionLock, StatementsForgotten, LookupResult>(body);
}

} // namespace pg_ha::routing
