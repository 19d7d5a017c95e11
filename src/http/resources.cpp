// SPDX-License-Identifier: PostgreSQL
//
// Pressure stall information decides where the kernel has it, because a busy CPU or disk need not delay any process.
#include "resources.hpp"

#include "json.hpp"

namespace pg_ha {

namespace {

constexpr double starved_pressure = 0.5;
constexpr double starved_memory_pressure = 0.1;
constexpr double starved_busy = 0.95;
constexpr double starved_disk_used = 0.99;

std::optional<bool> reaches(double value, double limit) {
    return std::isnan(value) ? std::nullopt : std::optional<bool>(value >= limit);
}

std::optional<bool> is_contended(double pressure, double busy) {
    return std::isnan(pressure) ? reaches(busy, starved_busy) : reaches(pressure, starved_pressure);
}

void add_percentage(std::string &list, const char *what, double ratio) {
    if (!std::isnan(ratio))
        list += std::string(list.empty() ? "" : ", ") + what + " " + std::to_string(std::lround(ratio * 100)) + "%";
}

} // namespace

double memory_used_ratio(const ResourceReport &report) {
    return std::clamp(1 - report[Resource::memory_available] / report[Resource::memory_size], 0.0, 1.0);
}

double disk_used_ratio(const ResourceReport &report) {
    const double free = std::fmin(report[Resource::data_disk_free] / report[Resource::data_disk_size],
                                  report[Resource::wal_disk_free] / report[Resource::wal_disk_size]);
    return std::clamp(1 - free, 0.0, 1.0);
}

std::array<Shortage, 4> shortages(const ResourceReport &report) {
    const bool thrashes = report[Resource::memory_pressure] >= starved_memory_pressure;
    return {{
        {"cpu", is_contended(report[Resource::cpu_pressure], report[Resource::cpu_used])},
        {"memory", thrashes ? std::optional<bool>(true) : reaches(memory_used_ratio(report), starved_busy)},
        {"io", is_contended(report[Resource::io_pressure], report[Resource::disk_busy])},
        {"disk_space", reaches(disk_used_ratio(report), starved_disk_used)},
    }};
}

std::string starved_of(const ResourceReport &report) {
    std::string list;
    for (const Shortage &shortage : shortages(report))
        if (shortage.starved.value_or(false))
            list += std::string(list.empty() ? "" : ",") + shortage.resource;
    return list;
}

HostVerdict host_verdict(const std::string &member, const ResourceReport &report) {
    std::string figures;
    add_percentage(figures, "CPU", report[Resource::cpu_used]);
    add_percentage(figures, "CPU pressure", report[Resource::cpu_pressure]);
    add_percentage(figures, "memory", memory_used_ratio(report));
    add_percentage(figures, "memory pressure", report[Resource::memory_pressure]);
    add_percentage(figures, "disk busy", report[Resource::disk_busy]);
    add_percentage(figures, "I/O pressure", report[Resource::io_pressure]);
    add_percentage(figures, "disk space", disk_used_ratio(report));
    const std::string host = "the host of " + member;
    if (figures.empty())
        return {"host_unknown", host + " had not reported its resources"};
    const std::string evidence = " " + std::to_string(report.age_s) + " s ago: " + figures;
    if (const std::string starved = starved_of(report); !starved.empty())
        return {"host_starved", host + " was starved (" + starved + ")" + evidence};
    return {"host_not_starved", host + " was not starved" + evidence};
}

Json resources_json(const ResourceReport &report) {
    if (report.empty())
        return nullptr;
    Json json = {{"age_seconds", report.age_s}, {"current", is_current(report)}, {"starved", starved_of(report)}};
    for (std::size_t i = 0; i < resource_count; ++i) {
        const double value = report.at(i);
        const ResourceType type = resource_table[i].type;
        Json &field = json[resource_table[i].name];
        if (std::isnan(value))
            continue;
        if (type == ResourceType::flag)
            field = value != 0;
        else if (type == ResourceType::integer || type == ResourceType::time)
            field = std::llround(value);
        else
            field = value;
    }
    return json;
}

} // namespace pg_ha
