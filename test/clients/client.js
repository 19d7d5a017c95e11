// SPDX-License-Identifier: PostgreSQL
//
// Writes through the pool of node-postgres. SoakClients.pm describes the arguments and the output.
// @ts-nocheck: Debian has no type declarations for node-postgres.
/* eslint-env node */
'use strict';

const { existsSync } = require('fs');
const { setTimeout: sleep } = require('timers/promises');
const { Pool } = require('pg');

const [name, port, sessions, pauseMs, stopFile, reads] = process.argv.slice(2);
const pool = new Pool({
    connectionString: `postgresql://app@127.0.0.1:${port}/postgres`, max: Number(sessions), idleTimeoutMillis: 0,
});
const text = 'INSERT INTO written (id, part) VALUES ($1, $2)';
const known = new WeakSet();
let lastId = 0;
let lastAcknowledged = 0;

/** @param {Error} error */
function log(error) {
    console.error(error.message);
}

/** @param {number} id */
async function write(id) {
    const client = await pool.connect();
    try {
        if (!known.has(client)) {
            known.add(client.on('error', log));
            console.log('connect');
            await client.query(`SET app.client = '${name}'`);
        }
        if (reads === '1' && lastAcknowledged) {
            await client.query('SELECT 1 / count(*) FROM own_rows WHERE id = $1', [lastAcknowledged]);
        }
        if (id % 2) {
            await client.query(text, [id, 0]);
            return;
        }
        await client.query('BEGIN');
        await client.query({ name: 'insert', text, values: [id, 1] });
        await sleep(2);
        await client.query(text, [id, 2]);
        await client.query('COMMIT');
    } catch (error) {
        await client.query('ROLLBACK').catch(log);
        throw error;
    } finally {
        client.release();
    }
}

async function run() {
    while (!existsSync(stopFile)) {
        const id = ++lastId;
        await write(id).then(
            () => {
                lastAcknowledged = id;
                console.log(`ok ${id}`);
            },
            (error) => console.log(`error ${id} ${error.severity ? error.code : 'none'} ${error.message}`));
        await sleep(Math.random() * 2 * Number(pauseMs));
    }
}

pool.on('error', log);
Promise.all(Array.from({ length: Number(sessions) }, run)).then(() => pool.end());
