// SPDX-License-Identifier: PostgreSQL
//
// The files of src/http/page and of the chart library, which CMake puts into the library.
#pragma once

#include <span>
#include <string_view>

namespace pg_ha {

struct PageFile {
    std::string_view name, text;
};

std::span<const PageFile> page_files();

} // namespace pg_ha
