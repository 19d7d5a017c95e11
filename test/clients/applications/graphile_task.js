// SPDX-License-Identifier: PostgreSQL
//
// A task of graphile-worker.
/* eslint-env node */
"use strict";
const hold = require("./hold");

module.exports = async ({ number }) => {
    await hold(number);
    console.log(`done ${number}`);
};
