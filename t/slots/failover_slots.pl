# SPDX-License-Identifier: PostgreSQL
#
# Logical slots that are made for it survive failovers, from PostgreSQL 17 on: a subscription and pg_recvlogical go on with each next primary.
# No subscriber is shown a row that the next primary may lack, and none waits for a member that is away.  Slots in the way are dealt with.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use PgHaCluster;
use PgHaManual;
use PgHaSafety;
use PgHaSubscriber;
use Test::More;
use Time::HiRes qw(sleep time);

plan skip_all => 'PostgreSQL copies logical slots from version 17 on' if PgHaCluster::major() < 17;
my $failovers = $ENV{PG_HA_SLOT_FAILOVERS} // 3;
my @section = ('docs/replication-slots.md', 'Logical slots on PostgreSQL 17 and later');
my ($subscribe) = PgHaManual::code_of(@section, qr/^CREATE SUBSCRIPTION/);
my ($argument, $function) = PgHaManual::code_of(@section, qr/=>|\(\)/);
my $surviving = 'SELECT slot_name FROM pg_replication_slots WHERE synced AND NOT temporary AND invalidation_reason IS NULL';
my $manually = "sync_replication_slots = off\nhot_standby_feedback = on\n";    # for the first parts only
my $cluster = PgHaCluster->new(nodes => [qw(london paris rome outside)], limit => 360 + 60 * $failovers,
    settings => $PgHaSubscriber::for_members . "${manually}max_replication_slots = 10\nallow_alter_system = off\npg_ha.min_sync_standbys = 1\n");
my @members = qw(london paris rome);

sub Client::pid { return $_[0]{pid}; }
sub start_feed {    # pg_recvlogical, until the test ends
    my ($slot, $file, @servers) = @_;
    my $pid = fork() // die "fork: $!";
    if (!$pid) {
        open STDOUT, '>>', "$file.log";
        open STDERR, '>&', \*STDOUT;
        exec "$cluster->{bindir}/pg_recvlogical", '-d', uri(@servers), '--slot', $slot, qw(--start --status-interval 1 -f), $file or POSIX::_exit(127);
    }
    push @{ $cluster->{helpers} }, bless { pid => $pid }, 'Client';
    return $pid;
}
sub uri { return 'postgresql://postgres@' . $cluster->addresses(@_) . '/postgres?target_session_attrs=' . (@_ > 1 ? 'read-write' : 'any'); }
sub without_pg_ha {
    my ($name, @more) = @_;
    my $node = $cluster->node($name);
    $node->{command} = [ "$cluster->{bindir}/postgres", '-D', $node->{data}, '-c', 'shared_preload_libraries=', @more ];
}

# -- all slots are in use when pg_ha looks for one
$cluster->init('london');
without_pg_ha('london');
$cluster->start('london');
$cluster->sql('london', q{SELECT pg_create_physical_replication_slot('other' || n) FROM generate_series(1, 10) n});
$cluster->stop('london');
delete $cluster->node('london')->{command};
$cluster->start('london');
$cluster->wait_log('london', qr/logical subscribers have to wait: all replication slots are in use.*HINT:  Raise max_replication_slots/s,
    'the log says what is missing');
my $worker = $cluster->process('london', 'pg_ha subscribers');
$cluster->sql('london', q{SELECT pg_drop_replication_slot('other' || n) FROM generate_series(1, 10) n});
$cluster->poll('london', q{SELECT active_pid FROM pg_replication_slots WHERE slot_name = 'pg_ha_confirmed'}, $worker, 'the same process takes the first that is free');

# -- somebody copies slots by hand, often
$cluster->sql('london', $_) for 'CREATE EXTENSION pg_ha', 'SELECT ha_bootstrap()';
$cluster->poll('london', 'SELECT ha_is_primary()', 't', 'the first node is the primary');
$cluster->sql('london', 'CREATE TABLE ledger (id bigint PRIMARY KEY, port int)');
for my $name (qw(paris rome)) {
    $cluster->clone($name, 'london');
    $cluster->start($name);
}
sub failover_is_possible { $cluster->poll($_[0], 'SELECT failover_possible, voters FROM ha_cluster', 't|3', 'a failover is possible, with allow_alter_system = off'); }
failover_is_possible('london');
$cluster->sql('london', $_) for q{SELECT pg_create_logical_replication_slot('copied', 'test_decoding', failover => true)},
    q{SELECT pg_create_logical_replication_slot('left', 'test_decoding')};
$cluster->wait_standby_of('paris', 'london');
$cluster->sql('paris', 'SELECT pg_sync_replication_slots();' x 30);
is($cluster->sql('paris', q{SELECT synced FROM pg_replication_slots WHERE slot_name = 'copied'}), 't', 'one session copies the slots thirty times');

# -- copies that nobody renews do not fill the disk
$cluster->write_node_settings('paris', 'pg_ha.retention_size' => q{'2MB'});
$cluster->sql('paris', 'SELECT pg_reload_conf()');
$cluster->poll('paris', q{SELECT state FROM ha_slots WHERE slot_name = 'copied' AND reason LIKE '%copy%'}, 'following', 'a standby tells of its copy');
for my $id (-4 .. -1) { $cluster->sql('london', $_) for "INSERT INTO ledger VALUES ($id, 0)", 'SELECT pg_switch_wal()'; }
$cluster->poll('paris', q{SELECT count(*) FROM ha_events WHERE reason LIKE 'drops logical replication slot copied %too much WAL%'}, '1',
    'beyond the limit it is dropped');
$cluster->write_node_settings('paris');
$cluster->sql('paris', 'SELECT pg_reload_conf()');

# -- a reader of this very server goes on there, though it is no primary any more
$cluster->stop('london');
my $next = $cluster->wait_primary(qw(paris rome));
$cluster->sql($next, 'INSERT INTO ledger VALUES (1, 0)');
$cluster->stop($_) for sort { ($a eq $next) <=> ($b eq $next) } qw(paris rome);
$cluster->start('london');
$cluster->stop('london');    # nobody was heard yet, and its control file calls it a standby from now on
$cluster->start('london');
my $reader = start_feed('left', $cluster->dir . '/left', 'london');
$cluster->poll('london', q{SELECT active FROM pg_replication_slots WHERE slot_name = 'left'}, 't', 'a subscriber finds its slot on the old primary');
$cluster->start($_) for qw(paris rome);
$next = $cluster->wait_primary(qw(paris rome));
$cluster->wait_standby_of('london', $next);
$cluster->poll('london', q{SELECT string_agg(slot_name, ' ') FROM pg_replication_slots WHERE slot_type = 'logical'}, 'left', 'and only that one stays');
$cluster->sql($next, 'INSERT INTO ledger VALUES (-5, 0)');
$cluster->until_true(60, 'its reader gets what the next primary writes', sub { (PgHaCluster::run_command(10, 'grep', '-q', ':-5 ', $cluster->dir . '/left'))[0] == 0 });
kill 'TERM', $reader;
$cluster->poll('london', q{SELECT active FROM pg_replication_slots WHERE slot_name = 'left'}, 'f', 'the reader has ended');
$cluster->sql('london', q{SELECT pg_drop_replication_slot('left')});

# -- from now on the standbys copy slots by themselves, for two subscribers
$cluster->wait_standby_of($_, $next) for grep { $_ ne $next } @members;    # one may have to be rewound first
sub copy_slots {
    my ($name, $whether) = @_;
    $cluster->write_node_settings($name, sync_replication_slots => $whether);
    $cluster->sql($name, 'SELECT pg_reload_conf()');
}
for my $name ((grep { $_ ne $next } @members), $next) {    # a restart without hot_standby_feedback in the files
    $cluster->stop($name);
    my $file = $cluster->data($name) . '/postgresql.conf';
    PgHaCluster::write_file($file, PgHaCluster::read_file($file) =~ s/\Q$manually\E//r);
}
$cluster->start($_) for @members;
$next = $cluster->wait_primary(@members);
failover_is_possible($next);
$cluster->init('outside');
without_pg_ha('outside', '-c', 'allow_alter_system=on');
$cluster->start('outside');
my $feed = $cluster->dir . '/feed';
$cluster->sql($next, $_) for 'CREATE PUBLICATION news FOR TABLE ledger', 'SELECT ' . $function =~ s/\(\)/('feed', 'test_decoding', $argument)/r;
$cluster->sql('outside', 'CREATE TABLE ledger (id bigint PRIMARY KEY, port int)');
$cluster->sql('outside', $subscribe =~ s/[.]{3}/reader CONNECTION '${\ uri(@members)}' PUBLICATION news/r);
my $consumer = start_feed('feed', $feed, @members);
$cluster->ledger->start(@members);
$cluster->ledger->wait(100, 'under the eyes of two subscribers');

sub primary { return ($cluster->primaries)[0]; }
sub wait_copied {
    my ($new) = @_;
    for my $standby (grep { $_ ne $new } @members) {
        $cluster->poll($standby, "SELECT string_agg(slot_name, ' ' ORDER BY slot_name) FROM ($surviving) slots", 'feed reader', "$standby has both slots", 90);
    }
}
sub newest { return $cluster->sql($_[0], 'SELECT coalesce(max(id), 0) FROM ledger'); }

# The next primary has an older copy of a slot than the third server, and its consumer stays away.
sub leave_behind {
    my ($old) = @_;
    my ($target, $third) = grep { $_ ne $old } @members;
    my $copied = 'SELECT confirmed_flush_lsn FROM pg_replication_slots WHERE slot_name = ';
    copy_slots($target, 'off');
    my $end = $cluster->sql($target, $copied . q{'feed'});
    $cluster->poll($third, "SELECT ($copied 'feed') > '$end'", 't', "$target falls behind $third");
    kill 'TERM', $consumer;
    $cluster->switch_over($old, $target);
    copy_slots($target, 'on');
    $cluster->ledger->wait(100, "on $target");
    $end = $cluster->sql($target, 'SELECT pg_current_wal_lsn()');
    $cluster->poll($third, "SELECT ($copied 'reader') > '$end'", 't', "$third goes on to copy the slots of those who are there", 90);
    $consumer = start_feed('feed', $feed, @members);
}

# -- from primary to primary
for my $round (1 .. $failovers) {
    my $old = primary();
    wait_copied($old);
    if ($round % 3 == 1) {
        $cluster->kill_everything($old);
        $cluster->wait_primary(grep { $_ ne $old } @members);
        $cluster->start($old);
    } elsif ($round % 3 == 2) {
        leave_behind($old);
    } else {    # whoever copies its slots waits for an answer, and must not hold up the promotion
        $cluster->freeze($old);
        $cluster->wait_primary(grep { $_ ne $old } @members);
        $cluster->thaw($old);
    }
    $cluster->ledger->wait(100, "after failover $round");
    my $new = primary();
    my $row = newest($new);
    $cluster->poll('outside', "SELECT count(*) FROM ledger WHERE id = $row", '1', "the subscription goes on with $new", 60);
}

# -- ahead of the standbys is nobody
my $last = primary();
wait_copied($last);
$cluster->ledger->stop;
my ($away, $there) = grep { $_ ne $last } @members;
$cluster->stop($away);
my $begin = time;
$cluster->sql($last, 'INSERT INTO ledger VALUES (2000000001, 0)');
$cluster->poll('outside', 'SELECT count(*) FROM ledger WHERE id = 2000000001', '1', 'nobody waits for a member that is away');
cmp_ok(time - $begin, '<', 5, '... nor for a segment to fill');
$cluster->hold_stream($last, $there);
$cluster->sql($last, 'SET synchronous_commit = local; INSERT INTO ledger VALUES (2000000002, 0)');
sleep 2;
safety(is($cluster->sql('outside', 'SELECT count(*) FROM ledger WHERE id = 2000000002'), '0', 'a row that no standby has is not shown'));
$cluster->kill_everything($last);
$cluster->start($away);
$next = $cluster->wait_primary($away, $there);
$cluster->sql($next, 'INSERT INTO ledger VALUES (2000000003, 0)');
$cluster->poll('outside', 'SELECT count(*) FROM ledger WHERE id = 2000000003', '1', 'the next primary goes on', 60);

# -- what the subscribers have got
my $sum = 'SELECT count(*), md5(string_agg(id::text, \' \' ORDER BY id)) FROM ledger';
is($cluster->sql('outside', $sum), $cluster->sql($next, $sum), 'the subscriber has each row, and no other');
$cluster->until_true(60, 'pg_recvlogical has the last row', sub { (PgHaCluster::run_command(10, 'grep', '-q', '2000000003', $feed))[0] == 0 });
my (%seen, @order);
open my $in, '<', $feed or die "$feed: $!";
while (<$in>) { push @order, $1 if /INSERT: id\[bigint\]:(\d+)/ && !$seen{$1}++; }    # after a break it may get some again
my $rows = q{SELECT string_agg(id::text, ' ' ORDER BY %s) FROM ledger WHERE id > 1};    # the first was there before the slot
safety(is(join(' ', sort { $a <=> $b } @order), $cluster->sql($next, sprintf $rows, 'id'), 'so has pg_recvlogical'));
safety(is(join(' ', @order), $cluster->sql($next, sprintf $rows, 'xmin::text::bigint'), '... in order'));
done_testing();
