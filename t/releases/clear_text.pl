# SPDX-License-Identifier: PostgreSQL
#
# A cluster that release 1.6 has set up replicates in clear text. It keeps doing so during and after its update,
# and takes new members. pg_hactl rotate --tls converts it while a client writes, but not beside an old member.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaReleases qw(1.6);
use Test::More;

my %bindir = (old => bindir_of('1.6'), new => bindir_of('new'));
my $cluster = PgHaCluster->new(limit => 900);
my %ctl = map { $_ => PgHaCtl->new($cluster) } keys %bindir;
$ctl{$_}{program} = "$bindir{$_}/pg_hactl" for keys %bindir;
my ($dir, $london) = ($cluster->dir, $cluster->data('london'));
my $streams = q{SELECT string_agg(ssl::text, ' ') FROM pg_stat_replication JOIN pg_stat_ssl USING (pid)};

sub set_up {
    my ($name, $version, @command) = @_;
    $ctl{$version}->says(0, qr/primary london/, "the $version $command[0] on $name", @command,
        '-D', $cluster->data($name), $ctl{$version}->own_settings($name), '--advertise-address', '127.0.0.1');
    return $cluster->adopt($name);
}

set_up('london', 'old', 'create', map { ('-c', $_) } 'fsync=off', 'shared_buffers=16MB', "unix_socket_directories=$dir",
    'pg_ha.lease_duration=5s');
my $rules = PgHaCluster::read_file("$london/pg_hba.conf");
PgHaCluster::write_file("$london/pg_hba.conf", "host all postgres 127.0.0.1/32 trust\n$rules");
$cluster->must_run("$bindir{old}/pg_ctl", 'reload', '-D', $london);
PgHaCluster::write_file("$dir/invitation", ($ctl{old}->run('invite', '-D', $london))[1]);
my @join = ('join', '127.0.0.1:' . $cluster->node('london')->{port}, '--invitation', "$dir/invitation");
set_up('paris', 'old', @join);
set_up('rome', 'new', @join);
$cluster->wait_ready('london');
is($cluster->sql('london', $streams), 'false false', 'a new member has joined the old ones in clear text');
$cluster->sql('london', 'CREATE TABLE ledger (id bigint PRIMARY KEY, port int)');
$cluster->ledger->start;

my @convert = ('rotate', '--tls', '-D', $cluster->data('rome'));
$ctl{new}->says(1, qr/stopped at .*HINT/s, 'beside old members, the conversion is refused', @convert);
is($cluster->sql('rome', 'SHOW ssl'), 'off', '... before any change');

for my $name (qw(paris london)) {
    restart_with($cluster, $name, 'new');
    $cluster->wait_home($name);
}
my $primary = $cluster->wait_whole;
$cluster->sql($primary, 'ALTER EXTENSION pg_ha UPDATE');
$cluster->poll($_, q{SELECT to_regproc('ha_set_replication_tls') IS NULL}, 'f', "$_ has the new interface")
    for $cluster->names;
$cluster->poll($primary, $streams, 'false false', 'the update leaves the streams as they were');
like(($ctl{new}->run('doctor', '-D', $london))[1], qr/pg_hactl rotate --tls/, 'doctor names the command');

$cluster->ledger->wait(50, 'in clear text');
$ctl{new}->says(0, qr/replicate with TLS/, 'one command converts the cluster', @convert);
$cluster->poll($primary, $streams, 'true true', 'the streams are encrypted');
$cluster->ledger->wait(50, 'with TLS');
$cluster->ledger->verify($primary);
unlike(($ctl{new}->run('doctor', '-D', $london))[1], qr/--tls|^\z/, 'doctor is content');
done_testing();
