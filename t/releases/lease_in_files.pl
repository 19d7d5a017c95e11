# SPDX-License-Identifier: PostgreSQL
#
# pg_ha.lease_duration in the files and a restart change the cluster's lease, as in release 1.0.  A value from ha_set()
# overrides the files, as in release 1.1.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use Test::More;

my $cluster = PgHaCluster->new;
$cluster->start_all;
my $lease = q{SELECT value FROM ha_settings WHERE name = 'lease_duration'};

# Returns the primary.
sub restart_all_with {
    my ($value) = @_;
    $cluster->stop($_) for $cluster->names;
    $cluster->write_node_settings($_, 'pg_ha.lease_duration' => $value) for $cluster->names;
    $cluster->start($_) for $cluster->names;
    return $cluster->wait_whole;
}

# A switchover takes many ticks of the primary, so a change that was due would have been made by then.
sub keeps {
    my ($value, $what) = @_;
    $cluster->switch_over($cluster->wait_whole);
    is($cluster->sql($cluster->wait_whole, $lease), $value, $what);
    return;
}

my $kept = qr/the cluster keeps lease_duration/;

restart_all_with('3s');
$cluster->poll($_, $lease, '3s', "$_ uses the lease of the files", 20) for $cluster->names;
unlike($cluster->log_text($_), $kept, "$_ has not denied that change") for $cluster->names;

my $primary = restart_all_with(undef);
$cluster->poll($_, $lease, 'auto', "$_ uses the default again", 20) for $cluster->names;

# -- a rolling restart
my ($standby) = grep { $_ ne $primary } $cluster->names;
$cluster->stop($standby);
$cluster->write_node_settings($standby, 'pg_ha.lease_duration' => '4s');
$cluster->start($standby);
$cluster->wait_home($standby);
is($cluster->sql($primary, $lease), 'auto', "a standby's setting changes nothing");
$cluster->switch_over($primary, $standby);
$cluster->poll($_, $lease, '4s', "$_ uses it once that standby is the primary", 20) for $cluster->names;
keeps('4s', 'a primary with an unchanged setting does not revert it');

# -- ha_set()
$cluster->sql($cluster->wait_whole, q{SELECT ha_set('lease_duration', '2500ms')});
$cluster->poll($_, $lease, '2500ms', "$_ uses the value of ha_set()") for $cluster->names;
restart_all_with('3s');
keeps('2500ms', 'the files do not override it');
$cluster->poll($cluster->wait_whole, q{SELECT reason FROM ha_events WHERE code = 'setting'},
    qr/$kept = 2500 ms, regardless of this server's configuration/, 'the primary reports that');
done_testing();
