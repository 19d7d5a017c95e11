# SPDX-License-Identifier: PostgreSQL
#
# Standbys that are cloned while the archive is down lack the backlog. They report that before a promotion, and a new
# primary reports a gap only if there is one.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaArchive;
use PgHaCluster;
use PgHaCtl;
use Test::More;

my $cluster = PgHaCluster->new;
my $archive = PgHaArchive->new($cluster);
$cluster->{settings} .= $archive->settings;
$cluster->start_all(sub {
    $archive->works(0);
    $cluster->sql('london', "INSERT INTO ledger VALUES ($_, 0); SELECT pg_switch_wal()") for 1 .. 3;
});

my $warns = q{SELECT count(*) FROM ha_fitness WHERE 'cannot_archive' = ANY (reasons) AND detail ~ 'leaves a gap'};
$cluster->poll('london', $warns, '2', 'the standbys report the backlog that they lack', 90);
my $ctl = PgHaCtl->new($cluster);
$ctl->says(0, qr/WARNING:  paris cannot archive WAL: promoting it leaves a gap/, 'a switchover warns of the gap',
    qw(switchover --to paris --dry-run -d), $ctl->conninfo);

# The manager of paris does not see the archive catch up before the promotion.
my $manager = $cluster->process('paris', 'pg_ha manager');
kill 'STOP', $manager;
$archive->works(1);
$archive->wait_for('london');
$cluster->poll('london', "$warns AND name = 'rome'", '0', 'the defect ends with the backlog', 90);
$cluster->switch_over('london', 'paris');
$cluster->poll('paris', 'SELECT pg_is_in_recovery()', 'f', 'paris is promoted');
kill 'CONT', $manager;
$cluster->wait_primary('paris');
$archive->wait_for('paris');
is($cluster->sql('paris', q{SELECT count(*) FROM ha_events WHERE reason ~ 'permanently missing'}), '0',
    'a gap that the old primary has closed is not reported');
done_testing();
