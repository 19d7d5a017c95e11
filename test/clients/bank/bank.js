// SPDX-License-Identifier: PostgreSQL
//
// An application on node-postgres, without retries. ReplayClients.pm describes the arguments and the output.
// @ts-nocheck: Debian has no type declarations for node-postgres.
/* eslint-env node */
'use strict';

const { existsSync } = require('fs');
const { setTimeout: sleep } = require('timers/promises');
const { Client } = require('pg');

const [stopFile, ...sessions] = process.argv.slice(2);
const pause = () => sleep(Math.random() * 250);

async function run(session) {
    const [number, kind, port] = session.split(':');
    const client = new Client(`postgresql://app@127.0.0.1:${port}/postgres`);
    const row = async (query, ...values) => (await client.query(query, values)).rows[0];
    const accountId = () => (kind === 'own' ? number : Math.floor(Math.random() * 10));
    const deposit = async (ref) => {
        await row({ name: 'read', text: 'SELECT * FROM accounts WHERE id = $1' }, accountId());
        const { id, balance } = await row('SELECT * FROM accounts WHERE id = $1 FOR UPDATE', accountId());
        await pause();
        await row('UPDATE accounts SET balance = $2 WHERE id = $1', id, balance + 1);
        await row('INSERT INTO entries VALUES ($1, $2)', ref, id);
        return id;
    };
    const order = async (ref) => {
        const { id } = await row('INSERT INTO orders (ref) VALUES ($1) RETURNING id', ref);
        await pause();
        return `${id}/${(await row('INSERT INTO lines (order_id) VALUES ($1) RETURNING *', id)).id}`;
    };
    await client.connect();
    for (let count = 0; !existsSync(stopFile); ++count) {
        const ref = `${number}-${count}`;
        try {
            await client.query('BEGIN');
            const result = await (kind === 'keys' ? order : deposit)(ref);
            await pause();
            await client.query('COMMIT');
            console.log(`ok ${ref} ${result}`);
        } catch (error) {
            console.log(`error ${ref} ${error.severity ? error.code : 'none'} ${error.message} ${error.detail}`);
            await client.query('ROLLBACK');
        }
        await pause();
    }
    await client.end();
}

sessions.forEach(run);
