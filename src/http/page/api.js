// SPDX-License-Identifier: PostgreSQL
//
// The documents that the page reads, and where other members serve them. A negative number means "unknown".

/**
 * @typedef {object} Resources A row of ha_resources. Null means "unknown".
 * @property {number} age_seconds
 * @property {boolean} current
 * @property {string} starved
 * @property {?number} cpu_cores
 * @property {?number} cpu_used_ratio
 * @property {?number} cpu_pressure_ratio
 * @property {?number} memory_bytes
 * @property {?number} memory_available_bytes
 * @property {?number} data_disk_bytes
 * @property {?number} data_disk_free_bytes
 * @property {?number} wal_disk_bytes
 * @property {?number} wal_disk_free_bytes
 * @property {?number} disk_read_bytes_per_second
 * @property {?number} disk_write_bytes_per_second
 * @property {?number} io_pressure_ratio
 * @property {?number} sessions
 * @property {?number} max_connections
 * @property {?boolean} archive_mode
 * @property {?number} archive_failure_seconds
 * @property {?number} last_backup_time
 * @property {?boolean} pending_restart
 * @property {?number} server_version
 * @property {?number} pg_ha_version
 * @property {?number} config_version
 * @property {?boolean} config_drift
 * @property {?number} apply_delay_seconds
 */

/**
 * @typedef {object} Verdict
 * @property {boolean} can_serve
 * @property {boolean} can_be_promoted
 * @property {string[]} reasons
 * @property {number} promotion_ms
 */

/**
 * @typedef {object} Member
 * @property {string} name
 * @property {string} role
 * @property {string} liveness
 * @property {string} reason
 * @property {string} [problem] Empty if the member has none.
 * @property {string} host
 * @property {number} port
 * @property {number} http_port
 * @property {boolean} primary
 * @property {boolean} self
 * @property {boolean} witness
 * @property {boolean} voter
 * @property {boolean} in_sync_set
 * @property {boolean} fenced
 * @property {boolean} streaming
 * @property {number} priority
 * @property {number} timeline
 * @property {string} lsn
 * @property {number} lag_bytes
 * @property {number} replay_lag_bytes
 * @property {number} lag_ms
 * @property {number} last_heard_ms
 * @property {number} [round_trip_us]
 * @property {number} [missed]
 * @property {?Verdict} verdict
 * @property {?Resources} resources
 */

/**
 * @typedef {object} ServerEvent
 * @property {number} number
 * @property {string} at
 * @property {string} code
 * @property {string} reason
 * @property {string} from_role
 * @property {string} to_role
 * @property {number} term
 * @property {string} [old_primary]
 * @property {string} [new_primary]
 * @property {number} [length_ms]
 * @property {string} [cause_code]
 */

/**
 * @typedef {object} Backups Times are in seconds since 1970. Null means "none".
 * @property {?number} backup_age_seconds
 * @property {?number} restore_test_age_seconds
 * @property {?number} restore_seconds
 * @property {?number} restorable_from
 * @property {?number} restorable_to
 */

/**
 * @typedef {{router_address: string} & Record<'database_oid' | 'role_oid' | 'pool_size' | 'clients' | 'waiting_clients'
 *   | 'active_backends' | 'idle_backends' | 'kept_backends' | 'longest_wait_ms' | 'waits' | 'total_wait_ms', number>
 * } Pool
 */

/** @typedef {{pid: number, router_address: string, client_id: number, reason: string}} KeptBackend */

/**
 * @typedef {object} State The document /pg_ha. Release 1.6 lacks health, writable, successor and Member.problem.
 * @property {string} name
 * @property {string} scope
 * @property {boolean} known
 * @property {string} reason
 * @property {number} term
 * @property {'healthy' | 'degraded' | 'no primary'} [health]
 * @property {boolean} [writable]
 * @property {string} [successor] The standby that would be promoted first, or empty.
 * @property {boolean} quorum
 * @property {boolean} paused
 * @property {boolean} synchronous
 * @property {boolean} weak_commits
 * @property {number} write_quorum
 * @property {boolean} failover_possible
 * @property {string} failover_reason
 * @property {number} expected_failover_ms
 * @property {Member[]} members
 * @property {{write_port: number, read_port: number, unmovable: Record<string, number>}} [routed_sessions]
 * @property {Pool[]} [pools]
 * @property {KeptBackend[]} [kept_backends]
 * @property {?Backups} [backups] Null until they are set up.
 * @property {?Backups} [second_backups] Null without a second repository.
 * @property {{problem: string, hint: string}[]} problems
 * @property {ServerEvent[]} events Oldest first.
 */

/**
 * @typedef {object} Sample
 * @property {number} number
 * @property {number} time In seconds since 1970.
 * @property {Record<string, (?number)[]>} members The values are in the order of Samples.series.
 */

/**
 * @typedef {object} Samples The document /samples.
 * @property {number} interval_seconds
 * @property {number} newest
 * @property {string[]} series
 * @property {Sample[]} samples
 */

const requestTimeoutMs = 20000;

/** @type {(url: string, mode?: RequestMode) => Promise<Response>} */
function request(url, mode = 'same-origin') {
  const controller = new AbortController();
  setTimeout(() => controller.abort(), requestTimeoutMs);
  return fetch(url, { mode, cache: 'no-store', signal: controller.signal });
}

/** @type {() => Promise<State>} */
export async function fetchState() {
  return (await request('/pg_ha')).json();
}

/** @type {(since: number) => Promise<Samples>} */
export async function fetchSamples(since) {
  return (await request(`/samples?since=${since}`)).json();
}

/** @type {(member: Member) => string} */
export function hostOf(member) {
  return member.host.includes(':') ? `[${member.host}]` : member.host;
}

/**
 * Returns null for a member without an HTTP port.
 * @type {(member: Member) => ?string}
 */
export function originOf(member) {
  return member.http_port ? `${location.protocol}//${hostOf(member)}:${member.http_port}` : null;
}

/** @type {Map<string, ?string>} The origin of each other member, by its name. */
let origins = new Map();

/**
 * The page remembers the ports, because a restarted server may lack them, and one that is being rewound guesses them.
 * @type {(state: State) => void}
 */
export function noteMembers({ known, members }) {
  if (known || origins.size === 0) {
    origins = new Map(members.filter(member => !member.self)
      .map(member => [member.name, originOf(member) ?? origins.get(member.name) ?? null]));
  }
}

/**
 * Returns the origin of the first other member that knows the cluster, or null. No other member answers /cluster.
 * A member that was unreachable is asked too, because it may be the first to return.
 * @type {() => Promise<?string>}
 */
export function findOtherMember() {
  const others = [...origins.values()].filter(origin => origin !== null && origin !== location.origin);
  return Promise.any(others.map(origin => request(`${origin}/cluster`, 'no-cors').then(() => origin)))
    .catch(() => null);
}
