// SPDX-License-Identifier: PostgreSQL
#include "host_software.hpp"

#include "cli/command/refusals.hpp"
#include "libraries.hpp"
#include "programs.hpp"
#include "client/failure.hpp"
#include "os/files.hpp"

#include <cerrno>
#include <clocale>
#include <cstring>
#include <iostream>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

// pg_config is not always installed, but PostgreSQL looks where pg_ha's own file is. Empty: it was not found.
std::string directory_with(const std::string &file, const std::vector<std::string> &places) {
    for (const std::string &place : places)
        if (std::string directory = program_directory() + place; os::exists(directory + file))
            return directory;
    return "";
}

std::string extension_directory() {
    const std::string debian = "/../../../../share/postgresql/" + std::to_string(local_version() / 10000);
    return directory_with("pg_ha.control",
                          {"/../share/extension/", "/../share/postgresql/extension/", debian + "/extension/"});
}

void check_libraries_exist(const ReadSetting &planned, Refusals &refusals) {
    const std::string library_path = planned("dynamic_library_path").value_or("$libdir");
    for (const char *setting : {"shared_preload_libraries", "session_preload_libraries"})
        for (const std::string &entry : path_entries(planned(setting).value_or("")))
            if (!is_library_installed(entry, library_path))
                refusals.add(Failure("library \"" + entry + "\" of " + setting + " is not installed on this host",
                                     "Install the package that it comes from. The server would not work without it."));
}

void check_tls_files(const ReadSetting &planned, const std::string &data_directory, Refusals &refusals) {
    if (!is_on(planned("ssl").value_or("off")) || is_on(planned("ssl_sni").value_or("off")))
        return; // with ssl_sni, pg_hosts.conf names the files
    for (const char *setting : {"ssl_cert_file", "ssl_key_file", "ssl_ca_file", "ssl_crl_file", "ssl_dh_params_file"}) {
        std::string file = planned(setting).value_or("");
        if (file.empty() || (!file.starts_with('/') && data_directory.empty()))
            continue;
        if (!file.starts_with('/'))
            file.insert(0, data_directory + "/");
        if (::access(file.c_str(), R_OK) != 0)
            refusals.add(
                Failure(setting + (" \"" + file + "\" cannot be read: ") + std::strerror(errno),
                        "The server would not start with ssl = on. Provide that file, or name another with -c."));
    }
}

// The role may not log in to every database, so it is not known which extensions are in use.
void compare_extensions(Session &source) {
    const std::string directory = extension_directory();
    const auto theirs = source.try_ask("SELECT name FROM pg_catalog.pg_available_extensions ORDER BY 1");
    std::string missing;
    for (std::size_t row = 0; theirs && !directory.empty() && row < theirs->rows(); row++)
        if (!os::exists(directory + theirs->text(row, "name") + ".control"))
            missing.append(missing.empty() ? "" : ", ").append(theirs->text(row, "name"));
    if (!missing.empty())
        std::cerr << "WARNING:  this host lacks extensions that are installed on " << source.server() << ": " << missing
                  << "\nHINT:  Install the packages of those that a database uses.\n";
}

} // namespace

bool is_library_installed(const std::string &entry, const std::string &library_path) {
    constexpr std::string_view libdir = "$libdir/";
    std::string file = entry;
    if (!entry.starts_with('/')) {
        const std::string directory = directory_with("pg_ha.so", {"/../lib/", "/../lib/postgresql/"});
        const bool in_libdir = entry.starts_with(libdir);
        if (directory.empty() || (!in_libdir && (library_path != "$libdir" || entry.find('/') != std::string::npos)))
            return true;
        file = directory + entry.substr(in_libdir ? libdir.size() : 0);
    }
    return os::exists(file) || os::exists(file + ".so");
}

void check_needed_files(const ReadSetting &planned, const std::string &data_directory) {
    Refusals refusals;
    check_libraries_exist(planned, refusals);
    check_tls_files(planned, data_directory, refusals);
    refusals.raise();
}

bool has_locale(const std::string &name) {
    const locale_t locale = ::newlocale(LC_COLLATE_MASK | LC_CTYPE_MASK, name.c_str(), nullptr);
    if (locale != nullptr)
        ::freelocale(locale);
    return locale != nullptr;
}

std::vector<std::string> missing_locales(Session &source) {
    const Answer used = source.ask(
        "SELECT name, pg_catalog.string_agg(DISTINCT datname::text, ', ') AS databases,"
        " pg_catalog.bool_or(datname = 'postgres') AS needed"
        " FROM pg_catalog.pg_database, pg_catalog.unnest(ARRAY[datcollate, datctype]) name GROUP BY name ORDER BY 1");
    std::vector<std::string> texts;
    for (std::size_t row = 0; row < used.rows(); row++) {
        if (has_locale(used.text(row, "name")))
            continue;
        texts.push_back("this host lacks the locale \"" + used.text(row, "name") +
                        "\", so these databases cannot be opened here: " + used.text(row, "databases"));
        if (used.is_true(row, "needed"))
            throw Failure(texts.back(), locale_hint);
    }
    return texts;
}

void warn_of_missing_locales(Session &source) {
    for (const std::string &text : missing_locales(source))
        std::cerr << "WARNING:  " << text << "\nHINT:  " << locale_hint << "\n";
}

void compare_software(Session &source) {
    warn_of_missing_locales(source);
    compare_extensions(source);
}

} // namespace pg_ha::cli
