# SPDX-License-Identifier: PostgreSQL
#
# Slow is not dead. While every flush takes seconds, the primary keeps its role and its standbys. After its crash, the
# first winner opens for writes.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaShortForm qw(end_short_form);
use PgHaSlowDisks;
use Test::More;

# With a lease of 3 s, a busy machine causes no election. A write of the state file takes 4 s.
my $settings = "pg_ha.lease_duration = 3s\n";

sub start_writing {
    my (%options) = @_;
    my $cluster = PgHaSlowDisks->new(settings => $settings, limit => 400, %options);
    $cluster->start_all;
    $cluster->ledger->start;
    $cluster->ledger->wait(20, 'on fast disks');
    return $cluster;
}

my $cluster = start_writing();
my $primary = $cluster->wait_whole;
my $roles = $cluster->roles($primary);
$cluster->delay_flushes(2000);
$cluster->ledger->wait(3, 'while a flush takes 2 s');
$cluster->change_configuration($primary);
$cluster->sql($primary, 'SELECT pg_switch_wal()', 60);
$cluster->ledger->wait(8, 'after the standbys have created a segment');
is($cluster->roles($primary), $roles, 'the term and the sync set are unchanged');

$cluster->delay_flushes(300);
$cluster->ledger->wait(10, 'while a flush takes 0.3 s');
my @standbys = grep { $_ ne $primary } $cluster->names;
$cluster->kill_everything($primary);
my $new = $cluster->wait_primary(@standbys);
$cluster->ledger->wait(5, 'after the failover', $new);
my $abandoned = q{SELECT count(*) FROM ha_events
    WHERE from_role = 'promoting' AND to_role NOT IN (from_role, 'primary')};
is($cluster->sql($_, $abandoned), 0, "$_ has not abandoned a promotion") for @standbys;
$cluster->delay_flushes(0);
$cluster->ledger->verify($new);
$cluster->end;
end_short_form();

SKIP: {
    skip 'needs the module with injected bugs', 1 if !$ENV{PG_HA_PLANTED_BINDIR};
    local $ENV{PG_HA_PLANTED_BUG} = 'silent_while_saving';
    $cluster = start_writing(bindir => $ENV{PG_HA_PLANTED_BINDIR});
    $primary = $cluster->wait_whole;
    $cluster->delay_flushes(2000);
    $cluster->start_program('ha_set', "$cluster->{bindir}/psql", '-Xqc', q{SELECT ha_set('retention_size', '99MB')},
        'postgresql://postgres@' . $cluster->addresses($primary));
    $cluster->poll($primary, 'SELECT ha_is_primary()', 'f',
        'negative control: a primary that is silent while it writes its state file loses its lease');
}
done_testing();
