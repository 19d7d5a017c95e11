// SPDX-License-Identifier: PostgreSQL
#include "command_line.hpp"

#include "command_line_parts.hpp"
#include "core/version.hpp"
#include "net/addresses.hpp"

namespace pg_ha::cli {

namespace {

constexpr const char *overview = R"(pg_hactl looks after clusters of pg_ha.

Usage:
  pg_hactl create     [--dry-run] [OPTION]...
  pg_hactl join       HOST [--dry-run] [OPTION]...
  pg_hactl run        [OPTION]...
  pg_hactl status     [-d CONNINFO] [--json]
  pg_hactl watch      [-d CONNINFO] [--interval SECONDS] [--json]
  pg_hactl doctor     [-D DIRECTORY] [--json]
  pg_hactl events     [-d CONNINFO] [--since TIME] [--json]
  pg_hactl switchover [-d CONNINFO] [--to NAME] [--dry-run]
  pg_hactl restart    --rolling [-d CONNINFO] [OPTION]...
  pg_hactl drill      -d CONNINFO [--kill COMMAND]
  pg_hactl site       switchover|failover -d CONNINFO --to NAME,...
  pg_hactl pause      [-d CONNINFO]
  pg_hactl resume     [-d CONNINFO]
  pg_hactl fence      [-d CONNINFO] NAME [--reason TEXT]
  pg_hactl unfence    [-d CONNINFO] NAME
  pg_hactl remove     [-d CONNINFO] NAME
  pg_hactl set        [-d CONNINFO] [NAME=VALUE]
  pg_hactl invite     [-D DIRECTORY]
  pg_hactl clone      -D DIRECTORY --from CONNINFO --node-name NAME [OPTION]...
  pg_hactl haproxy    [-d CONNINFO] [--https]
  pg_hactl uri        [-d CONNINFO] [--json]
  pg_hactl diverged   list|show [NAME] [OPTION]...
  pg_hactl observed   [-D DIRECTORY] [--json]

"pg_hactl SUBCOMMAND --help" tells more.

Exit status: 0 done (status: healthy), 1 failed (status: degraded), 2 no primary,
3 no server could be asked, 4 wrong command line.
)";

Command parse_status(const std::vector<std::string> &arguments, StatusMode mode) {
    const bool watch = mode == StatusMode::watch;
    const std::string name = watch ? "watch" : "status";
    StatusCommand command;
    command.mode = mode;
    std::string conninfo;
    options::options_description known("Options");
    known.add_options()("dbname,d", options::value(&conninfo)->value_name("CONNINFO"),
                        "any members, e.g. \"host=db1,db2,db3 user=postgres\"; the environment's by default")(
        "json", options::bool_switch(&command.options.json), "one JSON object, with all columns of ha_cluster, ha_members and ha_fitness");
    if (watch)
        known.add_options()("interval,n", options::value(&command.options.interval)->value_name("SECONDS"),
                            "between two looks (default: 2)")(
            "count", options::value(&command.options.count)->value_name("N"), "end after so many looks");
    known.add_options()("help", "show this text");
    const auto given = parse(arguments, known, {}, name);
    if (given.contains("help"))
        return HelpText{help("pg_hactl " + name + " shows the cluster as its members see it" +
                                 (watch ? ", again and again" : "") + ".\n\nUsage: pg_hactl " + name + " [OPTION]...\n",
                             known) +
                        "\nExit status: 0 healthy, 1 degraded, 2 no primary, 3 no member could be asked, 4 wrong command line.\n"};
    if (!(command.options.interval >= 0.1 && command.options.interval <= 86400))
        misuse("the interval must be between 0.1 and 86400 seconds", name);
    command.options.conninfo = Conninfo(conninfo);
    return command;
}

struct OrderWords {
    const char *name, *usage, *text;
    Order order;
};
constexpr OrderWords orders[] = {
    {"switchover", "[--to NAME] [--dry-run]",
     "pg_hactl switchover makes a standby the primary, by default the one with the highest priority and the most WAL replayed.\n"
     "Nothing is lost; the old primary becomes a standby, and its sessions end.  Waits until the new one accepts writes.",
     Order::switchover},
    {"pause", "",
     "pg_hactl pause: no automatic failover from now on, until \"pg_hactl resume\".  The primary goes on.", Order::pause},
    {"resume", "", "pg_hactl resume ends what \"pg_hactl pause\" began.", Order::resume},
    {"fence", "NAME [--reason TEXT]",
     "pg_hactl fence takes a standby out of play, until \"pg_hactl unfence\" and over every restart: it answers no client but\n"
     "superusers and pg_monitor, no commit waits for it, and it never becomes the primary.  It keeps its data, its place and its vote.",
     Order::fence},
    {"unfence", "NAME", "pg_hactl unfence ends what \"pg_hactl fence\" began.", Order::unfence},
    {"remove", "NAME",
     "pg_hactl remove: the cluster forgets a member that is gone for good.  Refused while it is heard: stop it first.",
     Order::remove},
    {"set", "[NAME=VALUE]",
     "pg_hactl set changes a setting of the whole cluster, such as lease_duration=3s; without one it shows them all.", Order::set},
};

Command parse_order(const std::vector<std::string> &arguments, const OrderWords &words) {
    OrderOptions order;
    order.order = words.order;
    std::string conninfo;
    options::options_description known("Options");
    known.add_options()("dbname,d", options::value(&conninfo)->value_name("CONNINFO"),
                        "any members, e.g. \"host=db1,db2,db3 user=postgres\"; the primary is found through them");
    if (words.order == Order::switchover)
        known.add_options()("to", options::value(&order.name)->value_name("NAME"), "hand over to this member")(
            "dry-run", options::bool_switch(&order.dry_run), "only say who would take over, what stands in the way, and what clients would feel");
    if (words.order == Order::fence)
        known.add_options()("reason", options::value(&order.reason)->value_name("TEXT"), "shown wherever the fence is");
    known.add_options()("help", "show this text");
    options::options_description all;
    options::positional_options_description positional;
    all.add(known);
    const bool names_member = words.order == Order::fence || words.order == Order::unfence || words.order == Order::remove;
    if (names_member || words.order == Order::set) {
        all.add_options()("name", options::value(&order.name));
        positional.add("name", 1);
    }
    const auto given = parse(arguments, all, positional, words.name);
    if (given.contains("help"))
        return HelpText{help(std::string(words.text) + "\nThe role must be a superuser, or one that may execute the function behind it.\n\n" +
                                 "Usage: pg_hactl " + words.name + " [-d CONNINFO] " + words.usage + "\n",
                             known) +
                        "\nExit status: 0 done, 1 refused or failed, 2 there is no primary, 3 no server could be asked,\n"
                        "4 wrong command line.\n"};
    if (names_member && order.name.empty())
        misuse("no member was named", words.name);
    if (words.order == Order::set && !order.name.empty() && order.name.find('=') == std::string::npos)
        misuse("write NAME=VALUE, such as lease_duration=3s", words.name);
    if (given.contains("to") && order.name.empty())
        misuse("the name of the member is empty", words.name);
    order.conninfo = Conninfo(conninfo);
    return order;
}

Command parse_restart(const std::vector<std::string> &arguments) {
    RollingOptions rolling;
    std::string conninfo;
    bool is_rolling = false;
    options::options_description known("Options");
    known.add_options()("rolling", options::bool_switch(&is_rolling), "one after the other (required: there is no other way)")(
        "dbname,d", options::value(&conninfo)->value_name("CONNINFO"),
        "any members, e.g. \"host=db1,db2,db3 user=postgres\"; the role must be let in by each of them")(
        "command", options::value(&rolling.command)->value_name("COMMAND"),
        "restarts one server, for the shell; {host}, {port} and {name} stand for its own. Without it you are told when to restart which")(
        "all", options::bool_switch(&rolling.all), "also servers that need no restart")(
        "accept-slot-loss", options::bool_switch(&rolling.lose_slots), "switch over although that ends logical replication slots")(
        "patience", options::value(&rolling.patience)->value_name("SECONDS"), "for each to come back (default: 600)")(
        "dry-run", options::bool_switch(&rolling.dry_run), "only say what would be done")("help", "show this text");
    const auto given = parse(arguments, known, {}, "restart");
    if (given.contains("help"))
        return HelpText{help("pg_hactl restart --rolling restarts the servers that run a replaced PostgreSQL or pg_ha, or have a new value of a\n"
                             "setting that needs it: standbys one by one, then a switchover, then the old primary.  It stops at the first that\n"
                             "does not come back; called again it goes on.  The role needs pg_monitor and the right to ha_switchover().\n\n"
                             "Usage: pg_hactl restart --rolling [-d CONNINFO] --command 'ssh {host} systemctl restart postgresql@15-main'\n",
                             known) +
                        "\nExit status: 0 done, 1 failed, 2 there is no primary, 3 a server could not be asked, 4 wrong command line.\n"};
    if (!is_rolling)
        misuse("--rolling is missing", "restart");
    rolling.conninfo = Conninfo(conninfo);
    return rolling;
}

Command parse_site(const std::vector<std::string> &arguments) {
    SiteOptions site;
    std::string what, to, conninfo;
    options::options_description known("Options");
    known.add_options()("dbname,d", options::value(&conninfo)->value_name("CONNINFO"), "servers of both sites, e.g. \"host=db1,db2,db3,db4 user=postgres\" (required)")(
        "to", options::value(&to)->value_name("NAME,..."), "the servers of the site that shall lead: three or more, or two and a witness (required)")(
        "accept-data-loss", options::bool_switch(&site.accept_data_loss), "failover: what the lost site alone has is lost")("help", "show this text");
    options::options_description all;
    all.add(known).add_options()("what", options::value(&what));
    if (parse(arguments, all, options::positional_options_description().add("what", 1), "site").contains("help"))
        return HelpText{help("pg_hactl site lets the servers of one site lead a cluster that stands at two.  Only they vote (pg_ha.voter); the others follow.\n"
                             "switchover loses nothing.  failover is for when the site that leads is lost; without --accept-data-loss it only says the price.\n"
                             "Called again it goes on where it stopped.  The role may set pg_ha.voter by ALTER SYSTEM, and reload.\n\n"
                             "Usage: pg_hactl site switchover -d CONNINFO --to NAME,...\n"
                             "       pg_hactl site failover -d CONNINFO --to NAME,... [--accept-data-loss]\n",
                             known) +
                        "\nExit status: 0 done, 1 failed or refused, 2 there is no primary, 3 no server could be asked, 4 wrong command line.\n"};
    if (what != "switchover" && what != "failover")
        misuse(what.empty() ? "\"switchover\" or \"failover\" is missing" : "\"" + what + "\" is neither \"switchover\" nor \"failover\"", "site");
    site.order = what == "failover" ? SiteOrder::failover : SiteOrder::switchover;
    if (site.accept_data_loss && site.order == SiteOrder::switchover)
        misuse("a switchover loses no data, so there is none to accept", "site");
    for (const std::string &name : split_list(to))
        site.to.insert(name);
    if (site.to.empty() || conninfo.empty())
        misuse(conninfo.empty() ? "the servers were not named (-d)" : "the servers that shall lead were not named (--to)", "site");
    site.conninfo = Conninfo(conninfo);
    return site;
}

Command parse_diverged(const std::vector<std::string> &arguments) {
    DivergedOptions diverged;
    std::string what, conninfo;
    options::options_description known("Options");
    known.add_options()("pgdata,D", options::value(&diverged.data_directory)->value_name("DIRECTORY"),
                        "data directory of the server; its state directory is the same name with .pg_ha")(
        "state-directory", options::value(&diverged.state_directory)->value_name("DIRECTORY"), "if pg_ha.state_directory is set")(
        "dbname,d", options::value(&conninfo)->value_name("CONNINFO"), "a server to ask for the names of tables")(
        "records", options::bool_switch(&diverged.records), "every record, as pg_waldump prints it")(
        "json", options::bool_switch(&diverged.json), "for programs")("help", "show this text");
    options::options_description all;
    all.add(known).add_options()("what", options::value(&what))("name", options::value(&diverged.name));
    const auto given = parse(arguments, all, options::positional_options_description().add("what", 1).add("name", 1), "diverged");
    if (given.contains("help"))
        return HelpText{help("pg_hactl diverged shows WAL that a server had and its cluster has not: it was set aside\n"
                             "when the server was rewound or cloned anew.  Run it on that server, as the server's user.\n\n"
                             "Usage: pg_hactl diverged list (-D DIRECTORY | --state-directory DIRECTORY) [OPTION]...\n"
                             "       pg_hactl diverged show [NAME] (-D DIRECTORY | --state-directory DIRECTORY) [OPTION]...\n\n"
                             "show: NAME as in list; the newest if there is none.\n",
                             known) +
                        "\nExit status: 0 done, 1 failed, 3 a server could not be asked, 4 wrong command line.\n"};
    if (what != "list" && what != "show")
        misuse(what.empty() ? "\"list\" or \"show\" is missing" : "\"" + what + "\" is neither \"list\" nor \"show\"", "diverged");
    diverged.show = what == "show";
    if (!diverged.show && (!diverged.name.empty() || diverged.records))
        misuse("a name and --records belong to \"show\"", "diverged");
    if (diverged.records && diverged.json)
        misuse("--records and --json exclude each other", "diverged");
    if (diverged.state_directory.empty()) {
        if (diverged.data_directory.empty())
            misuse("no server was given (-D or --state-directory)", "diverged");
        diverged.state_directory = absolute(diverged.data_directory) + ".pg_ha";
    }
    if (given.contains("dbname"))
        diverged.conninfo = Conninfo(conninfo);
    return diverged;
}

Command parse_doctor(const std::vector<std::string> &arguments) {
    DoctorOptions doctor;
    options::options_description known("Options");
    known.add_options()("pgdata,D", options::value(&doctor.directory)->value_name("DIRECTORY"),
                        "data directory of the server (default: that of Debian's cluster)")(
        "json", options::bool_switch(&doctor.json), "for programs")("help", "show this text");
    if (parse(arguments, known, {}, "doctor").contains("help"))
        return HelpText{help("pg_hactl doctor looks for what is wrong with the server on this host and with its cluster, and for what will hurt\n"
                             "at the next failover.  Each line has its cure.  It changes nothing, and works while the server is down, too.\n\n"
                             "Usage: pg_hactl doctor [-D DIRECTORY] [--json]\n",
                             known) +
                        "\nExit status: 0 nothing to mend, 1 something, 4 wrong command line.\n"};
    if (!doctor.directory.empty())
        doctor.directory = absolute(doctor.directory);
    return doctor;
}

Command parse_observed_options(const std::vector<std::string> &arguments) {
    ObservedOptions observed;
    options::options_description known("Options");
    known.add_options()("pgdata,D", options::value(&observed.directory)->value_name("DIRECTORY"),
                        "data directory of the server (default: that of Debian's cluster)")(
        "json", options::bool_switch(&observed.json), "one JSON object a line")("help", "show this text");
    if (parse(arguments, known, {}, "observed").contains("help"))
        return HelpText{help("pg_hactl observed tells of a server with pg_ha.mode = observe, which another tool rules: each loss of the primary, what\n"
                             "pg_ha would have done, and what was done.\n\n"
                             "Usage: pg_hactl observed [-D DIRECTORY] [--json]\n",
                             known) +
                        "\nExit status: 0 done, 1 nothing was observed, 4 wrong command line.\n"};
    if (!observed.directory.empty())
        observed.directory = absolute(observed.directory);
    return observed;
}

Command parse_drill(const std::vector<std::string> &arguments) {
    DrillOptions drill;
    std::string conninfo;
    options::options_description known("Options");
    known.add_options()("dbname,d", options::value(&conninfo)->value_name("CONNINFO"),
                        "all servers, e.g. \"host=db1,db2,db3 user=operator\" (required)")(
        "kill", options::value(&drill.kill)->value_name("COMMAND"),
        "kill the primary by this instead of handing over; {host}, {port} and {name} stand for its own")("help", "show this text");
    if (parse(arguments, known, {}, "drill").contains("help"))
        return HelpText{help("pg_hactl drill practises a failover: it hands over to another server and back, while a client writes into a table of its\n"
                             "own.  Then it says for how long that could not write, which errors it got, and whether each server has every\n"
                             "acknowledged row.  Sessions of the primary end twice.  The role needs pg_monitor, the right to ha_switchover(), and\n"
                             "to make a table in the schema public.\n\n"
                             "Usage: pg_hactl drill -d CONNINFO >report\n"
                             "       pg_hactl drill -d CONNINFO --kill 'ssh {host} systemctl kill -s KILL postgresql@15-main' >report\n",
                             known) +
                        "\nExit status: 0 passed, 1 failed or refused, 2 there is no primary, 3 no server could be asked, 4 wrong command line.\n"};
    if (conninfo.empty())
        misuse("the servers were not named (-d)", "drill");
    drill.conninfo = Conninfo(conninfo);
    return drill;
}

Command parse_haproxy(const std::vector<std::string> &arguments) {
    HaproxyOptions haproxy;
    std::string conninfo;
    options::options_description known("Options");
    known.add_options()("dbname,d", options::value(&conninfo)->value_name("CONNINFO"),
                        "any members, e.g. \"host=db1,db2,db3 user=postgres\"")(
        "https", options::bool_switch(&haproxy.https), "the servers have pg_ha.http_ssl on")("help", "show this text");
    if (parse(arguments, known, {}, "haproxy").contains("help"))
        return HelpText{help("pg_hactl haproxy prints a configuration for HAProxy: port 5000 leads to the primary, port 5001 to\n"
                             "the standbys.  The servers have to answer checks: pg_ha.http_port.\n\n"
                             "Usage: pg_hactl haproxy [-d CONNINFO] [--https] >/etc/haproxy/haproxy.cfg\n",
                             known) +
                        "\nExit status: 0 done, 1 a member has no HTTP port, 3 no member could be asked, 4 wrong command line.\n"};
    haproxy.conninfo = Conninfo(conninfo);
    return haproxy;
}

Command parse_uri(const std::vector<std::string> &arguments) {
    UriOptions uri;
    std::string conninfo;
    options::options_description known("Options");
    known.add_options()("dbname,d", options::value(&conninfo)->value_name("CONNINFO"),
                        "any members, e.g. \"host=db1,db2,db3 user=postgres\"")(
        "json", options::bool_switch(&uri.json), "one JSON object, with \"writes\" and \"reads\"")("help", "show this text");
    if (parse(arguments, known, {}, "uri").contains("help"))
        return HelpText{help("pg_hactl uri prints two connection strings for libpq and what is built on it: one leads to the primary, the other\n"
                             "to a standby, or to the primary while there is none.  Each names all servers.  Add user and database:\n"
                             "postgresql://USER@db1:5432,db2:5432/DATABASE?...\n\n"
                             "Usage: pg_hactl uri [-d CONNINFO] [--json]\n",
                             known) +
                        "\nExit status: 0 done, 1 the server belongs to no cluster, 3 no member could be asked, 4 wrong command line.\n"};
    uri.conninfo = Conninfo(conninfo);
    return uri;
}

Command parse_events(const std::vector<std::string> &arguments) {
    EventsOptions events;
    std::string conninfo;
    options::options_description known("Options");
    known.add_options()("dbname,d", options::value(&conninfo)->value_name("CONNINFO"),
                        "the members to ask, e.g. \"host=db1,db2,db3 user=postgres\"; the environment's by default")(
        "since", options::value(&events.since)->value_name("TIME"), "a time, or how long ago: '2 hours'; all by default")(
        "json", options::bool_switch(&events.json), "one JSON object a line, with all columns of ha_events")("help", "show this text");
    if (parse(arguments, known, {}, "events").contains("help"))
        return HelpText{help("pg_hactl events shows what has happened, as each member saw it, oldest first.\n\n"
                             "Usage: pg_hactl events [-d CONNINFO] [--since '2 hours'] [--json]\n",
                             known) +
                        "\nExit status: 0 done, 3 no member could be asked, 4 wrong command line.\n"};
    events.conninfo = Conninfo(conninfo);
    return events;
}

} // namespace

Command parse_command_line(const std::vector<std::string> &arguments) {
    if (arguments.empty())
        misuse("no subcommand was given", "");
    const std::string &name = arguments.front();
    const std::vector<std::string> rest(arguments.begin() + 1, arguments.end());
    if (name == "--help")
        return HelpText{overview};
    if (name == "--version")
        return HelpText{std::string("pg_hactl (pg_ha) ") + library_version + "\n"};
    if (name == "create")
        return parse_create(rest);
    if (name == "join")
        return parse_join(rest);
    if (name == "run")
        return parse_container(rest);
    if (name == "invite")
        return parse_invite(rest);
    if (name == "status")
        return parse_status(rest, StatusMode::once);
    if (name == "watch")
        return parse_status(rest, StatusMode::watch);
    if (name == "doctor")
        return parse_doctor(rest);
    if (name == "drill")
        return parse_drill(rest);
    if (name == "events")
        return parse_events(rest);
    if (name == "clone")
        return parse_clone(rest);
    if (name == "haproxy")
        return parse_haproxy(rest);
    if (name == "uri")
        return parse_uri(rest);
    if (name == "diverged")
        return parse_diverged(rest);
    if (name == "site")
        return parse_site(rest);
    if (name == "observed")
        return parse_observed_options(rest);
    if (name == "restart")
        return parse_restart(rest);
    for (const OrderWords &words : orders)
        if (name == words.name)
            return parse_order(rest, words);
    misuse("there is no subcommand \"" + name + "\"", "");
}

} // namespace pg_ha::cli
