// SPDX-License-Identifier: PostgreSQL
//
// Reloads the server when its TLS files change, and passes its certificate on to the member's own router. PostgreSQL
// keeps its old certificate if the new files are unusable, so those must never count as a renewal.
#pragma once

#include "net/credentials.hpp"

namespace pg_ha {

// Runs in the postmaster, just before it loads the files.
void note_tls_files_of_start();

void watch_tls_files();

// Returns the times of the certificate that clients get. They are 0 if ssl is off.
CertificateTimes client_certificate_times();

} // namespace pg_ha
