// SPDX-License-Identifier: PostgreSQL
//
// Adds jobs to graphile-worker.
/* eslint-env node */
"use strict";
const readline = require("readline");
const { makeWorkerUtils } = require("graphile-worker");

async function main() {
    const queue = await makeWorkerUtils({});
    for await (const number of readline.createInterface({ input: process.stdin })) {
        await queue.addJob("work", { number }).then(
            () => console.log(`accepted ${number}`),
            (error) => console.log(`failed ${error.message}`));
    }
}

main();
