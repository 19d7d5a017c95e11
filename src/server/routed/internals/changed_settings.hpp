// SPDX-License-Identifier: PostgreSQL
//
// Finds the settings that a session has set. PostgreSQL 16 has a list of them. On 15, a scan of all settings would
// take several percent of a short transaction. It also notices an assignment, for which PostgreSQL has no hook.
#pragma once

#include "shared/compat.hpp"

namespace pg_ha {

// From now on, each assignment to the setting calls `watcher`, which must be the same for all settings. The setting
// does not have its new value yet, and the transaction may be aborting.
void watch_setting(config_generic *setting, void (*watcher)());

#if PG_VERSION_NUM < 160000
// Returns all settings that the session has set, and some others.
std::span<config_generic *> possibly_changed_settings();
#else
// Returns the start of PostgreSQL's list of the settings that the open transaction has changed.
const slist_node *first_setting_of_transaction();
#endif

// Calls `visit` for each setting that the session has set. It is cheap enough for every transaction.
template <class Visit> void for_each_setting_of_session(Visit visit) {
#if PG_VERSION_NUM >= 160000
    static dlist_node *head = nullptr;
    if (head == nullptr)
        head = head_of_changed_settings();
    for (dlist_node *node = head->next; node != head; node = node->next) {
        auto *setting =
            reinterpret_cast<config_generic *>(reinterpret_cast<char *>(node) - offsetof(config_generic, nondef_link));
        if (setting->source == PGC_S_SESSION)
            visit(setting);
    }
#else
    for (config_generic *setting : possibly_changed_settings())
        if (setting->source == PGC_S_SESSION)
            visit(setting);
#endif
}

// Calls `visit` for each setting that the open transaction has reset, also if only by SET LOCAL or for a function call.
// The end of the transaction can bring a value of the session back.
template <class Visit> void for_each_setting_reset_by_transaction(Visit visit) {
#if PG_VERSION_NUM >= 160000
    for (const slist_node *node = first_setting_of_transaction(); node != nullptr; node = node->next) {
        auto *setting = reinterpret_cast<config_generic *>(const_cast<char *>(reinterpret_cast<const char *>(node)) -
                                                           offsetof(config_generic, stack_link));
        if (setting->source != PGC_S_SESSION)
            visit(setting);
    }
#else
    for (config_generic *setting : possibly_changed_settings())
        if (setting->stack != nullptr && setting->source != PGC_S_SESSION)
            visit(setting);
#endif
}

} // namespace pg_ha
