// SPDX-License-Identifier: PostgreSQL
#include "command_line.hpp"

#include "client/failure.hpp"

#include <boost/program_options/options_description.hpp>
#include <boost/program_options/parsers.hpp>
#include <boost/program_options/positional_options.hpp>
#include <boost/program_options/value_semantic.hpp>
#include <boost/program_options/variables_map.hpp>

#include <filesystem>
#include <sstream>

namespace pg_ha::cli {

namespace po = boost::program_options;

// Boost breaks a word that is longer than half of the width of the options' descriptions.
constexpr unsigned help_width = 100;
constexpr unsigned description_width = 66;

struct CommandLine::Parser {
    std::vector<po::options_description> sections = {po::options_description("Options", help_width, description_width)};
    po::options_description operands;
    po::positional_options_description positions;
    po::variables_map given;
};

void misuse(const std::string &text, const std::string &subcommand) {
    throw Failure(text, "Try \"pg_hactl" + (subcommand.empty() ? "" : " " + subcommand) + " --help\".", exit_misused);
}

CommandLine::CommandLine(std::string name, std::vector<std::string> arguments)
    : name_(std::move(name)), arguments_(std::move(arguments)), parser_(std::make_unique<Parser>()) {}

CommandLine::~CommandLine() = default;

void CommandLine::section(const char *heading) {
    parser_->sections.emplace_back(heading, help_width, description_width);
}

void CommandLine::flag(const char *name, bool &target, const char *help) {
    parser_->sections.back().add_options()(name, po::bool_switch(&target), help);
}

template <class Value>
void CommandLine::option(const char *name, const char *value_name, Value &target, const char *help) {
    parser_->sections.back().add_options()(name, po::value(&target)->value_name(value_name), help);
}

template void CommandLine::option(const char *, const char *, std::string &, const char *);
template void CommandLine::option(const char *, const char *, unsigned &, const char *);
template void CommandLine::option(const char *, const char *, double &, const char *);
template void CommandLine::option(const char *, const char *, std::vector<std::string> &, const char *);

void CommandLine::operand(const char *name, std::string &target) {
    parser_->operands.add_options()(name, po::value(&target));
    parser_->positions.add(name, 1);
}

void CommandLine::operands(const char *name, std::vector<std::string> &target) {
    parser_->operands.add_options()(name, po::value(&target));
    parser_->positions.add(name, -1);
}

void CommandLine::parse(const Help &help) {
    po::options_description options = parser_->sections.front();
    options.add_options()("help", "show this help");
    for (std::size_t index = 1; index < parser_->sections.size(); index++)
        options.add(parser_->sections[index]);
    po::options_description all;
    all.add(options).add(parser_->operands);
    try {
        // An abbreviated option would change its meaning when a later release adds one with the same prefix.
        const int style = po::command_line_style::unix_style & ~po::command_line_style::allow_guessing;
        po::command_line_parser parser(arguments_);
        po::store(parser.options(all).positional(parser_->positions).style(style).run(), parser_->given);
        po::notify(parser_->given);
    } catch (const po::error &error) {
        misuse(error.what());
    }
    if (!given("help"))
        return;
    std::ostringstream text;
    text << help.description << "\n\n";
    const char *prefix = "Usage: ";
    for (const std::string &usage : help.usage) {
        text << prefix << "pg_hactl " << name_ << " " << usage << "\n";
        prefix = "       ";
    }
    text << "\n";
    text << options << "\nExit status: " << help.exit_status << "\n";
    throw HelpText{text.str()};
}

bool CommandLine::given(const std::string &name) const {
    return parser_->given.contains(name) && !parser_->given[name].defaulted();
}

void CommandLine::misuse(const std::string &text) const { cli::misuse(text, name_); }

std::string absolute(const std::string &path) {
    std::string whole = path;
    if (!whole.starts_with('/')) {
        std::error_code error;
        whole = std::filesystem::current_path(error).string() + "/" + whole;
        if (error)
            throw Failure("could not determine the current directory: " + error.message());
    }
    whole = std::filesystem::path(whole).lexically_normal();
    while (whole.size() > 1 && whole.ends_with('/'))
        whole.pop_back();
    return whole;
}

std::string absolute_if_given(const std::string &path) { return path.empty() ? path : absolute(path); }

} // namespace pg_ha::cli
