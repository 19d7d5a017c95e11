# SPDX-License-Identifier: PostgreSQL
#
# A member that starts without the library accepts no writes, however it has ended. Its backups are not affected.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSafety;
use PgHaShortForm qw(end_short_form);
use Test::More;

my $cluster = PgHaCluster->new(settings => "pg_ha.lease_duration = '3s'\n");
my $bin = $cluster->{bindir};

sub opens_as {
    my ($name, $expected, $what) = @_;
    $cluster->wait_gone($name);
    my $found = $cluster->opens_without_pg_ha($name);
    safety(isnt($found, 'writable', "$what: no writes without the library"));
    return is($found, $expected, "... $expected");
}

sub error_of {
    my ($change) = @_;
    return ($cluster->try_sql('london', "ALTER SYSTEM $change", 60))[2];
}

# -- two servers: the sole voter starts without an election, but a forced failover may have replaced it
$cluster->start_first;
$cluster->clone('paris', 'london');
$cluster->start('paris');
$cluster->wait_standby_of('paris', 'london');
$cluster->stop('london');
opens_as('london', 'standby', 'a sole voter');
$cluster->start('london');
is($cluster->sql('london', 'SELECT pg_is_in_recovery(), timeline_id FROM pg_control_checkpoint()'), 'f|1',
    'with the library, it opens as before');

like(error_of("SET shared_preload_libraries = $_"), qr/would lack pg_ha.*HINT/s, "ALTER SYSTEM refuses $_")
    for q{''}, q{'pg_ha, auto_explain'}, 'pg_ha2';
is(error_of($_), '', "it accepts $_") for 'RESET shared_preload_libraries',
    q{SET shared_preload_libraries = '$libdir/pg_ha.so'};
PgHaCluster::append($cluster->data('london') . '/postgresql.conf', "shared_preload_libraries = ''\n");
like(error_of($_), qr/would lack pg_ha/, "without another line for pg_ha, it refuses $_")
    for 'RESET shared_preload_libraries', 'SET "Shared_Preload_Libraries" TO DEFAULT';

$cluster->clone('rome', 'london');
is($cluster->opens_without_pg_ha('rome'), 'writable', 'a base backup of the primary opens without the library');
$cluster->start('rome');

# -- three servers
my $primary = $cluster->wait_whole;
$cluster->kill_postmaster($primary);
opens_as($primary, 'standby', 'kill -9 of the postmaster');
end_short_form();
$cluster->start($primary);
$cluster->wait_home($primary);

$primary = $cluster->wait_whole;
$cluster->sql($primary, 'SELECT ha_pause()');
$cluster->stop($primary);
opens_as($primary, 'standby', 'a stop in maintenance mode');
{
    local $cluster->node($primary)->{command} = [ "$bin/postgres", '-b', '-D', $cluster->data($primary) ];
    $cluster->start($primary);
    is($cluster->sql($primary, 'SELECT pg_is_in_recovery()'), 'f', 'pg_upgrade can start it as a primary');
    $cluster->stop($primary);
}
opens_as($primary, 'standby', 'after pg_upgrade');
$cluster->start($primary);
$cluster->sql($cluster->wait_primary, 'SELECT ha_resume()');

$primary = $cluster->wait_whole;
my $data = $cluster->data($primary);
$cluster->kill_everything($primary);
opens_as($primary, 'refused', 'kill -9 of all processes');
like(PgHaCluster::read_file($cluster->dir . '/stock.log'), qr/add_pg_ha_to_shared_preload_libraries/,
    'the error names the fix');

my ($guard) = glob "$data/pg_replslot/pg_ha_member.*";
rmdir $guard or die "rmdir: $!\n";
is($cluster->opens_without_pg_ha($primary), 'writable', 'control: without the guard, it is a second primary');
mkdir $guard or die "mkdir: $!\n";

# pg_rewind first recovers its target in single-user mode.
my $new = $cluster->wait_primary(grep { $_ ne $primary } $cluster->names);
$cluster->sql($new, 'CHECKPOINT');
$cluster->must_run("$bin/pg_rewind", '--no-sync', '-R', '-D', $data, '--source-server',
    'host=127.0.0.1 user=postgres port=' . $cluster->node($new)->{port});
$cluster->write_node_settings($primary);
$cluster->start($primary);
$cluster->wait_standby_of($primary, $new);

done_testing();
