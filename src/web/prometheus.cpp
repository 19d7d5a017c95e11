// SPDX-License-Identifier: PostgreSQL
#include "prometheus.hpp"

#include <array>
#include <charconv>
#include <cmath>

namespace pg_ha {

std::string prometheus_label(std::string_view name, std::string_view value) {
    std::string text = "," + std::string(name) + "=\"";
    for (const char c : value) {
        if (c == '\\' || c == '"' || c == '\n')
            text += '\\';
        text += c == '\n' ? 'n' : c;
    }
    return text + '"';
}

void PrometheusText::begin(std::string_view name, std::string_view type, std::string_view help) {
    name_ = name;
    text_ += "# HELP " + name_ + " " + std::string(help) + "\n# TYPE " + name_ + " " + std::string(type) + "\n";
}

void PrometheusText::add(double value, const std::string &labels) {
    if (std::isnan(value))
        return;
    std::array<char, 400> number{}; // any double fits, without an exponent
    std::to_chars(number.data(), number.data() + number.size(), value, std::chars_format::fixed);
    const std::string all = labels_ + labels;
    text_ += name_ + (all.empty() ? "" : "{" + all.substr(1) + "}") + " " + number.data() + "\n";
}

} // namespace pg_ha
