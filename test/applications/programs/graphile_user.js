// SPDX-License-Identifier: PostgreSQL
//
// Adds jobs to graphile-worker.
/* eslint-env node */
"use strict";
const { makeWorkerUtils } = require("graphile-worker");

async function main() {
    const queue = await makeWorkerUtils({});
    for (;;) {
        const number = Date.now();
        await queue.addJob("work", { number }).then(
            () => console.log(`accepted ${number}`),
            (error) => console.log(`failed ${error.message}`));
        await new Promise((resolve) => setTimeout(resolve, 500));
    }
}

main();
