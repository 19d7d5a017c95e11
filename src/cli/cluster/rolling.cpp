// SPDX-License-Identifier: PostgreSQL
#include "rolling.hpp"

#include "client/failure.hpp"
#include "status.hpp"

namespace pg_ha::cli {

std::string obstacle_in(const View &view) {
    if (const Health health = judge_columns(view); !health.obstacles.empty())
        return health.obstacles.front();
    for (std::size_t row = 0; row < view.members.rows(); row++)
        if (view.cluster.is_true(0, "synchronous") && view.members.text(row, "kind") != "witness" &&
            view.members.is_true(row, "voter") && !view.members.is_true(row, "in_sync_set") && !only_reads(view.members, row))
            return view.members.text(row, "name") + " is not a synchronous standby yet";
    return "";
}

bool can_ever_switch_over(const View &view) {
    int voters = 0; // now or later
    for (std::size_t row = 0; row < view.members.rows(); row++)
        voters += !only_reads(view.members, row);
    return voters >= 3;
}

std::string fill_in(std::string command, const std::string &name, const std::string &host, const std::string &port) {
    for (const auto &[word, value] : {std::pair{"{name}", &name}, {"{host}", &host}, {"{port}", &port}}) {
        const std::string placeholder = word;
        for (std::size_t at = command.find(placeholder); at != std::string::npos;
             at = command.find(placeholder, at + value->size())) {
            if (value->empty() || value->front() == '-' ||
                value->find_first_not_of("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.:_-") !=
                    std::string::npos)
                throw Failure("\"" + *value + "\" cannot be substituted for " + placeholder + " in a command");
            command.replace(at, placeholder.size(), *value);
        }
    }
    return command;
}

} // namespace pg_ha::cli
