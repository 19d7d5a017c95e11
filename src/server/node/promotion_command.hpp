// SPDX-License-Identifier: PostgreSQL
//
// pg_ha.promotion_command: asked by the elected server before it promotes PostgreSQL.  It may fence the old primary, or say no.
//
// Must never hold up the worker: it is started, and looked at now and then.
#pragma once

#include "core/primary_loss.hpp"
#include "core/types.hpp"

#include <string>
#include <sys/types.h>

namespace pg_ha {

class PromotionCommand {
public:
    ~PromotionCommand() { call_off(); }
    void start(Term term, const PrimaryLoss &why_lost); // with the next poll
    void call_off();                                    // somebody else is to lead
    enum class Answer { none,
                        yes,
                        no };
    Answer poll(Instant now);
    bool pending() const { return term_ != Term::none; }
    const std::string &refusal() const { return refusal_; }

private:
    bool run(Instant now);
    void listen();
    Answer finish(const std::string &refusal, Instant now);

    Term term_ = Term::none;
    PrimaryLoss why_lost_;
    Instant give_up_ = never, began_ = never;
    pid_t pid_ = 0;
    int output_ = -1;
    std::string said_; // the end of it
    std::string refusal_;
};

} // namespace pg_ha
