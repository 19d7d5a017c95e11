# SPDX-License-Identifier: PostgreSQL
#
# A member is not rewound automatically when it has evidence that the primary lacks acknowledged commits. Such a
# primary comes from a second forced failover, or from a winner that opens too early, as one of release 1.1 can.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaManual;
use PgHaSafety;
use PgHaWal qw(block_replay commit_rows flip_byte kill_primary_for own_reason rows_on wait_flushed);
use Test::More;

my $settings = "pg_ha.lease_duration = '1s'\nmax_standby_streaming_delay = -1\n";
my ($rejoin, $failover) = map { $_->{text} } PgHaManual::commands_of('docs/damaged-wal.md', 'A member keeps its data');

sub force {
    my ($cluster, $name) = @_;
    $cluster->until_true(60, "$name is forced",
        sub { ($cluster->try_sql($name, $failover, 90))[0] == 0 });
    return $cluster->sql($name, 'SELECT term FROM ha_cluster');
}

# Waits for the decision, and returns whether the member has kept its data.
sub keeps_data {
    my ($cluster, $name, $log) = @_;
    $cluster->wait_log($name, qr/keeps its data|pg_ha_rejoin: done/, "$name has met the primary", $log, 120);
    return $cluster->log_text($name, $log) !~ /pg_ha_rejoin: done/;
}

# Each member has its own terms for forced failovers, so one of the two orders restarts the one with the higher term.
for my $first_has_higher_term (1, 0) {
    subtest 'two forced primaries, the ' . ($first_has_higher_term ? 'higher' : 'lower') . ' term restarts' => sub {
        my $cluster = PgHaCluster->new(settings => $settings);
        $cluster->start_all;
        commit_rows($cluster, 'london', 10);
        wait_flushed($cluster, 'london', qw(paris rome));
        $cluster->power_off;
        my %term;
        for my $name (qw(paris rome)) {
            $cluster->start($name);
            $term{$name} = force($cluster, $name);
            commit_rows($cluster, $name, 5);
            $cluster->kill_everything($name);
        }
        my ($stale, $working) = sort { ($term{$b} <=> $term{$a}) * ($first_has_higher_term ? 1 : -1) } keys %term;
        $cluster->start($working);
        $cluster->wait_primary($working);
        commit_rows($cluster, $working, 50);
        my %log = map { $_ => $cluster->log_size($_) } keys %term;
        $cluster->launch($stale);
        $cluster->until_true(120, 'they have met',
            sub { grep { $cluster->log_text($_, $log{$_}) =~ /keeps its data|pg_ha_rejoin: done/ } keys %term });
        is($cluster->find_primary, $working, 'the working primary stays the primary');
        $cluster->poll_rows($working, 'SELECT count(*) FROM acked', 65, 'with all its rows', 10);
        ok(keeps_data($cluster, $stale, $log{$stale}), 'the other one keeps its data') or return $cluster->end;

        my @reinit = ('reinit', '--yes', '-D', $cluster->data($stale));
        my $refusal = qr/$stale may have acknowledged commits that the primary $working lacks/;
        PgHaCtl->new($cluster)->says(1, $refusal, 'pg_hactl reinit refuses to replace it', @reinit);
        $cluster->stop($stale);
        PgHaCtl->new($cluster)->says(1, $refusal, 'also while the server is stopped', @reinit);
        $cluster->start($stale);
        $cluster->poll($stale, own_reason(), qr/^keeps its data: $working lacks commits of another forced.*ha_rejoin/,
            'also after a restart, and its status says what to do');
        safety(is(rows_on($cluster, $stale), 15, 'a superuser can read its rows'));
        like(($cluster->try_sql($stale, 'SELECT ha_rejoin()'))[2], qr/cannot rejoin without data loss.*HINT/s,
            'ha_rejoin() needs accept_data_loss');
        like(($cluster->try_sql($stale, 'SELECT ha_reinit()'))[2], qr/cannot be re-cloned in place/,
            'ha_reinit() is no way around it');
        like(($cluster->try_sql($working, 'SELECT ha_rejoin(true)'))[2], qr/cannot force a rejoin.*HINT/s,
            'and is refused on any other member');
        $cluster->sql($stale, $rejoin);
        $cluster->poll_rows($stale, 'SELECT count(*) FROM acked', 65, 'with it the member follows the primary', 120);
        $cluster->end;
    };
}

# Returns the cluster, and whether the sound standby has kept its rows.
sub open_too_early {
    my ($bugs) = @_;
    local $ENV{PG_HA_PLANTED_BUG} = $bugs;
    my $cluster = PgHaCluster->new(bindir => $ENV{PG_HA_PLANTED_BINDIR},
        settings => "${settings}pg_ha.min_sync_standbys = 0\n");    # the winner is read, and has no standby
    $cluster->start_all;
    commit_rows($cluster, 'london', 10);
    my $query = block_replay($cluster, 'london', 'paris');
    my $place = commit_rows($cluster, 'london', 10);
    wait_flushed($cluster, 'london', qw(paris rome));
    flip_byte($cluster, 'paris', $place);
    kill_primary_for($cluster, qw(london paris rome));
    is(rows_on($cluster, $cluster->wait_primary('paris')), 10, 'the injected bug opens paris without 10 rows');
    $cluster->write_node_settings('rome');
    kill 'HUP', $cluster->postmaster('rome');
    $query->end;
    return ($cluster, keeps_data($cluster, 'rome', 0));
}

subtest 'a winner opens behind the position that won the votes' => sub {
    plan(skip_all => 'needs the module of `make planted-module`') unless $ENV{PG_HA_PLANTED_BINDIR};
    my ($cluster, $kept) = open_too_early('replay_not_awaited');
    ok($kept, 'the standby that voted for it keeps its data');
    my $log = $cluster->log_size('london');
    $cluster->launch('london');
    ok(keeps_data($cluster, 'london', $log), 'so does the old primary');
    $cluster->poll('paris', q{SELECT count(*) FROM ha_members WHERE reason LIKE '%paris lacks acknowledged commits%'},
        2, 'the primary shows it');

    $cluster->stop('paris');
    force($cluster, 'rome');
    safety(is(rows_on($cluster, 'rome'), 20, 'a forced failover brings the rows back'));
    $cluster->launch('paris');
    $cluster->poll_rows($_, 'SELECT count(*) FROM acked', 20, "and $_ follows", 120) for qw(london paris);
    $cluster->end;

    ($cluster, $kept) = open_too_early('replay_not_awaited,evidence_ignored');
    ok(!$kept, 'control: without the rule, the standby is rewound');
    $cluster->end;
};

done_testing();
