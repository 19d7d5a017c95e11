# SPDX-License-Identifier: PostgreSQL
#
# Servers from initdb, without a certificate, replicate with TLS: the clone, the stream, the rewind and pg_hactl. A
# server that does not know the members' password is refused. Clear text needs sslmode=disable, and one command ends it.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use PgHaCluster;
use PgHaCtl;
use PgHaManual;
use PgHaScenes;
use PgHaSqlJoin;
use Test::More;

my $host = '10.77.0.1';
my $settings = "${PgHaSqlJoin::settings}log_connections = on\nunix_socket_directories = '.'\n";
my $cluster = PgHaCluster->new(limit => 900, settings => $settings);
my $clear = PgHaCluster->new(limit => 900, nodes => [qw(oslo bern wien)]);
my $ctl = PgHaCtl->new($cluster);
my $dir = $cluster->dir;

# libpq's sslmode=prefer falls back to clear text if it cannot look into ~/.postgresql.
mkdir "$dir/home", 0 or die "mkdir: $!\n";
local $ENV{HOME} = "$dir/home";

my $streams = q{SELECT string_agg(ssl::text, ' ') FROM pg_stat_replication JOIN pg_stat_ssl USING (pid)};
my $lines = q{SELECT string_agg(DISTINCT type, ' ') FROM pg_hba_file_rules WHERE user_name = '{ha_replicator}'};
sub key_file { return $_[0]->state_directory($_[1]) . '/self_signed.pem'; }
sub key_of { return -e key_file(@_) ? PgHaCluster::read_file(key_file(@_)) : 'none'; }

sub logins_to {
    my ($servers) = @_;
    return map { $servers->log_text($_) =~ /connection authorized: (user=ha_replicator.*)/g } $servers->names;
}

# -- the README's SQL

invite_from($cluster, 'london');
for my $name (qw(paris rome)) {
    start_empty_server($cluster, $name);
    is($cluster->sql($name, 'SHOW ssl'), 'off', "control: $name has no TLS before it joins");
    $cluster->sql($name, join_statement($cluster), 60);
    has_joined($cluster, $name, "$name joins");
}
$cluster->wait_ready('london');
is($cluster->sql('london', $streams), 'true true', 'the streams are encrypted');
is($cluster->sql($_, $lines), 'hostssl', "the members' lines on $_ are hostssl") for $cluster->names;
my %key = map { $_ => key_of($cluster, $_) } $cluster->names;
is(scalar keys %{ { reverse %key } }, 3, 'each server has a key of its own');
my @search = ('grep', '-rlF', 'PRIVATE KEY', map { $cluster->data($_) } $cluster->names);
is((PgHaCluster::run_command(60, @search))[1], '', '... and no data directory has one');

make_filler($cluster, 100);
$cluster->diverge('london', 500);
$cluster->kill_everything('london');
my $primary = $cluster->wait_primary(qw(paris rome));
$cluster->start('london');
ok($cluster->bring_back('london', $primary), 'the former primary is rewound');
is(key_of($cluster, 'london'), $key{london}, '... and keeps its key');
$cluster->wait_whole;
$ctl->says(0, qr/london/, 'pg_hactl reaches the other members', 'events', '--all', '-d',
    'host=' . $cluster->data('london') . ' port=' . $cluster->node('london')->{port});
unlike(($ctl->run('doctor', '-D', $cluster->data('london')))[1], qr/--tls|self-signed|^\z/, 'doctor accepts the TLS');
my @logins = logins_to($cluster);
like("@logins", qr/application_name=$_ SSL enabled/, "$_ has logged in with TLS")
    for qw(paris pg_hactl pg_ha_rejoin);
is(join("\n", grep { !/SSL enabled/ } @logins), '', 'no login of a member was in clear text');

# -- nothing about the certificate keeps a server from starting

my ($standby) = grep { $_ ne $primary } qw(paris rome);
my $data = $cluster->data($standby);
sub restart_after {
    my ($change, $what) = @_;
    $cluster->stop($standby);
    $change->();
    $cluster->start($standby);
    return is($cluster->sql($standby, q{SELECT current_setting('ssl'), current_setting('ssl_cert_file')}),
        'on|' . key_file($cluster, $standby), "a server offers TLS $what");
}
restart_after(sub {
    unlink key_file($cluster, $standby);
    $cluster->must_run("$cluster->{bindir}/postgres", '-D', $data, '-C', 'ssl');
    is(key_of($cluster, $standby), 'none', 'postgres -C writes no key');
}, 'after the loss of its key');
restart_after(sub { PgHaCluster::write_file(key_file($cluster, $standby), 'x') }, 'after damage to its key');
restart_after(sub { PgHaCluster::write_file("$data/server.crt", 'x') }, 'beside an unusable server.crt');
restart_after(sub { unlink "$data/server.crt"; PgHaCluster::append("$data/postgresql.conf", "ssl = off\n") },
    'despite ssl = off');
$cluster->must_run(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=site),
    '-keyout', "$data/server.key", '-out', "$data/server.crt");
$cluster->sql($standby, 'SELECT pg_reload_conf()');
my $port = $cluster->node($standby)->{port};
$cluster->until_true(30, "the site's certificate is in use", sub {
    my @handshake = ('sh', '-c', "openssl s_client -starttls postgres -connect 127.0.0.1:$port </dev/null");
    return (PgHaCluster::run_command(20, @handshake))[1] =~ /^subject=CN ?= ?site$/m;
});
pass("a reload replaces the server's certificate by the site's");

$cluster->stop($_) for $cluster->names;
$cluster->must_run('cp', '-a', $cluster->data('london'), "$dir/copy");
is($cluster->must_run("$cluster->{bindir}/postgres", '-D', "$dir/copy", '-C', 'ssl') =~ s/\s+\z//r, 'off',
    'a copy of the data needs no certificate');

# -- sslmode=disable

sub set_up {
    my ($name, @command) = @_;
    $ctl->says(0, qr/primary oslo/, "$command[0] on $name", @command, '-D', $clear->data($name),
        PgHaCtl->new($clear)->own_settings($name), '--advertise-address', $host);
    return $clear->adopt($name);
}

sub join_arguments {
    my ($invitation) = @_;
    PgHaCluster::write_file("$dir/invitation", $invitation // ($ctl->run('invite', '-D', $clear->data('oslo')))[1]);
    return ('join', "$host:" . $clear->node('oslo')->{port}, '--invitation', "$dir/invitation");
}
sub doctor { return ($ctl->run('doctor', '-D', $clear->data('oslo')))[1]; }

set_up('oslo', 'create', map { ('-c', $_) } 'pg_ha.replication_conninfo=sslmode=disable', 'fsync=off',
    'shared_buffers=16MB', 'unix_socket_directories=.');
sub set_rules {
    my ($text) = @_;
    PgHaCluster::write_file($clear->data('oslo') . '/pg_hba.conf', $text);
    return $clear->must_run("$cluster->{bindir}/pg_ctl", 'reload', '-D', $clear->data('oslo'));
}
my $rules = "host all postgres samenet trust\n" . PgHaCluster::read_file($clear->data('oslo') . '/pg_hba.conf');
set_rules($rules);
set_up('bern', join_arguments());
is($clear->sql('oslo', $streams), 'false', 'with sslmode=disable, the stream is in clear text');
is(key_of($clear, 'oslo') . ' ' . $clear->sql('bern', 'SHOW ssl'), 'none off', '... no server gets a certificate');
unlike(doctor(), qr/--tls|^\z/, '... and doctor accepts that');

# -- the login of 1.6, and its conversion under writes

for my $name (qw(oslo bern)) {
    my $login = $clear->sql($name, 'SHOW pg_ha.replication_conninfo') =~ s/ ?sslmode='disable'//r;
    $clear->sql($name, "ALTER SYSTEM SET pg_ha.replication_conninfo = \$\$$login\$\$");
    $clear->sql($name, 'SELECT pg_reload_conf()');
}
$clear->wait_standby_of('bern', 'oslo');
set_up('wien', join_arguments());
$ctl->says(0, qr/member of a cluster already/, 'create again', 'create', '-D', $clear->data('oslo'));
$clear->poll('oslo', $streams, 'false false', 'neither join nor create converts a cluster');
like(doctor(), qr/^FAIL.*clear text.*pg_hactl rotate --tls/m, 'doctor names the command');

my ($printed) = PgHaManual::commands_of('docs/security.md', 'Converting a cluster');
my (undef, @convert) = (split(' ', $printed->{text}), '-D', $clear->data('bern'));
$clear->sql('oslo', 'CREATE TABLE ledger (id bigint PRIMARY KEY, port int)');
$ctl->says(4, qr/cannot be combined/, 'no member can be left out', @convert, '--without', 'wien');
$ctl->says(0, qr/^would require TLS/m, 'a dry run', @convert, '--dry-run');
$clear->stop('wien');
$ctl->says(3, qr/\b${\$clear->node('wien')->{port}}\b/, 'a member that is down stops the command', @convert);
is($clear->sql('oslo', 'SHOW ssl'), 'off', '... before any change');
$clear->start('wien');
$clear->wait_ready('oslo');
my $term = $clear->sql('oslo', 'SELECT term FROM ha_cluster');
$clear->ledger->start('oslo');
$clear->ledger->wait(50, 'in clear text');
my $writers = q{SELECT array_agg(pid ORDER BY pid) FROM pg_stat_activity WHERE query ~ 'l[e]dger'};
like(my $sessions = $clear->sql('oslo', $writers), qr/\d/, 'control: clients are writing');
$ctl->says(0, qr/replicate with TLS/, "rotate --tls, $_", @convert) for 'once', 'and again';
$clear->poll('oslo', $streams, 'true true', 'the streams are encrypted');
is($clear->sql($_, $lines), 'hostssl', "the members' lines on $_ are hostssl") for $clear->names;
$clear->ledger->wait(50, 'with TLS');
is($clear->sql('oslo', 'SELECT term FROM ha_cluster'), $term, 'there was no election');
is($clear->sql('oslo', $writers), $sessions, '... and no session has ended');
$clear->ledger->verify('oslo');
unlike(doctor(), qr/--tls|^\z/, 'doctor is content');

my $set = q{SELECT ha_config_replace('', 'host all ha_replicator all METHOD', '')};
like(($clear->try_sql('oslo', $set =~ s/METHOD/trust/r))[2], qr/would lock out a member/,
    'a rule without SCRAM cannot take the place of the members\' lines');
is(($clear->try_sql('oslo', 'BEGIN; ' . $set =~ s/METHOD/md5/r . '; ROLLBACK'))[2], '',
    '... but one with SCRAM can');

# -- oslo as an impostor: it has TLS, and admits anybody, but does not know the first cluster's password

$clear->stop($_) for qw(bern wien);
set_rules("host all,replication all all trust\n");
my $login = $cluster->must_run("$cluster->{bindir}/postgres", '-D', $data, '-C', 'pg_ha.replication_conninfo');
my @psql = ("$cluster->{bindir}/psql", '-XAtc', 'IDENTIFY_SYSTEM');
my $impostor = "$login host=$host port=${\$clear->node('oslo')->{port}} replication=true";
$clear->until_true(30, 'the impostor admits a login without channel binding',
    sub { (PgHaCluster::run_command(20, @psql, "$impostor channel_binding=disable"))[0] == 0 });
like((PgHaCluster::run_command(20, @psql, $impostor))[2], qr/channel binding required/,
    "the members' login refuses an impostor");
$ctl->says(3, qr/channel binding required/, '... and so does join, at its first connection',
    join_arguments($cluster->{invitation}), '-D', "$dir/new", '--node-name', 'new');
done_testing();
