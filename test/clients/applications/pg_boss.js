// SPDX-License-Identifier: PostgreSQL
//
// The job queue pg-boss, which polls with SKIP LOCKED, and takes advisory locks for its maintenance.
/* eslint-env node */
"use strict";
const readline = require("readline");
const PgBoss = require("pg-boss");
const hold = require("./hold");

async function work([job]) {
    await hold(job.data.number);
    console.log(`done ${job.data.number}`);
}

async function main(command) {
    const boss = new PgBoss(process.env.DATABASE_URL);
    boss.on("error", (error) => console.error(`pg-boss: ${error.message}`));
    await boss.start();
    if (command === "install") {
        await boss.createQueue("work");
        await boss.stop();
    } else if (command === "worker") {
        await Promise.all([1, 2, 3, 4, 5, 6].map(() => boss.work("work", work)));
    } else {
        for await (const number of readline.createInterface({ input: process.stdin })) {
            await boss.send("work", { number }).then(
                () => console.log(`accepted ${number}`),
                (error) => console.log(`failed ${error.message}`));
        }
    }
}

main(process.argv[2]);
