// SPDX-License-Identifier: PostgreSQL
//
// Plain data in shared memory that one process writes and many read.  Nobody waits for a lock: a reader that keeps
// colliding with the writer gives up and says so.  Zeroed memory is valid: nothing was written yet.
#pragma once

extern "C" {
#include "postgres.h"
#include "port/atomics.h"
}

#include <algorithm>
#include <type_traits>
#include <vector>

namespace pg_ha {

class VersionCounter {
public:
    uint32 version() { return pg_atomic_read_u32(&version_); } // 0: nothing was ever written

protected:
    // Returns the version that `copy` has seen; 0: nothing was ever written, or the writer is stuck.
    template <class Copy> uint32 read_by(Copy copy) {
        for (int attempt = 0; attempt < read_attempts_max; attempt++) {
            const uint32 before = version();
            if (before == 0)
                return 0;
            pg_read_barrier();
            if (before % 2 == 0) {
                copy();
                pg_read_barrier();
                if (version() == before)
                    return before;
            }
            pg_usleep(read_retry_us);
        }
        return 0;
    }

    // Returns the new version.  A writer that died half-way left an odd number; the next one starts from there.
    template <class Copy> uint32 write_by(Copy copy) {
        const uint32 writing = version() | 1;
        pg_atomic_write_u32(&version_, writing);
        pg_write_barrier();
        copy();
        pg_write_barrier();
        pg_atomic_write_u32(&version_, writing + 1);
        return writing + 1;
    }

private:
    static constexpr int read_attempts_max = 200;
    static constexpr long read_retry_us = 20;

    pg_atomic_uint32 version_; // odd while it is written
};

template <class Data> class Versioned : public VersionCounter {
    static_assert(std::is_trivially_copyable_v<Data>);

public:
    // Copies the first `bytes`.
    uint32 read(Data *out, size_t bytes = sizeof(Data)) {
        return read_by([&] { memcpy(static_cast<void *>(out), &data_, bytes); });
    }

    uint32 write(const Data &from) {
        return write_by([&] { memcpy(static_cast<void *>(&data_), &from, sizeof(Data)); });
    }

private:
    Data data_;
};

template <class Head, class Row> struct ListOf {
    Head head{};
    std::vector<Row> rows{};

    bool operator==(const ListOf &) const = default;
};

// The same for a list whose capacity depends on the settings. Only read() throws.
template <class Head, class Row> class VersionedList : public VersionCounter {
    static_assert(std::is_trivially_copyable_v<Head> && std::is_trivially_copyable_v<Row>);

public:
    void use(Row *rows, std::size_t capacity) {
        rows_ = rows;
        capacity_ = capacity;
    }

    // After a result of 0, `out` is empty.
    uint32 read(ListOf<Head, Row> *out) {
        const uint32 seen = read_by([&] {
            out->head = head_;
            const std::size_t count = *static_cast<volatile std::size_t *>(&count_);
            out->rows.assign(rows_, rows_ + count);
        });
        if (seen == 0)
            *out = {};
        return seen;
    }

    void write(const ListOf<Head, Row> &from) {
        write_by([&] {
            head_ = from.head;
            count_ = std::min(from.rows.size(), capacity_);
            std::copy_n(from.rows.begin(), count_, rows_);
        });
    }

private:
    Head head_;
    Row *rows_;
    std::size_t count_, capacity_;
};

} // namespace pg_ha
