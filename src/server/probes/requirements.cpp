// SPDX-License-Identifier: PostgreSQL
#include "requirements.hpp"

#include "os/descriptor.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <clocale>
#include <csignal>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr unsigned locale_checks_skipped_max = 30;
constexpr unsigned locale_timeout_s = 5;

template <class Body> void for_each_part(std::string_view text, char separator, const Body &body) {
    while (!text.empty()) {
        const std::string_view part = text.substr(0, text.find(separator));
        text.remove_prefix(std::min(part.size() + 1, text.size()));
        if (!part.empty())
            body(part);
    }
}

template <class Body> void for_each_requirement(std::string_view list, const Body &body) {
    for_each_part(list, '\n', [&body](std::string_view line) { body(Requirement{line.front()}, line.substr(1)); });
}

// An error that says nothing about the file, such as ENOMEM, counts as success.
bool may_be_readable(const std::string &path) {
    return access(path.c_str(), R_OK) == 0 || (errno != ENOENT && errno != ENOTDIR && errno != EACCES);
}

std::string expand_macro(std::string_view path, std::string_view macro, const std::string &value) {
    return path.starts_with(macro) ? value + std::string(path.substr(macro.size())) : std::string(path);
}

bool has_extension(std::string_view name, const Installation &installation) {
    bool found = false;
    for_each_part("$system:" + installation.control_path, ':', [&](std::string_view entry) {
        const std::string share = expand_macro(entry, "$system", installation.share_directory);
        found = found || may_be_readable(share + "/extension/" + std::string(name) + ".control");
    });
    return found;
}

// PostgreSQL 18 searches the path for a name in $libdir, too.
bool has_library(std::string_view name, const Installation &installation) {
    const auto exists = [](const std::string &path) { return may_be_readable(path + ".so") || may_be_readable(path); };
    if (name.starts_with('/'))
        return exists(std::string(name));
    const std::string file = expand_macro(name, "$libdir/", "");
    bool found = false;
    for_each_part("$libdir:" + installation.library_path, ':', [&](std::string_view entry) {
        found = found || exists(expand_macro(entry, "$libdir", installation.library_directory) + "/" + file);
    });
    return found;
}

// Changes when a locale is installed or removed.
std::string locale_files_state() {
    std::string state;
    for (const char *path : {"/usr/lib/locale", "/usr/lib/locale/locale-archive"})
        if (struct stat file = {}; stat(path, &file) == 0)
            state += std::to_string(file.st_ctim.tv_sec) + "." + std::to_string(file.st_ctim.tv_nsec) + "\n";
    return state;
}

// Returns '1' or '0' for each locale, or fewer characters after a failure.
//
// The C library caches what it has and has not found. A new process sees what a new backend would see.
std::string try_locales(const std::vector<std::string> &locales) {
    std::array<int, 2> ends{};
    if (pipe2(ends.data(), O_CLOEXEC) != 0)
        return "";
    const Fd from_child(ends[0]);
    const pid_t child = fork();
    if (child == 0) {
        (void)signal(SIGALRM, [](int) { _exit(0); });
        alarm(locale_timeout_s);
        for (const std::string &name : locales) {
            const bool loads = newlocale(LC_COLLATE_MASK | LC_CTYPE_MASK, name.c_str(), nullptr) != nullptr;
            const bool lacks_resources = !loads && (errno == ENOMEM || errno == EMFILE || errno == ENFILE);
            if (lacks_resources || write(ends[1], loads ? "1" : "0", 1) != 1)
                break;
        }
        _exit(0);
    }
    close(ends[1]);
    if (child < 0)
        return "";
    waitpid(child, nullptr, 0);
    std::string answers(locales.size(), '\0');
    answers.resize(static_cast<std::size_t>(std::max<ssize_t>(read(ends[0], answers.data(), answers.size()), 0)));
    return answers;
}

Finding missing_requirement(Requirement kind, std::string_view name) {
    const std::string rest = " \"" + std::string(name) + "\", which a database uses";
    if (kind == Requirement::icu)
        return {Defect::missing_locale, "was built without ICU, which a database uses"};
    if (kind == Requirement::locale)
        return {Defect::missing_locale, "lacks the locale" + rest};
    if (kind == Requirement::library)
        return {Defect::missing_extension, "lacks the library" + rest};
    return {Defect::missing_extension, "lacks the extension" + rest};
}

} // namespace

void add_requirement(std::span<char> list, Requirement kind, std::string_view name) {
    const std::string_view text = list.data();
    bool known = kind == Requirement::locale && (name == "C" || name == "POSIX" || name.empty());
    for_each_requirement(text, [&](Requirement other_kind, std::string_view other_name) {
        known = known || (other_kind == kind && other_name == name);
    });
    if (known || name.find('\n') != std::string_view::npos || text.size() + name.size() + 3 > list.size())
        return;
    char *end = &list[text.size()];
    *end++ = static_cast<char>(kind);
    end = std::ranges::copy(name, end).out;
    *end++ = '\n';
    *end = '\0';
}

void add_requirements(std::span<char> list, std::string_view other_list) {
    for_each_requirement(other_list,
                         [list](Requirement kind, std::string_view name) { add_requirement(list, kind, name); });
}

// A fork is too expensive for every check, so it is skipped while all locales load and their files are unchanged.
void RequirementChecker::check_locales(const std::vector<std::string> &locales) {
    std::string inputs = locale_files_state();
    for (const std::string &name : locales)
        inputs += name + "\n";
    if (inputs == locale_inputs_ && missing_locales_.empty() && ++skipped_ < locale_checks_skipped_max)
        return;
    const std::string answers = try_locales(locales);
    if (answers.size() != locales.size())
        return;
    locale_inputs_ = inputs;
    skipped_ = 0;
    missing_locales_.clear();
    for (std::size_t i = 0; i < locales.size(); i++)
        if (answers[i] == '0')
            missing_locales_.insert(locales[i]);
}

RequirementCheck RequirementChecker::check(std::string_view list, const Installation &installation) {
    std::vector<std::string> locales;
    for_each_requirement(list, [&locales](Requirement kind, std::string_view name) {
        if (kind == Requirement::locale)
            locales.emplace_back(name);
    });
    if (!locales.empty())
        check_locales(locales);

    RequirementCheck result;
    for_each_requirement(list, [&](Requirement kind, std::string_view name) {
        const bool missing = (kind == Requirement::extension && !has_extension(name, installation)) ||
                             (kind == Requirement::library && !has_library(name, installation)) ||
                             (kind == Requirement::locale && missing_locales_.contains(name)) ||
                             (kind == Requirement::icu && !installation.has_icu);
        if (!missing) {
            result.present.append(1, static_cast<char>(kind)).append(name).append("\n");
            return;
        }
        Finding finding = missing_requirement(kind, name);
        if (std::ranges::count(result.findings, finding.defect, &Finding::defect) == 0)
            result.findings.push_back(std::move(finding));
    });
    return result;
}

} // namespace pg_ha
