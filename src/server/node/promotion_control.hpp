// SPDX-License-Identifier: PostgreSQL
//
// The two steps of a promotion in their order: pg_ha.promotion_command, if it is set, and then PostgreSQL's own.
#pragma once

#include "promotion.hpp"
#include "promotion_command.hpp"

namespace pg_ha {

class PromotionControl {
public:
    struct Result {
        Promotion::Outcome outcome = Promotion::Outcome::pending;

        // If the outcome is `failed`.
        PromotionFailed failure{};
    };

    // `loss` is passed to the command.
    Result start(const Promote &order, const PrimaryLoss &loss, Instant now);
    Result poll(Instant now);
    Instant next_poll(Instant now) const;
    void call_off();

    // The startup process has been asked to promote. That cannot be taken back.
    bool triggered() const { return promotion_.triggered(); }

private:
    Result poll_postgres(Instant now);

    Promote order_{};
    PromotionCommand command_;
    Promotion promotion_;
};

} // namespace pg_ha
