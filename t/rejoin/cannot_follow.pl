# SPDX-License-Identifier: PostgreSQL
#
# An old primary that cannot become a standby in place.  With restart_after_crash = off it ends, and its next start is a standby,
# rewound first where it has to be.  With limits that would stop its recovery it stays fenced until it is restarted;
# every member says so while there is time.  higher_limits.pl has the same with restart_after_crash = on.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaScenes;
use Test::More;

my $cluster = PgHaCluster->new(limit => 600, settings => "restart_after_crash = off\n");
$cluster->start_all;
make_filler($cluster, 0);

# Frozen past its lease, it wakes up in another's term.
sub lose_term {
    my ($old) = @_;
    $cluster->freeze($old);
    my $new = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
    $cluster->ledger->wait(50, "on $new");
    $cluster->thaw($old);
    return $new;
}

# Streams from the new primary; if it has WAL of its own it asks for another restart first.
sub home {
    my ($old, $new, $log) = @_;
    my $restarts = 0;
    $cluster->until_true(180, "$old streams from $new", sub {
        return 1 if $cluster->streams($old, $new);
        if (!$restarts && $cluster->log_text($old, $log) =~ m{has to be rewound to the history of $new.*restart_after_crash is off, so restart}s) {
            ++$restarts;
            $cluster->stop($old);
            $cluster->start($old);
        }
        return;
    });
    pass("$old streams from $new");
    return $restarts;
}

# -- it loses its term with restart_after_crash = off: first without, then with WAL of its own
my $old = 'london';
for my $diverged (0, 1) {
    $cluster->ledger->start;
    $cluster->ledger->wait(50, "on $old");
    $cluster->diverge($old, 2000) if $diverged;
    my $log = $cluster->log_size($old);
    my $new = lose_term($old);
    my $how = $diverged ? 'with WAL of its own' : 'without WAL of its own';
    $cluster->until_true(60, "$old ends, $how", sub { !PgHaCluster::is_running($cluster->postmaster($old)) });
    like($cluster->log_text($old, $log), qr{restarting as a standby: .*restart_after_crash is off, so this server shuts down now}s,
        "$how: its log says that it ends and why");
    ok(-e $cluster->data($old) . '/standby.signal', 'standby.signal was written before');
    $cluster->start($old);
    is($cluster->sql($old, 'SELECT pg_is_in_recovery()'), 't', "the next start of $old is a standby");
    my $restarts = home($old, $new, $log);
    if ($diverged) {
        is($restarts, 1, 'it asked for another restart');
        like($cluster->log_text($old, $log), qr{pg_ha_rejoin: done: rewound to $new}, 'which has rewound it');
    }
    $cluster->ledger->stop;
    $cluster->wait_ready($new, 120);
    $cluster->compare_data($new, [ $cluster->names ], qw(ledger filler));
    $old = $new;
}

# -- the other two get more connections than the primary has: it could not follow them, and everybody says so
my @others = grep { $_ ne $old } $cluster->names;
for my $name (@others) {
    $cluster->stop($name);
    $cluster->write_node_settings($name, max_connections => 150);
    $cluster->start($name);
    $cluster->wait_standby_of($name, $old);
}
$cluster->wait_ready($old, 120);
my $why = 'max_connections is 100 here and 150 there';
for my $name ($cluster->names) {
    $cluster->poll($name, "SELECT reason LIKE '%could not follow % as primary: $why%' FROM ha_members WHERE name = '$old'", 't',
        "$name says that $old could not follow");
}
my $quiet = "SELECT count(*) FROM ha_members WHERE name <> '$old' AND reason LIKE '%follow % as primary%'";
$cluster->poll($old, $quiet, '0', 'nothing is said about those that could');
$cluster->wait_log($old, qr{WARNING:  pg_ha: this server could not follow}, 'its log warns');

$cluster->poll($old, "SELECT sync_set LIKE '%$others[0]%' FROM ha_cluster", 't', "commits count on $others[0]");
my (undef, undef, $refusal) = $cluster->try_sql($old, "SELECT ha_switchover('$others[0]')");
like($refusal, qr{$others[0] could not be followed by this server: $why}, 'a switchover is refused, since this server could not follow');

# -- nobody heeds that, and it loses its term
$cluster->ledger->start;
$cluster->ledger->wait(50, "on $old");
my $log = $cluster->log_size($old);
my $new = lose_term($old);
$cluster->wait_log($old, qr{is fenced, but does not become a standby: it cannot follow $new: $why}, 'it refuses to become a standby', $log);
my $pid = $cluster->postmaster($old);
ok(PgHaCluster::is_running($pid), 'its server goes on');
is(($cluster->try_sql($old, 'SET pg_ha.fence_reads = off; SELECT count(*) > 0 FROM ledger'))[1], 't', 'and its rows can be rescued');
my ($status, undef, $error) = $cluster->try_sql($old, 'INSERT INTO ledger VALUES (-1, 0)');
isnt($status, 0, 'but writes nothing');
like($error, qr{25006}, 'because it is fenced');
$cluster->poll($new, "SELECT reason LIKE '%cannot follow $new: $why%' FROM ha_members WHERE name = '$old'", 't', "$new says why");
$cluster->stop($old);
$cluster->write_node_settings($old, max_connections => 150);
$cluster->start($old);
home($old, $new, $log);
$cluster->wait_ready($new, 120);
$cluster->poll($new, "SELECT count(*) FROM ha_members WHERE reason LIKE '%follow % as primary%'", '0', 'and no alarm is left');
$cluster->ledger->verify($new);
$cluster->compare_data($new, [ $cluster->names ], qw(ledger filler));

# -- lower limits keep nobody from starting; for good they come with the primary's WAL, as docs/configuration.md says
$log = $cluster->log_size($old);
$cluster->write_node_settings($_, max_connections => 80) for $cluster->names;
$cluster->stop($old);
$cluster->start($old);
like($cluster->log_text($old, $log), qr{max_connections is 80 here, but this server starts with 150}, "$old starts all the same, and says how");
is($cluster->sql($old, 'SHOW max_connections'), 150, 'with what its recovery needs');
$cluster->wait_standby_of($old, $new);
my @standbys = grep { $_ ne $new } $cluster->names;
$cluster->wait_ready($new);
$cluster->try_sql($new, 'SELECT ha_restart(lower_limits => true)');
$cluster->poll($new, 'SHOW max_connections', 80, "$new restarts with the lower limit");
$cluster->wait_primary($new);
$cluster->wait_standby_of($_, $new) for @standbys;
$cluster->stop($old);
$cluster->start($old);
is($cluster->sql($old, 'SHOW max_connections'), 80, 'and a standby has it from its next start on');
done_testing();
