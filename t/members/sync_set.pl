# SPDX-License-Identifier: PostgreSQL
#
# Commits wait for who streams, the sync set.  Who is stopped or hangs leaves it, comes back once it has caught up, and no server is restarted for
# it.  Whose stream the primary refuses asks ever less often, every member says why, and the stream is there soon after the cause is gone.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use Test::More;
use Time::HiRes qw(time);

my $cluster = PgHaCluster->new;
$cluster->start_all;
my %postmaster = map { $_ => $cluster->postmaster($_) } qw(london paris);

# Names in the order of the list, which is that of their identities.
sub sync_set_is {
    my ($quorum, @names) = @_;
    my $expected = join ',', sort @names;
    $cluster->poll('london', "SELECT write_quorum || ' ' || string_agg(m.name, ',' ORDER BY m.name)"
        . ' FROM ha_cluster, ha_members m WHERE m.in_sync_set GROUP BY write_quorum', "$quorum $expected",
        "the sync set is $expected, the write quorum $quorum");
}

sub setting_on {
    my ($count, $names, @nodes) = @_;
    for my $node (@nodes) {
        $cluster->until_true(60, "synchronous_standby_names on $node is ANY $count of $names", sub {
            my (undef, $value) = $cluster->try_sql($node, 'SHOW synchronous_standby_names');
            return 0 unless $value =~ m{^ANY $count \((.*)\)$};
            return join(',', sort map { s{"}{}gr } split /,/, $1) eq $names;
        });
        pass("synchronous_standby_names on $node is ANY $count of $names");
    }
}

# -- all stream
sync_set_is(2, qw(london paris rome));
setting_on(1, 'london,paris,rome', qw(london paris rome));
$cluster->ledger->start;
$cluster->ledger->wait(100, 'all three run');

# -- a standby is stopped: commits go on without it.  The manager worker of paris reads the new value before it has told anybody of it, as
# where two changes follow each other closely.
my $manager = $cluster->process('paris', 'pg_ha manager');
kill 'STOP', $manager;
$cluster->stop('rome', 'immediate');
sync_set_is(2, qw(london paris));
$cluster->poll('paris', "SELECT string_agg(name, ',' ORDER BY name) FROM ha_members WHERE in_sync_set", 'london,paris', 'paris has the record');
kill $_, $manager for qw(HUP CONT);
setting_on(1, 'london,paris', qw(london paris));
$cluster->ledger->wait(100, 'one standby is gone');
like($cluster->log_text('london'), qr/sync set loses rome: (unreachable|not streaming) for 2\.0 s/, 'the log says who is lost, and why');

# -- it is back: it counts again, but not before it streams.  Its log has a process of its own now, as on most sites.
$cluster->write_node_settings('rome', logging_collector => 'on');
$cluster->start('rome');
my $title = PgHaCluster::major() < 19 ? 'logger' : 'syslogger';
my $logger = $cluster->process('rome', $title);
sync_set_is(2, qw(london paris rome));
setting_on(1, 'london,paris,rome', qw(london paris rome));
ok($cluster->streams('rome', 'london'), 'who is counted streams');

# -- both walreceivers hang while everything else runs: with a minimum of 0 the primary goes on alone, and nobody else may be elected.  Its
# settings cannot be written any more, as on a full disk.
$cluster->sql('london', q{SELECT ha_set('min_sync_standbys', '0')});
my $in_the_way = $cluster->data('london') . '/postgresql.auto.conf.tmp';
mkdir $in_the_way or die "mkdir: $!";
my @hung = map { $cluster->process($_, 'walreceiver') } qw(paris rome);
kill 'STOP', @hung;
sync_set_is(1, qw(london));
$cluster->ledger->wait(100, 'no standby streams');
$cluster->poll('london', 'SELECT failover_possible, failover_reason FROM ha_cluster',
    qr/^f\|no other node is sure to have every commit: the sync set is london; (paris, rome|rome, paris) must stream and catch up first/,
    'no failover is possible, and it says who has to catch up');
kill 'CONT', @hung;
sync_set_is(2, qw(london paris rome));
rmdir $in_the_way or die "rmdir: $!";
$cluster->sql('london', q{SELECT ha_set('min_sync_standbys', '-1')});

# -- with pg_ha.min_sync_standbys they stay in it, and commits wait
$cluster->sql('london', 'ALTER SYSTEM SET pg_ha.min_sync_standbys = 2');
$cluster->sql('london', 'SELECT pg_reload_conf()');
sync_set_is(3, qw(london paris rome));
setting_on(2, 'london,paris,rome', qw(london paris rome));
$cluster->ledger->wait(50, 'two standbys are demanded, and there');
is($cluster->process('rome', $title), $logger, 'the process that writes the log has lived through all these reloads');
$cluster->stop('rome', 'immediate');
$cluster->poll('london', 'SELECT reason FROM ha_cluster', qr/^commits wait: min_sync_standbys = 2, and rome is (?:unreachable|not )/,
    'ha_cluster says what commits wait for');
my ($status) = $cluster->try_sql('london', 'INSERT INTO ledger VALUES (-1, 0)', 3);
is($status, 124, 'a commit waits');
sync_set_is(3, qw(london paris rome));
$cluster->start('rome');
$cluster->ledger->wait(50, 'it is back');

is($cluster->postmaster($_), $postmaster{$_}, "$_ was not restarted") for qw(london paris);
$cluster->sql('london', 'ALTER SYSTEM RESET pg_ha.min_sync_standbys');
$cluster->sql('london', 'SELECT pg_reload_conf()');
sync_set_is(2, qw(london paris rome));

sub reload {
    my ($name) = @_;
    $cluster->sql($name, 'SELECT pg_reload_conf()');
}

sub end_stream {
    $cluster->sql('london', q{SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name = 'paris'});
}

# -- the primary has no line for a standby in pg_hba.conf
my $hba = $cluster->data('london') . '/pg_hba.conf';
my $allowed = PgHaCluster::read_file($hba);
PgHaCluster::write_file($hba, "host replication all all reject\n$allowed");
reload('london');
my $log = $cluster->log_size('paris');
my $told = q{SELECT count(*) FROM ha_events WHERE reason LIKE 'gets no WAL%'};
my $before = $cluster->sql('paris', $told);
end_stream();
my $begun = time;
for my $name ($cluster->names) {
    $cluster->poll($name, q{SELECT reason FROM ha_members WHERE name = 'paris'}, qr{^gets no WAL from london: .*pg_hba\.conf rejects},
        "$name says why paris does not stream");
}
$cluster->until_true(60, '10 s have passed', sub { time - $begun > 10 });
my $tries = () = $cluster->log_text('paris', $log) =~ m{could not connect to the primary server}g;
cmp_ok($tries, '<=', 20, "paris has not tried all the time");
cmp_ok($tries, '>=', 3, 'but several times');
is($cluster->sql('paris', $told) - $before, 1, 'ha_events says so once');
PgHaCluster::write_file($hba, $allowed);
reload('london');
$cluster->wait_standby_of('paris', 'london', 20);
$cluster->poll('london', q{SELECT reason FROM ha_members WHERE name = 'paris'}, 'follows london', 'nothing is left of it');

# -- the standby comes as a role that does not exist; the cause is mended there
$cluster->write_node_settings('paris', 'pg_ha.replication_conninfo' => q{'user=nobody'});
reload('paris');
$cluster->poll('london', q{SELECT reason FROM ha_members WHERE name = 'paris'}, qr{^gets no WAL from london: .*"nobody"},
    'a change of pg_ha.replication_conninfo is heeded, and its effect told');
$cluster->write_node_settings('paris');
reload('paris');
$cluster->wait_standby_of('paris', 'london', 20);

# -- another tool has left a slot's name in the configuration: no primary has that slot, and nobody needs it
$cluster->write_node_settings($_, primary_slot_name => q{'left_behind'}) for $cluster->names;
reload($_) for $cluster->names;
end_stream();
$cluster->wait_standby_of('paris', 'london');
$cluster->kill_everything('london');
my $new = $cluster->wait_primary(qw(paris rome));
$cluster->start('london');
$cluster->bring_back('london', $new);
$cluster->wait_ready($new);
is($cluster->sql($new, q{SELECT count(*) FROM pg_replication_slots WHERE slot_name NOT LIKE 'pg\_ha%'}), 0, 'without a slot of that name');
$cluster->ledger->verify($new);
done_testing();
