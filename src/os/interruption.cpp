// SPDX-License-Identifier: PostgreSQL
#include "interruption.hpp"

#include <utility>

namespace pg_ha::os {

namespace {
thread_local Interruption *innermost_interruption = nullptr;
} // namespace

Interruption::Interruption(std::function<std::string()> check)
    : check_(std::move(check)), outer_(std::exchange(innermost_interruption, this)) {}

Interruption::~Interruption() { innermost_interruption = outer_; }

std::string Interruption::reason() {
    Interruption *current = innermost_interruption;
    if (current == nullptr)
        return "";
    if (current->reason_.empty())
        current->reason_ = current->check_();
    return current->reason_;
}

} // namespace pg_ha::os
