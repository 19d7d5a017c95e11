// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl rotate: a new cluster secret and a new replication password on all members.
//
// Each changes in three rounds over the members: add the new value, prefer it, drop the others. A round starts only
// after all members have stored the previous one, so the command can stop anywhere without locking a member out.
// The values travel only over the peer port (net/member_request.hpp). The primary's SQL port gets a SCRAM verifier.
// --tls also takes three rounds: each server offers TLS, then requires it of the others, then refuses clear text.
#include "cli/cluster/command_lock.hpp"
#include "client/failure.hpp"
#include "client/wait.hpp"
#include "driver/password_file.hpp"
#include "cli/host/host_member.hpp"
#include "invitation.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "setup.hpp"

#include <algorithm>
#include <iostream>

namespace pg_ha::cli {

namespace {

constexpr std::chrono::seconds password_replay_timeout{10};
constexpr std::chrono::seconds reconnect_timeout{30};
constexpr const char *repeat_rotation = "No member is locked out. Fix the cause, and run the same command again.";

struct RotateOptions {
    std::string directory;
    bool secret = false;
    bool password = false;
    bool tls = false;
    bool dry_run = false;
    std::vector<std::string> without;
    std::string invitation;
};

// A witness that cannot replace its secret file itself.
struct ManualWitness {
    Member member;
    std::string file;
};

// Each list is sorted by name. Of two concurrent rotations, the first member therefore lets only one finish.
struct Rotation {
    HostMember host;
    Credentials credentials;
    std::vector<Member> included{};
    std::vector<Member> with_secret{};
    std::vector<ManualWitness> manual{};
    std::vector<Member> with_password{};
};

std::string names_and_addresses(const std::vector<Member> &members) {
    std::string text;
    for (const Member &member : members)
        text += (text.empty() ? "" : ", ") + member.name + " (" + address_text(member.peer) + ")";
    return text;
}

std::vector<Member> included_members(const HostMember &host, const std::vector<std::string> &without) {
    const Configuration &configuration = host.state.configuration;
    for (const std::string &name : without) {
        const Member *member = configuration.find(name);
        if (member == nullptr)
            throw Failure("the cluster has no member \"" + name + "\"", "\"pg_hactl status\" lists the members.");
        if (name == host.name() || member->id == configuration.recorded_by)
            throw Failure("the rotation cannot leave out " + name + ", which is " +
                              (name == host.name() ? "this member" : "the primary"),
                          "Nothing has been changed. Run the command on another member, or switch over first.");
    }
    std::vector<Member> included = host.members();
    std::erase_if(included, [&without](const Member &member) { return std::ranges::count(without, member.name) > 0; });
    std::ranges::sort(included, {}, &Member::name);
    if (2 * static_cast<std::size_t>(std::ranges::count(included, true, &Member::voter)) <= configuration.voter_count())
        throw Failure("the remaining members are not a majority of the voters, so all writes would stop",
                      "Nothing has been changed. Leave out fewer members.");
    return included;
}

// Sorts the members by what they can do, and refuses if the rotation would lock one out.
void check_members(Rotation &rotation, const RotateOptions &options) {
    std::string missing;
    std::string exclusions;
    for (const Member &member : rotation.included) {
        const MemberReply reply = complete_request(rotation.credentials, member, RequestKind::check_secret, "");
        const bool is_read_only = reply.status == ReplyStatus::read_only;
        if (is_read_only && member.kind == MemberKind::witness) {
            rotation.manual.push_back({member, reply.text});
        } else if (is_read_only && options.secret) {
            throw Failure(member.name + " cannot replace its secret file \"" + reply.text + "\"",
                          "Nothing has been changed. Make the file and its directory writable, or see \"Rotating "
                          "manually\" in docs/security.md. --password changes only the password.");
        } else if (reply.status == ReplyStatus::done) {
            rotation.with_secret.push_back(member);
        } else if (reply.status != ReplyStatus::no_secret && !is_read_only &&
                   (options.secret || member.kind == MemberKind::data)) {
            missing += "\n" + member.name + " at " + address_text(member.peer) + ": " + reply.text;
            exclusions += " --without " + member.name;
        }
    }
    if (!missing.empty())
        throw Failure("not all members can take part:" + missing,
                      "Nothing has been changed. Start them, or remove them with \"pg_hactl remove\". To lock them "
                      "out until you update them, add" +
                          exclusions + ".");
}

void check_passwords(Rotation &rotation) {
    const std::optional<PasswordFile> own = read_password_file(rotation.host.state_directory);
    for (const Member &member : rotation.included) {
        if (member.kind != MemberKind::data)
            continue;
        const MemberReply reply =
            complete_request(rotation.credentials, member, RequestKind::check_password, own ? own->role : "");
        if (reply.status != ReplyStatus::done)
            throw Failure("the replication password of " + member.name + " cannot be changed: " + reply.text,
                          "Nothing has been changed. --secret changes only the secret. For a password that you "
                          "manage yourself, see \"Rotating manually\" in docs/security.md.");
        rotation.with_password.push_back(member);
    }
}

void take_round(const Credentials &credentials, const std::vector<Member> &members, RequestKind kind,
                const std::string &value) {
    for (const Member &member : members)
        if (const MemberReply reply = complete_request(credentials, member, kind, value);
            reply.status != ReplyStatus::done)
            throw Failure("the rotation has stopped at " + member.name + ": " + reply.text, repeat_rotation);
}

// A member that has joined meanwhile may have only the old value.
void check_no_new_members(const HostMember &host) {
    const HostMember now = find_host_member(host.server).value_or(host);
    for (const Member &member : now.members())
        if (host.state.configuration.find(member.name) == nullptr)
            throw Failure(member.name + " has joined during the rotation", repeat_rotation);
}

bool accepts_key(const Rotation &rotation, const Member &member, const SecretKey &key) {
    const Credentials only_key = {{rotation.credentials.secret.cluster, {key}}, nullptr};
    const MemberReply reply = complete_request(only_key, member, RequestKind::check_secret, "");
    if (reply.status == ReplyStatus::unreachable)
        throw Failure("the rotation has stopped at " + member.name + ": " + reply.text, repeat_rotation);
    return reply.status != ReplyStatus::not_authenticated;
}

std::string file_for_witnesses(const HostMember &host) { return host.state_directory + "/secret.for_witness"; }

// Only a rotation that waits for a witness continues with its key. Any other could have leaked since.
SecretKey choose_key(const Rotation &rotation) {
    const std::vector<SecretKey> &own = rotation.credentials.secret.keys;
    const std::optional<ClusterSecret> begun = parse_secret(os::read_text(file_for_witnesses(rotation.host)));
    const bool continues = !rotation.manual.empty() && begun && begun->keys.size() == 1 && own.size() > 1 &&
                           std::ranges::count(own, begun->keys.front()) > 0;
    return continues ? begun->keys.front() : make_secret().keys.front();
}

// All other members accept both keys by now, so a witness can change to the new one in a single step.
void require_manual_witnesses(const Rotation &rotation, const SecretKey &key) {
    const std::string file = file_for_witnesses(rotation.host);
    std::string names;
    std::string steps;
    for (const ManualWitness &witness : rotation.manual) {
        if (std::ranges::none_of(rotation.credentials.secret.keys, [&](const SecretKey &old) {
                return old != key && accepts_key(rotation, witness.member, old);
            }))
            continue;
        names += (names.empty() ? "" : ", ") + witness.member.name;
        steps += "On " + witness.member.peer.host + ", replace the content of \"" + witness.file +
                 "\" with that of this host's \"" + file + "\", and run \"systemctl reload pg_ha_witness\". ";
    }
    if (names.empty())
        return;
    os::write_file(file, text_of({rotation.credentials.secret.cluster, {key}}));
    throw Failure("the rotation is not finished, because these witnesses cannot change their secret: " + names,
                  steps + "Then run the same command again. The old secret is accepted until then.");
}

void rotate_secret(Rotation &rotation) {
    const SecretKey key = choose_key(rotation);
    const std::string value(key.begin(), key.end());
    take_round(rotation.credentials, rotation.with_secret, RequestKind::add_secret, value);
    require_manual_witnesses(rotation, key);
    rotation.credentials.secret.keys = {key};
    take_round(rotation.credentials, rotation.with_secret, RequestKind::prefer_secret, value);
    check_no_new_members(rotation.host);
    take_round(rotation.credentials, rotation.with_secret, RequestKind::keep_only_secret, value);
    os::remove_tree(file_for_witnesses(rotation.host));
}

// The data members that have not replayed the primary's WAL up to now, after a short wait.
std::string members_behind(Connection &primary, const std::vector<std::string> &without) {
    const std::string lsn = primary.session.value("SELECT pg_catalog.pg_current_wal_flush_lsn()");
    const std::string query = "SELECT m.name FROM " + primary.schema + "ha_members m, " + primary.schema +
                              "ha_members p WHERE p.is_self AND m.kind = 'data' AND NOT m.is_self AND NOT coalesce("
                              "m.timeline = p.timeline AND m.replayed_lsn >= $1::pg_catalog.pg_lsn, false)";
    std::string names;
    (void)poll_until(password_replay_timeout, [&] {
        const Answer behind = primary.session.ask(query, {lsn});
        names.clear();
        bool awaited = false;
        for (std::size_t row = 0; row < behind.rows(); row++) {
            names += (names.empty() ? "" : ", ") + behind.text(row, "name");
            awaited = awaited || std::ranges::count(without, behind.text(row, "name")) == 0;
        }
        return !awaited;
    });
    return names;
}

// A member that lacks the change could become the primary, so the old password stays on file until all have it.
void rotate_password(const Rotation &rotation, Cluster &cluster, Connection &primary, const RotateOptions &options) {
    const std::string password = make_password();
    take_round(rotation.credentials, rotation.with_password, RequestKind::add_password, password);
    check_no_new_members(rotation.host);
    std::string behind;
    try {
        const std::string role = rotation.host.login().get("user");
        cluster.call(primary, "set_replication_password", {primary.session.scrambled(password, role)});
        take_round(rotation.credentials, rotation.with_password, RequestKind::prefer_password, password);
        behind = members_behind(primary, options.without);
    } catch (const Failure &failure) {
        throw Failure(failure.what(), repeat_rotation, failure.status());
    }
    if (behind.empty())
        take_round(rotation.credentials, rotation.with_password, RequestKind::keep_only_password, password);
    else
        std::cerr << "WARNING:  these servers accept the old password until they replay the change: " << behind << "\n";
}

void report_rotation(const HostMember &host, const RotateOptions &options) {
    std::cout << "Earlier invitations no longer work; \"pg_hactl invite\" prints a new one.\n";
    for (const std::string &name : options.without)
        if (host.state.configuration.find(name)->kind == MemberKind::data)
            std::cout << name << " is locked out. To update it, pass a new invitation to "
                      << "\"pg_hactl rotate --invitation=-\" there.\n";
        else if (options.secret)
            std::cout << name << " is locked out. To update it, copy \"" << host.server.secret_file()
                      << "\" to its secret_file, and reload it.\n";
}

int rotate_cluster(const HostMember &host, RotateOptions options) {
    const bool both = options.secret == options.password;
    options.secret = options.secret || both;
    options.password = options.password || both;
    Rotation rotation = {host, host.credentials(), included_members(host, options.without)};
    check_members(rotation, options);
    if (options.secret && rotation.with_secret.empty()) {
        if (!both)
            throw Failure("the members accept only certificates, so there is no secret to change",
                          "To renew a certificate, replace its files and reload.");
        std::cout << "The members accept only certificates, so there is no secret to change.\n";
        options.secret = false;
    }
    std::optional<Cluster> cluster;
    std::optional<Connection> primary;
    std::optional<CommandLock> lock;
    if (options.password) {
        check_passwords(rotation);
        cluster.emplace(host.server.conninfo());
        reach_primary(host); // after an interrupted rotation, this finds the password that it accepts
        primary.emplace(cluster->primary());
        lock.emplace("rotate", *cluster).hold({}); // the last of two changes would win on the primary
    }
    // The secret goes first, so that the new password never travels under the old one.
    const Steps steps(options.dry_run);
    if (options.secret)
        steps.take("change the cluster secret on " + names_and_addresses(rotation.with_secret),
                   [&] { rotate_secret(rotation); });
    if (options.secret && options.dry_run)
        for (const ManualWitness &witness : rotation.manual)
            std::cout << "you would have to copy the new secret to " << witness.member.name << "\n";
    if (cluster && primary)
        steps.take("change the replication password on " + names_and_addresses(rotation.with_password),
                   [&] { rotate_password(rotation, *cluster, *primary, options); });
    if (!options.dry_run)
        report_rotation(host, options);
    return exit_done;
}

// The members whose WAL streams from the primary are in clear text.
std::string members_in_clear_text(Connection &primary) {
    return primary.session.value(
        "SELECT pg_catalog.string_agg(name, ', ') FROM " + primary.schema +
        "ha_members JOIN pg_catalog.pg_stat_replication ON application_name = name JOIN pg_catalog.pg_stat_ssl"
        " USING (pid) JOIN pg_catalog.pg_stat_gssapi USING (pid) WHERE NOT ssl AND NOT encrypted");
}

int rotate_to_tls(const HostMember &host, const RotateOptions &options) {
    Cluster cluster(host.server.conninfo());
    Connection primary = cluster.primary();
    CommandLock lock("rotate", cluster);
    lock.hold({});
    std::vector<Connection> servers;
    for (const Member &member : host.members())
        if (member.kind == MemberKind::data)
            servers.push_back(
                cluster.connect({member.name, member.postgres.host, std::to_string(member.postgres.port)}));
    const auto take_step = [&](const char *step) {
        for (Connection &server : servers)
            try {
                cluster.call(server, "set_replication_tls", {step});
            } catch (const Failure &failure) {
                throw Failure("the change has stopped at " + server.name + ": " + failure.what(),
                              failure.hint() + " " + repeat_rotation, failure.status());
            }
        check_no_new_members(host);
    };
    take_step("check");
    const Steps steps(options.dry_run);
    steps.take("turn on TLS on each server, with a new certificate if it has none", [&] { take_step("offer"); });
    steps.take("require TLS in pg_ha.replication_conninfo", [&] { take_step("require"); });
    steps.take("change the members' lines in pg_hba.conf to hostssl", [&] { take_step("enforce"); });
    if (options.dry_run)
        return exit_done;
    std::string names;
    if (!poll_until(reconnect_timeout, [&] { return (names = members_in_clear_text(primary)).empty(); }))
        throw Failure("these members still stream in clear text: " + names,
                      "Check whether their command line sets pg_ha.replication_conninfo.");
    for (Connection &server : servers)
        if (admits_impostor(Conninfo(server.session.value("SHOW pg_ha.replication_conninfo"))))
            throw Failure("replication is encrypted, but " + server.name + " would also accept it from an impostor",
                          impostor_hint);
    std::cout << "The members replicate with TLS. \"pg_hactl invite\" prints an invitation that requires it.\n";
    return exit_done;
}

// An outdated invitation would lock this member out, so another member has to accept both values first.
void check_invitation_works(const HostMember &host, const Credentials &credentials, const Invitation &invitation) {
    std::string errors;
    for (const Member &member : host.members()) {
        if (member.name == host.name() || member.kind != MemberKind::data)
            continue;
        const MemberReply reply = complete_request(credentials, member, RequestKind::check_secret, "");
        Conninfo login = host.login();
        login.set_server(member.postgres.host, std::to_string(member.postgres.port));
        login.set("password", invitation.password);
        try {
            if (reply.status >= ReplyStatus::not_authenticated)
                throw Failure(reply.text);
            const Session session(login, Session::Kind::replication);
            return;
        } catch (const Failure &failure) {
            errors += "\n" + member.name + ": " + failure.what();
        }
    }
    throw Failure("no other member accepts this invitation" + (errors.empty() ? "" : ":" + errors),
                  "Nothing has been changed. \"pg_hactl invite\" on a member prints the current one.");
}

int adopt_invitation(const HostMember &host, const RotateOptions &options) {
    const Invitation invitation = get_invitation(options.invitation, "", "");
    Credentials credentials = host.credentials();
    const std::optional<ClusterSecret> secret = parse_secret(invitation.secret);
    if (!secret || secret->cluster != credentials.secret.cluster)
        throw Failure("the invitation is for another cluster", "Nothing has been changed.");
    credentials.secret = *secret;
    check_invitation_works(host, credentials, invitation);
    const Steps steps(options.dry_run);
    const std::string secret_file = host.server.secret_file();
    steps.take("write the secret to " + secret_file,
               [&] { os::write_file(os::real_path(secret_file), text_of(*secret)); });
    if (read_password_file(host.state_directory))
        steps.take("write the password to " + password_path(host.state_directory), [&] {
            change_password_file(host.state_directory,
                                 [&](PasswordFile &file) { file.passwords = {invitation.password}; });
        });
    if (has_postmaster(host.server))
        steps.take("reload " + host.server.name(), [&] { reload_server(host.server); });
    return exit_done;
}

int run_rotate(const RotateOptions &options) {
    const LocalServer server = find_local_server(options.directory);
    const std::optional<HostMember> host = find_host_member(server);
    if (!host)
        throw Failure(server.name() + " is not a member of a cluster",
                      "Run the command on a member. Servers in observe mode have no secret of their own.");
    if (options.tls)
        return rotate_to_tls(*host, options);
    return options.invitation.empty() ? rotate_cluster(*host, options) : adopt_invitation(*host, options);
}

} // namespace

Action rotate_command(CommandLine &line) {
    RotateOptions options;
    line.option("pgdata,D", "DIRECTORY", options.directory, local_directory_help);
    line.flag("secret", options.secret, "change only the cluster secret");
    line.flag("password", options.password, "change only the replication password");
    line.flag("tls", options.tls, "change neither, but make the members replicate with TLS only");
    line.option("without", "NAME", options.without, "leave out this member, which locks it out; can be repeated");
    line.option("invitation", "FILE", options.invitation,
                "on a member that was left out: take the current secret and password from this output of "
                "\"pg_hactl invite\", or - for standard input");
    line.flag("dry-run", options.dry_run, "only check the members, and show what would be done");
    line.parse({
        .description =
            "pg_hactl rotate gives all members a new cluster secret and a new replication password, without\n"
            "downtime. Earlier invitations stop working. It refuses while a member is down, unless\n"
            "--without names that member. It is safe to run the command again, for example after an\n"
            "interruption.",
        .usage = {"[--secret | --password] [--without NAME]... [--dry-run]", "--tls [--dry-run]", "--invitation FILE"},
        .exit_status = "0 success, 1 refused or not finished, 2 no primary, 3 a server is unreachable,\n"
                       "4 invalid command line.",
    });
    if (line.given("invitation") && (options.secret || options.password || !options.without.empty()))
        line.misuse("--invitation cannot be combined with --secret, --password or --without");
    if (options.tls && (options.secret || options.password || !options.without.empty() || line.given("invitation")))
        line.misuse("--tls cannot be combined with --secret, --password, --without or --invitation");
    if (line.given("invitation") && options.invitation.empty())
        line.misuse("--invitation needs a file name, or - for standard input");
    if (options.invitation != "-")
        options.invitation = absolute_if_given(options.invitation);
    options.directory = absolute_if_given(options.directory);
    return [options] { return run_rotate(options); };
}

} // namespace pg_ha::cli
