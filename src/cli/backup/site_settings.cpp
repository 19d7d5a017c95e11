// SPDX-License-Identifier: PostgreSQL
#include "site_settings.hpp"

#include "os/files.hpp"

namespace pg_ha::cli {

// postgresql.auto.conf and the cluster-wide configuration return with the data. But the first start needs the slots for
// prepared transactions before it can read the latter. A connection string may have a password.
void record_site_settings(Connection &primary) {
    const Answer file = primary.session.ask_verbatim(
        R"(SELECT current_setting('data_directory') AS data, string_agg(
            format(E'%s = ''%s''\n', name, regexp_replace(setting, '[''\\]', '\&\&', 'g')), '' ORDER BY name) AS text
        FROM (SELECT DISTINCT ON (name) * FROM (
            SELECT lower(name) AS name, setting, sourcefile, seqno FROM pg_file_settings UNION ALL
            SELECT 'pg_ha.' || name, value, '', NULL FROM )" +
        primary.schema + R"(ha_settings WHERE value IS NOT NULL) lines ORDER BY name, seqno DESC) last
        WHERE name !~ '_conninfo$' AND sourcefile !~ '/postgresql.auto.conf$'
            AND (sourcefile !~ '/pg_ha.cluster.conf$' OR name = 'max_prepared_transactions'))");
    const std::string path = file.text(0, "data") + "/" + site_settings_name;
    if (os::read_text(path) != file.text(0, "text"))
        os::write_file(path, file.text(0, "text"));
}

} // namespace pg_ha::cli
