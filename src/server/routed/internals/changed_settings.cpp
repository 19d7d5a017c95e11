// SPDX-License-Identifier: PostgreSQL
//
// On PostgreSQL 15, each setting without an assign hook gets one. A full scan follows only a call of that hook, or a
// new setting.
#include "changed_settings.hpp"

extern "C" {
#include "utils/memutils.h"
}

#include <array>

namespace pg_ha {

namespace {

template <class Value> using AssignHook = void (*)(Value, void *);

template <class Visit> bool visit_assign_hook(config_generic *setting, Visit visit) {
    switch (setting->vartype) {
    case PGC_BOOL:
        return visit(as_bool(setting)->assign_hook);
    case PGC_INT:
        return visit(as_int(setting)->assign_hook);
    case PGC_REAL:
        return visit(as_real(setting)->assign_hook);
    case PGC_STRING:
        return visit(as_text(setting)->assign_hook);
    case PGC_ENUM:
        return visit(as_enum(setting)->assign_hook);
    }
    return false;
}

bool settings_need_scan = true;
void (*assignment_watcher)() = nullptr;

template <class Value> void note_assignment(Value /*value*/, void * /*extra*/) { settings_need_scan = true; }

template <class Value> void note_watched_assignment(Value /*value*/, void * /*extra*/) {
    settings_need_scan = true;
    assignment_watcher();
}

// An assign hook is not told its setting, so each hook that is wrapped needs a function of its own. PostgreSQL uses
// less than half of these.
constexpr std::size_t wrapped_hooks_max = 32;
template <class Value> AssignHook<Value> wrapped_hooks[wrapped_hooks_max];

template <class Value, std::size_t index> void call_wrapped_hook(Value value, void *extra) {
    wrapped_hooks<Value>[index](value, extra);
    assignment_watcher();
}

template <class Value, std::size_t... indexes> auto wrappers_of(std::index_sequence<indexes...> /*all*/) {
    return std::array<AssignHook<Value>, sizeof...(indexes)>{call_wrapped_hook<Value, indexes>...};
}

template <class Value> bool wrap_hook(AssignHook<Value> &hook) {
    static std::size_t count = 0;
    if (hook == nullptr || hook == &note_assignment<Value>) {
        hook = note_watched_assignment<Value>;
    } else if (count == wrapped_hooks_max) { // or a plan could reach a client with other settings
        ereport(FATAL, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
                        errmsg("pg_ha cannot watch more than %zu settings of one type that have an assign hook",
                               wrapped_hooks_max),
                        errhint("Use session mode for this database, or preload fewer libraries.")));
    } else {
        wrapped_hooks<Value>[count] = hook;
        hook = wrappers_of<Value>(std::make_index_sequence<wrapped_hooks_max>())[count++];
    }
    return true;
}

} // namespace

void watch_setting(config_generic *setting, void (*watcher)()) {
    assignment_watcher = watcher;
    (void)visit_assign_hook(setting, [](auto &hook) { return wrap_hook(hook); });
}

} // namespace pg_ha

#if PG_VERSION_NUM < 160000

namespace pg_ha {

namespace {

// A bit of config_generic::status. It stays, because a rollback can undo a RESET without calling the hook.
constexpr int was_set_by_session = 1 << 28;

std::size_t scanned_settings = 0;

// A library that defines a custom setting frees its placeholder, so each pointer is checked at its index.
std::span<config_generic *> candidate_settings;
std::size_t *candidate_indexes = nullptr;

template <class Value> bool take_free_hook(AssignHook<Value> &hook) {
    if (hook == nullptr)
        hook = note_assignment<Value>;
    return hook == &note_assignment<Value> || hook == &note_watched_assignment<Value>;
}

// Returns false if the setting has another hook. Those of placeholders belong to custom_settings.cpp.
bool watch_assignments(config_generic *setting) {
    return (setting->flags & GUC_CUSTOM_PLACEHOLDER) == 0 &&
           visit_assign_hook(setting, [](auto &hook) { return take_free_hook(hook); });
}

void scan_settings(std::span<config_generic *> all) {
    config_generic **found = candidate_settings.data();
    if (scanned_settings != all.size()) {
        void *room = MemoryContextAlloc(TopMemoryContext, all.size() * (sizeof(void *) + sizeof(std::size_t)));
        if (found != nullptr)
            pfree(static_cast<void *>(found));
        found = static_cast<config_generic **>(room);
        candidate_indexes = reinterpret_cast<std::size_t *>(found + all.size());
        scanned_settings = all.size();
    }
    std::size_t count = 0;
    for (std::size_t index = 0; index < all.size(); index++) {
        config_generic *setting = all[index];
        if (setting->source == PGC_S_SESSION || setting->stack != nullptr)
            setting->status |= was_set_by_session;
        if (setting->context < PGC_SUSET || ((setting->status & was_set_by_session) == 0 && watch_assignments(setting)))
            continue;
        found[count] = setting;
        candidate_indexes[count++] = index;
    }
    candidate_settings = {found, count};
    settings_need_scan = false;
}

} // namespace

std::span<config_generic *> possibly_changed_settings() {
    const std::span<config_generic *> all = all_settings();
    bool is_current = !settings_need_scan && all.size() == scanned_settings;
    for (std::size_t i = 0; is_current && i < candidate_settings.size(); i++)
        is_current = all[candidate_indexes[i]] == candidate_settings[i];
    if (!is_current)
        scan_settings(all);
    return candidate_settings;
}

} // namespace pg_ha

#else

// PostgreSQL does not export the list's head, but adds each setting there. So this changes a constant for a moment.
const slist_node *pg_ha::first_setting_of_transaction() {
    static const config_generic *constant = find_setting("max_function_args");
    const int level = NewGUCNestLevel();
    (void)set_config_option(constant->name, nullptr, PGC_INTERNAL, PGC_S_SESSION, GUC_ACTION_SAVE, true, FATAL, false);
    const slist_node *first = constant->stack_link.next;
    AtEOXact_GUC(true, level);
    return first;
}

#endif
