# SPDX-License-Identifier: PostgreSQL
#
# ha_restart() is refused if it would stop writes because another member is away, and works otherwise.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaConfig;
use Test::More;

my $cluster = PgHaConfig->new;
$cluster->start_with_roles;
my $started = 'SELECT pg_postmaster_start_time()';

sub refuses {
    my ($name, $away, $what) = @_;
    my $before = $cluster->sql($name, $started);
    like($cluster->as_role($name, 'postgres', 'SELECT ha_restart()'),
        qr/\AERROR: +HA008: .*stop writes.*\nDETAIL: .*: $away\.\nHINT: .*service manager/, $what);
    is($cluster->sql($name, $started), $before, "... and $name keeps running");
    return;
}

sub restarts {
    my ($name, $what) = @_;
    my $incarnation = $cluster->sql('london', "SELECT incarnation FROM ha_members WHERE name = '$name'");
    unlike($cluster->as_role($name, 'postgres', 'SELECT ha_restart()'), qr/ERROR/, $what);
    $cluster->poll('london', "SELECT incarnation > $incarnation AND streaming AND liveness = 'alive'"
        . " AND role = 'standby' FROM ha_members WHERE name = '$name'", 't', "... and $name is back");
    $cluster->wait_whole;
    return;
}

# This is the request of a call on paris whose shutdown has not begun yet.
$cluster->poll('london', 'SELECT count(*) FROM ha_members WHERE streaming AND NOT is_self', '2', 'both stream');
is($cluster->sql('london', q{SELECT ha_config_peer('turn', 'paris')}), '', 'the primary lets paris restart');
refuses('rome', 'paris', 'a simultaneous call on the other standby is refused');
refuses('london', 'paris', 'so is one on the primary');
restarts('paris', 'paris can restart');
restarts('rome', 'then rome can, without a wait');

my $receiver = $cluster->process('rome', 'walreceiver');
kill 'STOP', $receiver;
$cluster->sql('london', 'CREATE TABLE news ()');
$cluster->poll('london', q{SELECT 'stalled' = ANY (reason_codes) FROM ha_members WHERE name = 'rome'}, 't',
    "rome's stream stalls");
refuses('paris', 'rome', 'the only standby that confirms commits is not restarted');
kill 'CONT', $receiver;

$cluster->stop('rome');
$cluster->poll('london', q{SELECT liveness <> 'alive' FROM ha_members WHERE name = 'rome'}, 't', 'rome is down');
refuses('paris', 'rome', 'the last standby is not restarted');

$cluster->sql('london', $_) for 'ALTER SYSTEM SET default_transaction_read_only = on', 'SELECT pg_reload_conf()';
$cluster->poll('london', 'SELECT writable FROM ha_cluster', 'f', 'sessions begin read-only');
refuses('paris', 'rome', 'that does not make the majority dispensable');
$cluster->sql('london', $_) for 'ALTER SYSTEM RESET default_transaction_read_only', 'SELECT pg_reload_conf()';
$cluster->poll('london', 'SELECT writable FROM ha_cluster', 't', 'sessions can write again');

$receiver = $cluster->process('paris', 'walreceiver');
kill 'STOP', $receiver;
$cluster->try_sql('london', 'INSERT INTO news DEFAULT VALUES', 1);
$cluster->poll('london', 'SELECT writable FROM ha_cluster', 'f', 'commits hang');
is($cluster->sql('london', q{SELECT ha_config_peer('turn', 'paris')}), '', 'then its restart may be the repair');
kill 'CONT', $receiver;
done_testing();
