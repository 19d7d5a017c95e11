// SPDX-License-Identifier: PostgreSQL
//
// An application on node-postgres. MigratingClients.pm describes the arguments and the output.
// @ts-nocheck: Debian has no type declarations for node-postgres.
/* eslint-env node */
'use strict';

const { createInterface } = require('readline');
const { Client } = require('pg');

async function serve() {
    const [schema, port] = process.argv.slice(2);
    const client = new Client({ connectionString: `postgresql://app@127.0.0.1:${port}/postgres` });
    await client.connect();
    await client.query(`SET search_path = ${schema}`);
    const print = (name, text, ...values) => client.query({ name, text, values }).then(
        (result) => console.log(JSON.stringify(result.rows)), (error) => console.log(`error ${error.code}`));
    for await (const id of createInterface({ input: process.stdin })) {
        await print('add', 'INSERT INTO item (id, amount, email, name) VALUES ($1, $2, $3, $4)', id, 42, 'a@b', 'Ann');
        await print(id % 2 ? 'select' : undefined, 'SELECT * FROM item WHERE id = $1', id);
        await client.query('BEGIN');
        await print('update', 'UPDATE item SET amount = amount + $1 WHERE id = $2 RETURNING amount::text', 1, id);
        await client.query('COMMIT');
    }
    await client.end();
}

serve();
