// SPDX-License-Identifier: PostgreSQL
//
// A task of graphile-worker.
/* eslint-env node */
"use strict";

module.exports = async ({ number }) => {
    await new Promise((resolve) => setTimeout(resolve, 1500));
    console.log(`done ${number}`);
};
