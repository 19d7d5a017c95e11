// SPDX-License-Identifier: PostgreSQL
//
// Transfers with postgres.js, three at a time. Each works outside the database between its debit and its credit.
/* eslint-env node */
"use strict";
const readline = require("readline");
const postgres = require("postgres");
const hold = require("./hold");

const sql = postgres(process.env.DATABASE_URL, { max: 3 });

function transfer(number) {
    return sql.begin(async (transaction) => {
        await transaction`INSERT INTO debits VALUES (${number})`;
        await hold(number);
        await transaction`INSERT INTO credits VALUES (${number})`;
        return number;
    });
}

async function main() {
    for await (const piece of readline.createInterface({ input: process.stdin })) {
        const results = await Promise.allSettled([0, 1, 2].map((offset) => transfer(3 * piece + offset)));
        const accepted = results.filter(({ status }) => status === "fulfilled").map(({ value }) => value);
        console.log(accepted.length > 0 ? `accepted ${accepted.join(" ")}` : `failed ${results[0].reason.message}`);
    }
}

main();
