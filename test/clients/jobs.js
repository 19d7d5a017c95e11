// SPDX-License-Identifier: PostgreSQL
//
// The clients of jobs.pl: graphile-worker, competing runs of node-pg-migrate, and numbered notifications.
// Usage: node jobs.js ROUTER_PORT DIRECTORY SERVER_PORT...
// It runs until DIRECTORY/stop exists, and then writes DIRECTORY/counts.json.
/* eslint-env node */
'use strict';

const fs = require('fs');
const { setTimeout: sleep } = require('timers/promises');
const { Logger, run } = require('graphile-worker');
const migrate = require('node-pg-migrate').default;
const pg = require('pg');

const [port, directory, ...serverPorts] = process.argv.slice(2);
const address = { host: '127.0.0.1', port, user: 'postgres', database: 'postgres' };
const work = { jobs: 0, notifications: 0, migrations: 0, lock_attempts: 0 };
const faults = { errors: 0, sessions_ended: 0, jobs_lost_or_doubled: 0, notification_gaps: 0, second_holders: 0 };
const isRunning = () => !fs.existsSync(`${directory}/stop`);

function count(fault, detail) {
    faults[fault]++;
    console.log(new Date().toISOString(), fault, String(detail));
}

async function connect() {
    const client = new pg.Client(address);
    client.once('error', (error) => count('sessions_ended', error)).on('error', () => (client.hasEnded = true));
    await client.connect();
    return client;
}

async function repeat(client, pause, action) {
    while (isRunning() && !client.hasEnded) {
        await action().catch((error) => count('errors', error));
        await sleep(pause);
    }
}

async function settle(isDone) {
    for (const end = Date.now() + 30000; !isDone() && Date.now() < end; ) {
        await sleep(50);
    }
}

// The worker polls once an hour, so only a notification starts a job.
async function runJobs() {
    const pgPool = new pg.Pool({ ...address, max: 4 }).on('error', () => {});
    pgPool.on('connect', (client) => client.on('error', (error) => count('sessions_ended', error)));
    const pending = new Set();
    const logger = new Logger(() => (level, message) => level === 'error' && count('errors', message));
    const task = async ({ number }) => pending.delete(number) || count('jobs_lost_or_doubled', number);
    const runner = await run({ pgPool, logger, concurrency: 2, pollInterval: 3600000, taskList: { task } });
    await repeat(pgPool, 50, async () => {
        pending.add(++work.jobs);
        await runner.addJob('task', { number: work.jobs });
    });
    await settle(() => pending.size === 0);
    pending.forEach((number) => count('jobs_lost_or_doubled', number));
    await runner.stop();
}

async function runNotifications(channel) {
    const [sender, listener] = [await connect(), await connect()];
    let [sent, received] = [0, 0];
    listener.on('notification', ({ payload }) => {
        if (Number(payload) !== received + 1) {
            count('notification_gaps', `${payload} after ${received}`);
        }
        received = Number(payload);
        work.notifications++;
    });
    await listener.query(`LISTEN ${channel}`);
    await repeat(sender, 5, () => sender.query('SELECT pg_notify($1, $2)', [channel, ++sent]));
    await settle(() => received === sent || listener.hasEnded);
    if (received !== sent) {
        count('notification_gaps', `${received} of ${sent}`);
    }
}

// The tool calls the migration while it holds its advisory lock. That often outlasts a drain.
let holders = 0;
let direction = 'up';
global.migration = async (builder, statement, next) => {
    if (++holders > 1) {
        count('second_holders', statement);
    }
    await sleep(3000 * Math.random());
    builder.sql(statement);
    holders--;
    direction = next;
    work.migrations++;
};

async function runMigrations() {
    const dbClient = await connect();
    const options = { dbClient, dir: `${directory}/migrations`, migrationsTable: 'migrations', log: () => {} };
    await repeat(dbClient, 20, async () => {
        work.lock_attempts++;
        // The tool's own error for a lock that is taken has no SQLSTATE.
        await migrate({ ...options, direction }).catch((error) => error.code && Promise.reject(error));
    });
}

// A rival without the router asks each primary for the tool's lock. Its sessions are short, for the smart shutdown.
async function runRival(serverPort) {
    const tryLock = async (client) => {
        if ((await client.query('SELECT pg_is_in_recovery() AS standby')).rows[0].standby) {
            return;
        }
        const running = holders > 0 ? work.migrations : -1;
        const { rows } = await client.query('SELECT pg_try_advisory_xact_lock(7241865325823964) AS granted');
        work.lock_attempts++;
        if (rows[0].granted && running === work.migrations) {
            count('second_holders', `port ${serverPort}`);
        }
    };
    while (isRunning()) {
        const client = new pg.Client({ ...address, port: serverPort }).on('error', () => {});
        try {
            await client.connect();
            for (let attempt = 0; attempt < 100; attempt++) {
                await tryLock(client).then(() => sleep(5));
            }
        } catch {
            await sleep(50);
        }
        await client.end();
    }
}

async function main() {
    fs.mkdirSync(`${directory}/migrations`);
    fs.writeFileSync(`${directory}/migrations/1700000000000_orders.js`,
        `exports.up = (builder) => migration(builder, 'CREATE TABLE orders ()', 'down');
         exports.down = (builder) => migration(builder, 'DROP TABLE orders', 'up');`);
    serverPorts.forEach(runRival);
    await Promise.all([runJobs(), ...['a', 'b'].map(runNotifications), ...[1, 2, 3].map(runMigrations)]);
    fs.writeFileSync(`${directory}/counts.json`, JSON.stringify({ work, faults }));
    process.exit(0);
}

main();
