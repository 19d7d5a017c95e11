// SPDX-License-Identifier: PostgreSQL
//
// Stands for work outside the database. It takes a moment, or as long as the file `hold` exists.
/* eslint-env node */
"use strict";
const fs = require("fs");
const { setTimeout: sleep } = require("timers/promises");

module.exports = async (number) => {
    if (fs.existsSync("hold")) {
        console.log(`holding ${number}`);
    }
    do {
        await sleep(100);
    } while (fs.existsSync("hold"));
};
