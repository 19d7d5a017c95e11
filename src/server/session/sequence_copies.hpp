// SPDX-License-Identifier: PostgreSQL
//
// A sequence counts the values that it may return without a new WAL record. PostgreSQL copies that count with the
// sequence, although the copy's WAL reserves none of them, so the next primary would return them again.
#pragma once

struct Node;

namespace pg_ha {

// True for CREATE DATABASE and SET LOGGED.
bool copies_sequences(const Node *statement);

// After such a statement, and before its commit: each copy then logs its next value.
void reset_copied_sequences(const Node *statement);

} // namespace pg_ha
