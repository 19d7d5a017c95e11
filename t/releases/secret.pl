# SPDX-License-Identifier: PostgreSQL
#
# The secret where release 1.0 kept it.  No secret is deleted silently, and a pg_ha.secret_file inside the data
# directory works: pg_basebackup alone then seeds a member.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use File::Path qw(remove_tree);
use PgHaCluster;
use PgHaCtl;
use PgHaScenes;
use Test::More;

my $cluster = PgHaCluster->new;
my $ctl = PgHaCtl->new($cluster);
$cluster->start_all;
my $secret = PgHaCluster::read_file($cluster->secret('london'));

# Returns what the server logs during the start.
sub restart {
    my ($name) = @_;
    $cluster->stop($name);
    my $offset = $cluster->log_size($name);
    $cluster->start($name);
    return $cluster->log_text($name, $offset);
}

# -- a tool written for 1.0 changes the secret
my $former = $cluster->data('paris') . '/pg_ha.secret';
my $changed = $secret =~ s/^secret \w+$/'secret ' . 'ab' x 32/mer;
PgHaCluster::write_file($former, $changed);
chmod 0600, $former;
like(restart('paris'), qr/WARNING: .*pg_ha.secret" is not used, and differs.*HINT/s, 'another secret gets a warning');
$cluster->wait_home('paris');
is(PgHaCluster::read_file($former), $changed, 'its file is kept');
$ctl->says(1, qr/pg_ha.secret is not used/, 'pg_hactl doctor reports it', 'doctor', '-D', $cluster->data('paris'));

PgHaCluster::write_file($former, $secret);
like(restart('paris'), qr/moved the cluster's secret.*HINT: .*Change it/s, 'the removal of an equal one is logged');
ok(!-e $former, 'and the file is gone');

# -- pg_ha.secret_file inside the data directory
sub inside { my ($name) = @_; return $cluster->data($name) . '/cluster.key'; }

sub set_inside {
    my ($name) = @_;
    return $cluster->write_node_settings($name, 'pg_ha.secret_file' => "'" . inside($name) . "'");
}
$cluster->stop($_) for $cluster->names;
set_inside($_) for $cluster->names;
# As 1.0 left it.  Rome is as 1.1 left it, which ignored the setting.
rename $cluster->secret($_), inside($_) or die "rename: $!" for qw(london paris);
$cluster->start($_) for $cluster->names;
my $primary = $cluster->wait_whole;
like($cluster->log_text('london'), qr/WARNING: .*cluster.key" is inside the data directory/, 'it gets a warning');
is(PgHaCluster::read_file(inside($_)), $secret, "$_ has the secret there") for $cluster->names;

my ($standby) = grep { $_ ne $primary } $cluster->names;

sub wipe_standby {
    $cluster->stop($standby);
    return remove_tree($cluster->data($standby), $cluster->state_directory($standby));
}
wipe_standby();
$cluster->must_run("$cluster->{bindir}/pg_basebackup", '-D', $cluster->data($standby),
    '-p', $cluster->node($primary)->{port}, qw(-h 127.0.0.1 -U postgres -c fast --no-sync));
set_inside($standby);
$cluster->start($standby);
$cluster->wait_home($standby);
$primary = $cluster->wait_whole;

$cluster->sql($primary, 'CREATE ROLE replicator REPLICATION LOGIN');
wipe_standby();
$ctl->comes_to_say(0, qr/ready to join/, 'pg_hactl clone needs no right to read the secret',
    $ctl->clone($standby, $ctl->conninfo($primary) . ' user=replicator',
        '-c', 'pg_ha.secret_file=' . inside($standby)));
$cluster->start($standby);
$cluster->wait_home($standby);
$primary = $cluster->wait_whole;

$cluster->sql($primary, 'CREATE TABLE filler (id int PRIMARY KEY, text text)');
die_diverged($cluster, $primary, 100);
$cluster->start($primary);
$cluster->wait_home($primary);
is($cluster->rejoin_phase($primary), 'done', 'a rewind works with the secret there');
done_testing();
