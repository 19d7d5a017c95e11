// SPDX-License-Identifier: PostgreSQL
#include "sql_values.hpp"

extern "C" {
#include "catalog/pg_type.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/tuplestore.h"
}

namespace pg_ha::config {

Nullable text_argument(FunctionCallInfo fcinfo, int number) {
    if (PG_ARGISNULL(number))
        return std::nullopt;
    const char *value = nullptr;
    guarded([&] { value = text_to_cstring(PG_GETARG_TEXT_PP(number)); });
    return value;
}

std::vector<Nullable> text_array_argument(FunctionCallInfo fcinfo, int number) {
    std::vector<Nullable> items;
    if (PG_ARGISNULL(number))
        return items;
    guarded([&] {
        Datum *values = nullptr;
        bool *nulls = nullptr;
        int count = 0;
        deconstruct_array(PG_GETARG_ARRAYTYPE_P(number), TEXTOID, -1, false, TYPALIGN_INT, &values, &nulls, &count);
        items.resize(count);
        for (int i = 0; i < count; i++)
            if (!nulls[i])
                items[i] = TextDatumGetCString(values[i]);
    });
    return items;
}

void put_row(FunctionCallInfo fcinfo, const std::vector<Nullable> &values) {
    const auto *result = reinterpret_cast<ReturnSetInfo *>(fcinfo->resultinfo);
    guarded([&] {
        auto **texts = static_cast<char **>(palloc0(result->setDesc->natts * sizeof(char *)));
        for (int i = 0; i < result->setDesc->natts && i < static_cast<int>(values.size()); i++) {
            if (const Nullable &value = values[i]) {
                texts[i] = pstrdup(value->c_str());
                make_readable(texts[i]);
            }
        }
        tuplestore_puttuple(result->setResult,
                            BuildTupleFromCStrings(TupleDescGetAttInMetadata(result->setDesc), texts));
    });
}

} // namespace pg_ha::config
