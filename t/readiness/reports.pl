# SPDX-License-Identifier: PostgreSQL
#
# What the readiness checks report, where it shows, and what they leave alone. Also the wording of a switchover.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaChanges;
use PgHaHttp;
use PgHaSession;
use Test::More;

my $cluster = PgHaChanges->started(http => 1, more_ports => 1);
my $primary = $cluster->wait_whole;
my ($standby, $third) = grep { $_ ne $primary } $cluster->names;

sub shows_weak_commits {
    return scalar grep { PgHaHttp::document($cluster, $_, '/pg_ha')->{weak_commits} } $cluster->names;
}
is(shows_weak_commits(), 0, 'no member reports weak commits');

# -- only a difference that matters is reported
my @rules = map { "host all $_ 192.0.2.0/24 scram-sha-256\n" } qw(one two);
for my $name ($cluster->names) {
    $cluster->edit($name, 'pg_hba.conf', sub { $_ .= join '', $name eq $standby ? (reverse(@rules), @rules) : @rules });
    $cluster->edit($name, 'postgresql.conf', sub { $_ .= "timezone = 'UTC'\n" });
}
$cluster->edit($standby, 'pg_hba.conf', sub { $_ .= "host replication one 192.0.2.7/32 md5 # of this host\n" });
$cluster->edit($standby, 'postgresql.conf', sub { $_ .= "timezone = 'Etc/UTC'\nwork_mem = 9MB\nshop.region = eu\n" });
$cluster->reload;
my $difference = qr/$standby differs from $primary in custom_settings \(config_differs\)/;
$cluster->wait_status(qr/^1: degraded[^\n]*\n  ! $difference\n  to fix/, 'of all differences, one is a problem');
like($cluster->hactl(qw(switchover --dry-run --to), $standby), qr/^0: .*WARNING:  $difference\nHINT/s,
    'a dry run warns of it');
unlike($cluster->hactl(qw(switchover --dry-run --to), $third), qr/WARNING/, '... but not for another successor');

my $session = PgHaSession->new($cluster, 'port=' . $cluster->node($primary)->{port} . ' user=postgres');
$session->ask('SELECT 1');
$session->begin('SELECT pg_sleep(300)');
like($cluster->hactl(qw(switchover --to), $standby), qr/^0: .*WARNING:  $difference/s, 'so does the switchover');
my $last_words = $session->answer(60);
like($last_words, qr/because pg_ha restarts this server as a standby/, 'a session learns why it ends');
unlike($last_words, qr/crash|corrupt/, '... and hears of no crash');
$session->end;
$cluster->wait_home($primary);

like($cluster->alter_system($standby, 'SET pg_ha.ignored_checks = wal_damaged'), qr/neither a readiness check.*HINT/s,
    'other defects cannot be ignored');
$cluster->wait_status(qr/^1: degraded.*$third differs from $standby/s, 'now the others differ');
$cluster->alter_system($standby, q{SET pg_ha.ignored_checks = 'shop.region'});
$cluster->wait_status(qr/^0: healthy/, 'a deliberate difference is no problem');

# -- a member's own router, as pg_hactl records it
my $router = $cluster->state_directory($third) . '/router';
PgHaCluster::write_file("$router/server.crt", '');
PgHaCluster::write_file("$router/address", "127.0.0.1 $cluster->{more_ports}[0]\n");
$cluster->wait_status(qr/^1: degraded.*$third has a router that does not listen/s, 'a stopped router is reported');
my $listener = IO::Socket::INET->new(LocalAddr => "127.0.0.1:$cluster->{more_ports}[0]", Listen => 9, ReuseAddr => 1);
$cluster->wait_status(qr/^0: healthy/, '... until its port is open');

# -- a role's weak commits show on every member
$primary = $cluster->wait_whole;
$cluster->sql($primary, 'ALTER ROLE app SET synchronous_commit = off');
ok($cluster->application_writes($primary), 'a role commits with synchronous_commit = off');
$cluster->until_true(60, 'every member reports weak commits', sub { shows_weak_commits() == 3 });
$cluster->kill_everything($primary);
$cluster->poll($cluster->wait_primary(grep { $_ ne $primary } $cluster->names),
    'SELECT at_risk FROM ha_failovers ORDER BY at DESC LIMIT 1', qr/^the newest commits with synchronous_commit/,
    'the failover does not claim to have lost nothing');

done_testing();
