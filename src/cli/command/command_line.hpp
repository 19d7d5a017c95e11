// SPDX-License-Identifier: PostgreSQL
//
// The command line of one subcommand. The subcommand declares its options here, and gets both the parser and the text
// of --help from that declaration.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace pg_ha::cli {

// The work of a subcommand whose command line is valid. Returns the exit status, or throws Failure.
using Action = std::function<int()>;

// Thrown instead of an Action for --help and --version.
struct HelpText {
    std::string text;
};

// The parts of --help besides the options.
struct Help {
    std::string description;
    std::vector<std::string> usage; // each line without "pg_hactl NAME "
    std::string exit_status;
};

// Throws Failure with exit_misused and a hint to read the help of `subcommand`, or the overview if that is empty.
[[noreturn]] void misuse(const std::string &text, const std::string &subcommand);

// An option is named "long" or "long,s". Its target must stay alive until parse() has returned, and keeps its value
// if the option is not given.
class CommandLine {
public:
    CommandLine(std::string name, std::vector<std::string> arguments);
    ~CommandLine();
    CommandLine(const CommandLine &) = delete;
    CommandLine &operator=(const CommandLine &) = delete;
    CommandLine(CommandLine &&) = delete;
    CommandLine &operator=(CommandLine &&) = delete;

    // The help lists the following options under this heading.
    void section(const char *heading);

    void flag(const char *name, bool &target, const char *help);

    // Value is std::string, unsigned, double or, for an option that can be repeated, std::vector<std::string>.
    template <class Value> void option(const char *name, const char *value_name, Value &target, const char *help);

    // The next argument that is not an option. It may be missing.
    void operand(const char *name, std::string &target);

    // All remaining arguments that are not options.
    void operands(const char *name, std::vector<std::string> &target);

    // Fills the targets. Throws HelpText for --help, and Failure with exit_misused for a syntax error.
    void parse(const Help &help);

    // After parse(): whether the option with this long name was given a value.
    [[nodiscard]] bool given(const std::string &name) const;

    [[noreturn]] void misuse(const std::string &text) const;

private:
    struct Parser;

    std::string name_;
    std::vector<std::string> arguments_;
    std::unique_ptr<Parser> parser_;
};

// The path from the root directory as PostgreSQL writes it: without ".", ".." and a trailing slash.
std::string absolute(const std::string &path);

// As absolute(), but an empty path stays empty.
std::string absolute_if_given(const std::string &path);

} // namespace pg_ha::cli
