// SPDX-License-Identifier: PostgreSQL
//
// Reads pgbench's accounts by key with node-postgres, as a client of Alternation.pm. With "new-texts", each statement
// has a text of its own.
/* eslint-env node */
'use strict';

const { createWriteStream } = require('fs');
const { Client } = require('pg');

const [port, user, clients, logFile, mode] = process.argv.slice(2);
const log = createWriteStream(logFile);
const query = 'SELECT abalance FROM pgbench_accounts WHERE aid = $1';
let lines = [];
let number = 0;
let runs = true;

async function read(client) {
    while (runs) {
        const begin = performance.now();
        const text = mode === 'new-texts' ? `${query} /* ${number++} */` : query;
        await client.query(text, [1 + Math.floor(400000 * Math.random())]);
        const end = performance.now();
        const us = Math.round(1000 * (performance.timeOrigin + end));
        lines.push(`0 0 ${Math.round(1000 * (end - begin))} 0 ${Math.floor(us / 1e6)} ${us % 1e6}\n`);
        if (lines.length === 200) {
            log.write(lines.join(''));
            lines = [];
        }
    }
    await client.end();
}

async function main() {
    const all = Array.from({ length: Number(clients) },
        () => new Client({ host: '127.0.0.1', port: Number(port), user, database: 'postgres' }));
    for (const client of all) {
        await client.connect();
    }
    await Promise.all(all.map(read));
    log.end(lines.join(''));
}

process.on('SIGALRM', () => { runs = false; });
main();
