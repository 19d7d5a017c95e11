// SPDX-License-Identifier: PostgreSQL
//
// The node worker's part of a WAL relay: it reads WAL for another member, and passes fetched WAL to the walreceiver.
// A relay runs only while there is no primary, so a slow read delays no lease.
#include "control.hpp"

#include "shared/wal_files.hpp"
#include "local_state.hpp"

extern "C" {
#include "access/xlog.h"
}

#include <algorithm>
#include <cstring>

namespace pg_ha {

static_assert(wal_chunk_bytes_max <= sizeof(RelayMailbox::bytes));

// A chunk ends with its segment at the latest.
std::string ServerControl::read_wal(Position from, std::size_t bytes) {
    const auto segment_size = static_cast<std::size_t>(wal_segment_size);
    std::string wal(std::min(bytes, segment_size - raw(from.lsn) % segment_size), '\0');
    return read_wal_file(to_wal_position(from), wal.data(), wal.size()) ? wal : "";
}

// If the walreceiver still writes a chunk of an earlier relay, this one is dropped and the core times out.
void ServerControl::append_wal(const WalChunk &chunk) {
    RelayMailbox &mailbox = shared->relay;
    withdraw_relayed_wal();
    if (pg_atomic_read_u32(&mailbox.state) != RelayMailbox::empty)
        return;
    mailbox.from = to_wal_position(chunk.from);
    mailbox.size = static_cast<uint32>(chunk.bytes.size());
    mailbox.last = raw(chunk.from.lsn) + mailbox.size == raw(chunk.end);
    std::memcpy(mailbox.bytes, chunk.bytes.data(), mailbox.size);
    mailbox.change(RelayMailbox::empty, RelayMailbox::full);
    waker_.wake();
}

void ServerControl::withdraw_relayed_wal() {
    shared->relay.change(RelayMailbox::full, RelayMailbox::empty);
    shared->relay.change(RelayMailbox::written, RelayMailbox::empty);
}

void ServerControl::poll_relay(std::deque<Event> &events) {
    RelayMailbox &mailbox = shared->relay;
    if (mailbox.change(RelayMailbox::written, RelayMailbox::empty))
        events.emplace_back(WalAppended{to_position({mailbox.from.timeline, mailbox.from.lsn + mailbox.size})});
}

} // namespace pg_ha
