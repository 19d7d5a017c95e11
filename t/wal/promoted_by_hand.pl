# SPDX-License-Identifier: PostgreSQL
#
# A standby is promoted by hand, past pg_ha: it takes the number that the next elected primary's timeline
# will have.  What it wrote is on nobody else, so it must never be taken for a copy of that primary: no
# stream, no acknowledgement, and no commit lost.  And it comes home by itself, whatever was elected meanwhile.
#
# A member ignores pg_ctl promote, so an injected bug lets it through.  This is the second line of defence, for a recovery target.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSafety;
use PgHaScenes;
use Test::More;
use Time::HiRes qw(sleep);

my $planted = $ENV{PG_HA_PLANTED_BINDIR} // '';
plan(skip_all => 'needs the module of `make planted-module`, as scripts/test has it') unless -x "$planted/postgres";
local $ENV{PG_HA_PLANTED_BUG} = 'manual_promotion';

my ($cluster, $obstacle, $primary);

# Paris is promoted by hand, and loses its vote to oslo.  Two of the others elect a primary without knowing of it.  Answers the number of that one's timeline.
sub promote_and_elect {
    $cluster = PgHaCluster->new(bindir => $planted, nodes => [qw(london paris rome oslo)], settings => "pg_ha.lease_duration = '1s'\npg_ha.fence_wait = '300ms'\n");
    $cluster->start_first;
    for my $name (qw(paris rome oslo)) {
        $cluster->clone($name, 'london');
        $cluster->start($name);
    }
    $cluster->poll('london', 'SELECT voters, members FROM ha_cluster', '3|4', 'three of four vote');
    $cluster->sql('london', 'SELECT pg_switch_wal()');
    $cluster->sql('london', 'INSERT INTO ledger SELECT -g, 0 FROM generate_series(1, 100) g');
    $cluster->poll_rows('paris', 'SELECT count(*) FROM ledger', 100, 'paris has everything');

    # What it may do as long as nobody rewinds it.
    $obstacle = "$cluster->{dir}/paris.pg_ha/rejoin.new";
    mkdir $obstacle or die "mkdir: $!";
    my ($status) = PgHaCluster::run_command(20, "$cluster->{bindir}/pg_ctl", '-D', $cluster->data('paris'), qw(promote -W));
    is($status, 0, 'paris is promoted by hand');
    # It is writable for a moment.  What is refused has been written to its WAL all the same.
    my $acknowledged = 0;
    $cluster->until_true(20, 'paris is a standby again', sub {
        my ($done) = $cluster->try_sql('paris', 'INSERT INTO ledger SELECT -1000 - g, 0 FROM generate_series(1, 20000) g');
        ++$acknowledged if $done == 0;
        return $cluster->log_text('paris') =~ /restarting as a standby/;
    });
    safety(is($acknowledged, 0, 'it acknowledged nothing'));
    $cluster->wait_log('paris', qr/promoted manually: it restarts as standby|is not usable: it knows terms up to 1, but the server is on timeline 2/,
        'it comes back without a vote');
    is($cluster->sql('london', 'SELECT ha_is_primary()'), 't', 'the primary goes on');
    $cluster->poll('london', 'SELECT reason FROM ha_members WHERE name = \'paris\'', qr/rewound/, 'and says what is to be done about paris');
    $cluster->ledger->start(qw(london rome));
    $cluster->ledger->wait(50, 'with two of three');

    # All are stopped; london and rome elect a new term without knowing of paris.
    $cluster->ledger->stop;
    $cluster->stop($_) for qw(oslo paris rome london);
    $cluster->start($_) for qw(london rome);
    $primary = $cluster->wait_primary('london', 'rome');
    $cluster->ledger->start(qw(london rome));
    $cluster->ledger->wait(50, 'in the new term');
    return $cluster->sql($primary, 'SELECT substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)');
}

# A slow disk costs a ballot, and the number with it.
my $timeline;
for my $attempt (1 .. 5) {
    $timeline = promote_and_elect();
    last if $timeline eq '00000002';
    $cluster->end;
}
is($timeline, '00000002', 'on the timeline that paris has, too');
$cluster->start('paris');
$cluster->ledger->wait(50, 'with paris back as a standby');
my $streamed = 0;
for (1 .. 30) {
    $streamed += $cluster->sql($primary, "SELECT count(*) FROM pg_stat_replication WHERE application_name = 'paris' AND state = 'streaming'");
    sleep 0.1;
}
is($streamed, 0, 'paris does not stream from a primary whose history it does not share');

# Its WAL is ahead of everybody's.  Still it is no candidate when the primary is lost, not even with rome's help.
$cluster->ledger->stop;
$cluster->kill_everything($primary);
is(promoted_within($cluster, 4, 'paris'), undef, 'paris is not elected');
$cluster->start($primary);
$primary = $cluster->wait_primary('london', 'rome');
$cluster->ledger->start(qw(london rome));
$cluster->ledger->wait(50, 'in the term after that');

# That term's timeline has a history which names paris' number.  paris lives on, did not fetch it ...
my ($newest) = $cluster->sql($primary, "SELECT substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)");
cmp_ok(hex $newest, '>', 2, 'the primary is on a later timeline');
is($cluster->sql('paris', 'SELECT pg_is_in_recovery()'), 't', 'paris has not died of it');
ok(!-e $cluster->data('paris') . "/pg_wal/$newest.history", 'and has no history of it');
# ... and if it had, by its archive for instance, it would start all the same.
$cluster->stop('paris', 'immediate');
$cluster->must_run('cp', map { $cluster->data($_) . "/pg_wal/$newest.history" } $primary, 'paris');
my $log = $cluster->log_size('paris');
rmdir $obstacle or die "rmdir: $!";
$cluster->start('paris');
$cluster->wait_log('paris', qr/removing the history file of timeline @{[hex $newest]}/, 'recovery is not shown a history that is not its own', $log);

# pg_rewind would take the two timelines of the number 2 for one.
$cluster->wait_log('paris', qr/re-cloning: a manual promotion created timeline 2/, 'paris is cloned', $log);
$cluster->wait_standby_of('paris', $primary, 120);
$cluster->ledger->wait(50, 'with paris at home');
$cluster->ledger->verify($primary);
$cluster->sql($primary, 'CREATE EXTENSION amcheck');
$cluster->compare_data($primary, [qw(london paris rome)], 'ledger');
safety(is($cluster->sql('paris', 'SELECT count(*) FROM ledger WHERE id < -1000'), 0, 'nothing of what it wrote by hand'));
like(join('', glob($cluster->data('paris') . '.pg_ha/diverged/*/00000002*')), qr/00000002/, 'which is kept aside');
done_testing();
