// SPDX-License-Identifier: PostgreSQL
//
// PostgreSQL drops a background worker for which max_worker_processes has no slot, and starts without it.
// The postmaster notes those workers here, and its children inherit the note.
#pragma once

struct BackgroundWorker;
struct BackgroundWorkerHandle;

namespace pg_ha {

// A worker of pg_ha that may connect to a database, and so starts once the server is consistent.
BackgroundWorker describe_worker(const char *name, const char *function);

void register_or_note_missing(BackgroundWorker *worker);

struct MissingWorkers {
    int count = 0;
    char names[200] = ""; // quoted, and separated by commas
};
const MissingWorkers &missing_workers();

// Starts a worker that may connect to a database, and is not restarted. Returns false if no worker slot is free.
bool start_worker(const char *name, const char *function, BackgroundWorkerHandle **handle, int notify_pid = 0);

// Returns true if that worker has ended. The handle is then freed, and null.
bool collect_worker(BackgroundWorkerHandle **handle);

// SIGHUP then asks for a reload, and SIGTERM for the end of the worker's loop. A worker sets its other handlers first.
void accept_worker_signals();

// Returns true if it has reloaded the settings. It may raise.
bool reload_if_requested();

// For a worker that has connected to a database. The site's transaction_timeout, from PostgreSQL 17, would end it.
void lift_transaction_timeout();

} // namespace pg_ha
