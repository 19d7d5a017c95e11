// SPDX-License-Identifier: PostgreSQL
//
// The table of subcommands, and the options of each. No Action of a real subcommand is run.
#include "cli/member/clone.hpp"
#include "cli/member/join.hpp"
#include "cli/subcommands.hpp"
#include "client/failure.hpp"

#include <gtest/gtest.h>

#include <array>
#include <iterator>
#include <sstream>

namespace pg_ha::cli {
namespace {

std::vector<std::string> words_of(const std::string &text) {
    std::istringstream in(text);
    return {std::istream_iterator<std::string>(in), {}};
}

// The message with which the command line is refused, or empty.
std::string refusal(const std::vector<std::string> &arguments, std::span<const Subcommand> table = subcommands()) {
    try {
        dispatch(table, arguments);
    } catch (const Failure &failure) {
        EXPECT_EQ(failure.status(), exit_misused);
        EXPECT_NE(failure.hint(), "");
        return failure.what();
    }
    return "";
}

std::string help_of(const std::string &words, std::span<const Subcommand> table = subcommands()) {
    try {
        dispatch(table, words_of(words + " --help"));
    } catch (const HelpText &help) {
        return help.text;
    }
    return "";
}

// A subcommand that exits with `status`, plus 100 if it was given an operand.
template <int status> Action exits_with(CommandLine &line) {
    std::string operand;
    line.operand("name", operand);
    line.parse({.description = "A test.", .usage = {"[NAME]"}, .exit_status = "any."});
    return [operand] { return status + (operand.empty() ? 0 : 100); };
}

constexpr std::array<Subcommand, 4> nested = {{
    {"config show", exits_with<1>, "Show"},
    {"config set", exits_with<2>, "Set"},
    {"backup", exits_with<3>, "Take"},
    {"backup list", exits_with<4>, "List"},
}};

TEST(Subcommands, LongestNameWins) {
    EXPECT_EQ(dispatch(nested, words_of("config show"))(), 1);
    EXPECT_EQ(dispatch(nested, words_of("config set show"))(), 102);
    EXPECT_EQ(dispatch(nested, words_of("backup"))(), 3);
    EXPECT_EQ(dispatch(nested, words_of("backup lis"))(), 103);
    EXPECT_EQ(dispatch(nested, words_of("backup list"))(), 4);
}

TEST(Subcommands, GroupListsItsMembers) {
    EXPECT_NE(help_of("config", nested).find(":\n  pg_hactl config show  Show\n  pg_hactl config set   Set\n\n"),
              std::string::npos);
    EXPECT_NE(help_of("config set", nested).find("Usage: pg_hactl config set [NAME]"), std::string::npos);
    EXPECT_EQ(refusal({"config"}, nested), "no subcommand was given");
    EXPECT_EQ(refusal({"config", "sho"}, nested), "there is no subcommand \"config sho\"");
}

TEST(Subcommands, EachHasHelpAndIsInTheOverview) {
    for (const Subcommand &subcommand : subcommands()) {
        const std::string name(subcommand.name);
        EXPECT_EQ(help_of("").find("\n  pg_hactl " + name + "  ") == std::string::npos, subcommand.summary.empty())
            << name;
        EXPECT_NE(help_of(name).find("Usage: pg_hactl " + name + " "), std::string::npos) << name;
        EXPECT_NE(help_of(name).find("\nExit status: "), std::string::npos) << name;
    }
}

TEST(Subcommands, OverviewHasTasksAndNoInternalCommand) {
    EXPECT_NE(help_of("").find("\n\nAfter a failure:\n  pg_hactl failover "), std::string::npos);
    for (const char *internal : {"restore step", "upgrade step", "backup record", "prepare"})
        EXPECT_EQ(help_of("").find(internal), std::string::npos) << internal;
    EXPECT_NE(help_of("restore").find("\nAfter the loss of all hosts:\n  --all-hosts-lost"), std::string::npos);
}

TEST(Subcommands, HelpIsAlsoAWord) {
    for (const std::string name : {"", "restore", "backup", "backup now"})
        try {
            dispatch(subcommands(), words_of("help " + name));
            ADD_FAILURE() << name;
        } catch (const HelpText &help) {
            EXPECT_EQ(help.text, help_of(name));
        }
}

TEST(Subcommands, TypoGetsTheNearestName) {
    const auto hint_for = [](const char *line) {
        try {
            dispatch(subcommands(), words_of(line));
        } catch (const Failure &failure) {
            return failure.hint();
        }
        return std::string();
    };
    EXPECT_EQ(hint_for("stauts"), "Perhaps you meant \"pg_hactl status\".");
    EXPECT_EQ(hint_for("swichover --to db2"), "Perhaps you meant \"pg_hactl switchover\".");
    EXPECT_EQ(hint_for("backups now"), "Perhaps you meant \"pg_hactl backup\".");
    EXPECT_EQ(hint_for("backup lst"), "Perhaps you meant \"pg_hactl backup list\".");
    EXPECT_EQ(hint_for("migrate"), "Try \"pg_hactl --help\".");
}

TEST(Options, Clone) {
    CommandLine line("clone", words_of("-D /data/ --from host=db1 --node-name db4 --port=5433 -c work_mem=4MB "
                                       "-T /a=/b/ -T/c=/d --rate 10M"));
    const CloneOptions clone = parse_clone(line);
    EXPECT_EQ(clone.directory, "/data");
    EXPECT_EQ(clone.from.get("host"), "db1");
    EXPECT_EQ(clone.settings, (Settings{{"pg_ha.node_name", "db4"}, {"port", "5433"}, {"work_mem", "4MB"}}));
    EXPECT_EQ(clone.mapping, (Settings{{"/a", "/b"}, {"/c", "/d"}}));
    EXPECT_EQ(clone.rate, "10M");
    EXPECT_FALSE(clone.restored || clone.check_only);
}

TEST(Options, JoinCopiesAsCloneDoes) {
    CommandLine line("join", words_of("db1:5433 --source db2 --rate 10M --tablespace-mapping=/a=/b --waldir /wal/"));
    const JoinOptions join = parse_join(line);
    EXPECT_EQ(join.seeds, (std::vector<Endpoint>{{"db1", 5433}}));
    EXPECT_EQ((std::vector{join.source, join.rate, join.wal_directory}), words_of("db2 10M /wal"));
    EXPECT_EQ(join.mapping, (Settings{{"/a", "/b"}}));
}

TEST(Options, RouterPortLeavesRoomForTheReadPort) {
    for (const std::string port : {"0", "1024", "65534"})
        EXPECT_EQ(refusal(words_of("create --router-port " + port)), "") << port;
    for (const std::string port : {"-1", "1023", "65535", "6432x"})
        EXPECT_NE(refusal(words_of("join db1 --router-port=" + port)), "") << port;
}

TEST(Options, ValidLinesAreAccepted) {
    for (const char *line :
         {"switchover", "switchover --to db2 -d host=db1", "switchover db2", "remove db3", "resume", "set", "set a=b",
          "diverged -D /data show", "site -d host=db1 --to a,b,c failover --accept-data-loss"})
        EXPECT_EQ(refusal(words_of(line)), "") << line;
}

TEST(Options, InvalidLinesAreRefused) {
    for (const char *line :
         {"", "dance", "clone --from host=x", "clone -D /data", "join db1 -T a=/b", "watch --interval 0",
          "status -d nonsense", "diverged -D /data", "diverged list", "diverged list -D /data --records", "remove",
          "remove db2 db3", "switchover db2 --to db3", "pause --to db2", "set lease_duration"})
        EXPECT_NE(refusal(words_of(line)), "") << line;
    for (const std::string more : {"--port 0", "--port 5432x", "--node db4", "-c novalue", "-c port=1 --port 2",
                                   "-T a=/b", "--restored --rate 1M"})
        EXPECT_NE(refusal(words_of("clone -D /data --from host=x " + more)), "") << more;
    EXPECT_NE(refusal({""}), "");
    EXPECT_NE(refusal({"remove", ""}), "");
    EXPECT_NE(refusal({"switchover", "--to", ""}), "");
}

} // namespace
} // namespace pg_ha::cli
