// SPDX-License-Identifier: PostgreSQL
//
// Writes metrics in the text format of Prometheus, for the server and the router.
#pragma once

#include <string>
#include <string_view>

namespace pg_ha {

inline constexpr std::string_view prometheus_type = "text/plain; version=0.0.4; charset=utf-8";

// Labels are joined with +. The value must be UTF-8: Prometheus rejects the whole page for one other byte.
std::string prometheus_label(std::string_view name, std::string_view value);

class PrometheusText {
public:
    // Each sample gets these labels first.
    explicit PrometheusText(std::string labels = "") : labels_(std::move(labels)) {}

    void begin(std::string_view name, std::string_view type, std::string_view help);

    // Adds a sample to the metric that has begun last. NAN stands for an unknown value, which is left out.
    void add(double value, const std::string &labels = "");

    std::string take() { return std::move(text_); }

private:
    std::string labels_, name_, text_;
};

} // namespace pg_ha
