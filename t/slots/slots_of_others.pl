# SPDX-License-Identifier: PostgreSQL
#
# Replication slots that others have made.  A physical one lives on: pg_receivewal goes on with the next primary, without a
# gap.  A logical one does not, and the server that had it says what was lost.  Nothing is left that keeps WAL or dead rows.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use PgHaCluster;
use PgHaManual;
use Test::More;

my @members = qw(london paris rome);
my $cluster = PgHaCluster->new(nodes => [ @members, 'outside' ], segment_mb => 1,
    settings => "wal_level = logical\nhot_standby_feedback = on\nwal_receiver_status_interval = 1\nautovacuum = off\n");
$cluster->start_first;
$cluster->clone($_, 'london') for qw(paris rome);
$cluster->stop('london');
$cluster->start('paris');
$cluster->sql('paris', q{SELECT pg_create_physical_replication_slot('cascade', true)});    # before it has heard a primary
$cluster->start($_) for qw(london rome);
$cluster->poll('london', 'SELECT failover_possible, voters FROM ha_cluster', 't|3', 'a failover is possible');
$cluster->init('outside');
$cluster->node('outside')->{command} = [ "$cluster->{bindir}/postgres", '-D', $cluster->data('outside'), '-c', 'shared_preload_libraries=' ];
$cluster->start('outside');

sub Client::pid { return $_[0]{pid}; }
sub client {
    my ($program, @arguments) = @_;
    my $pid = fork() // die "fork: $!";
    if (!$pid) {
        open STDOUT, '>>', $cluster->dir . "/$program.log";
        open STDERR, '>&', \*STDOUT;
        exec "$cluster->{bindir}/$program", @arguments or POSIX::_exit(127);
    }
    push @{ $cluster->{helpers} }, bless { pid => $pid }, 'Client';
    return $pid;
}
sub uri { return 'postgresql://postgres@' . $cluster->addresses(@_) . '/postgres?target_session_attrs=read-write'; }

# -- clients of each kind read
my $received = $cluster->dir . '/received';
mkdir $received or die "$received: $!";
my $own = 'pg_conflict_detection';    # from PostgreSQL 19 on nobody else may make it
my $makes_own = PgHaCluster::major() >= 19;
$cluster->sql('london', $makes_own
    ? q{CREATE SUBSCRIPTION retaining CONNECTION '' PUBLICATION news WITH (connect = false, retain_dead_tuples = true)}
    : "SELECT pg_create_physical_replication_slot('$own', true)");
$cluster->poll('london', "SELECT count(*) FROM pg_replication_slots WHERE slot_name = '$own'", '1', "london has $own");
$cluster->must_run("$cluster->{bindir}/pg_receivewal", '-d', uri('london'), '--slot', 'backup', '--create-slot');
my $receiver = client('pg_receivewal', '-D', $received, '-d', uri(@members), '--slot', 'backup');
$cluster->must_run("$cluster->{bindir}/pg_recvlogical", '-d', uri('london'), qw(--slot feed --create-slot -P test_decoding));
my $feed = client('pg_recvlogical', '-d', uri('london'), qw(--slot feed --start --no-loop -f), $cluster->dir . '/feed');
$cluster->sql('london', $_) for 'CREATE TABLE news (id int PRIMARY KEY)', 'CREATE PUBLICATION news FOR TABLE news';
$cluster->sql('outside', 'CREATE TABLE news (id int PRIMARY KEY)');
$cluster->sql('outside', "CREATE SUBSCRIPTION reader CONNECTION '" . uri(@members) . "' PUBLICATION news");
$cluster->sql('london', 'INSERT INTO news VALUES (1)');
$cluster->poll('outside', 'SELECT count(*) FROM news', '1', 'the subscription works');

$cluster->poll('london', q{SELECT string_agg(slot_name, ' ' ORDER BY slot_name) FROM ha_slots WHERE reason LIKE '%does not survive a failover%'}, 'feed reader',
    'the primary says which slots do not survive a failover');
$cluster->poll('london', q{SELECT count(*) > 0 FROM ha_events WHERE reason LIKE 'logical replication slots do not survive a failover: %'}, 't', '... and an event does');
my $position = q{SELECT restart_lsn > '0/0' FROM pg_replication_slots WHERE slot_name = 'backup'};
$cluster->poll($_, $position, 't', "$_ has the slot of the backup") for @members;
is($cluster->sql('paris', "SELECT count(*) FROM pg_replication_slots WHERE slot_name = '$own'"), '0', "... and none for PostgreSQL's own");
$cluster->sql('london', "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '$own'") if !$makes_own;

# -- the same primary comes again: nobody has written in between
$cluster->sql('london', 'SELECT ha_pause()');
$cluster->stop('london');
$cluster->start('london');
$cluster->wait_primary('london');
$cluster->sql('london', $_) for 'SELECT ha_resume()', 'INSERT INTO news VALUES (4)';
$cluster->poll('outside', 'SELECT count(*) FROM news WHERE id = 4', '1', 'after a restart of the same primary the subscription goes on');
$cluster->poll('london', 'SELECT failover_possible FROM ha_cluster', 't', 'a failover is possible again');

# -- another primary takes over
my $confirmed = $cluster->sql('london', q{SELECT confirmed_flush_lsn FROM pg_replication_slots WHERE slot_name = 'reader'});
$cluster->switch_over('london', 'rome');
$cluster->wait_standby_of('london', 'rome');
$cluster->poll('london', q{SELECT string_agg(slot_name, ' ') FROM pg_replication_slots WHERE slot_name NOT LIKE 'pg\_%'}, 'backup',
    'no logical slot is left on the old primary');
for my $slot ([ 'feed', 'test_decoding' ], [ 'reader', 'pgoutput' ]) {
    my ($name, $plugin) = @$slot;
    my $told = "drops logical replication slot $name (confirmed up to %/%, plugin $plugin, database postgres)%";
    $cluster->poll('london', "SELECT count(*) FROM ha_events WHERE reason LIKE '$told'",
        '1', "it tells what became of $name");
}
$cluster->sql('rome', 'INSERT INTO news VALUES (2)');
my $xid = $cluster->sql('rome', 'SELECT txid_current()');
$cluster->poll('rome', "SELECT bool_and(backend_xmin::text::bigint > $xid) FROM pg_stat_replication WHERE application_name IN ('london', 'paris')
    AND txid_current() > 0", 't', 'no standby holds back vacuum');

sub segments_received { return map { m{/([0-9A-F]{24})$} ? $1 : () } glob("$received/*"); }
for (1 .. 3) {
    $cluster->sql('rome', $_) for "INSERT INTO news VALUES (10 + $_)", 'SELECT pg_switch_wal()';
}
my $wanted = $cluster->sql('rome', 'SELECT pg_walfile_name(pg_current_wal_lsn() - 1024 * 1024)');
$cluster->until_true(60, "pg_receivewal has $wanted", sub { grep { $_ ge $wanted } segments_received() });
my %numbers = map { hex(substr($_, 8, 8)) * 4096 + hex(substr($_, 16)) => 1 } segments_received();
my ($first, $last) = (sort { $a <=> $b } keys %numbers)[ 0, -1 ];
is(join(' ', grep { !$numbers{$_} } $first .. $last), '', 'pg_receivewal has gone on with the next primary, without a gap');

# -- a subscription gets a new slot, as docs/replication-slots.md says
$cluster->sql('rome', $_->{text}) for PgHaManual::commands_of('docs/replication-slots.md', 'Before a switchover');
$cluster->sql('rome', 'INSERT INTO news VALUES (3)');
$cluster->poll('outside', 'SELECT count(*) FROM news WHERE id = 3', '1', 'with a new slot the subscription goes on');

my $all_news = q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM news};
sub copy_again {
    my ($primary, $has_slot) = @_;
    my $rows = $cluster->sql($primary, $all_news);
    isnt($cluster->sql('outside', $all_news), $rows, 'the subscriber has missed rows');
    my %rest = (TRUNCATE => 'news', CREATE => "CONNECTION '" . uri(@members) . "' PUBLICATION news");
    my @steps = PgHaManual::code_of('docs/replication-slots.md', 'After a failover', qr/^[A-Z]+ /);
    $cluster->sql('outside', s/^(\w+).*\K[.]{3}/$rest{$1}/r) for grep { !$has_slot || !/slot_name = NONE/ } @steps;
    $cluster->poll_rows('outside', $all_news, $rows, 'the new subscription has copied each row');
    $cluster->sql($primary, 'INSERT INTO news SELECT max(id) + 1 FROM news');
    $cluster->poll_rows('outside', $all_news, $cluster->sql($primary, $all_news), '... and gets the next one');
}
copy_again('rome', 1);

# -- who needs a slot no more drops it on the primary
kill 'TERM', $receiver;
$cluster->poll('rome', q{SELECT active FROM pg_replication_slots WHERE slot_name = 'backup'}, 'f', 'pg_receivewal has ended');
$cluster->sql('rome', q{SELECT pg_drop_replication_slot('backup')});
$cluster->poll($_, q{SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'backup'}, '0', "$_ has dropped it as well") for qw(london paris);
is($cluster->sql('paris', q{SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'cascade'}), '1', 'what somebody has made on a standby stays');

# -- after a failover, the subscriber starts over without a slot
$cluster->poll('rome', 'SELECT failover_possible FROM ha_cluster', 't', 'a failover is possible once more');
$cluster->kill_everything('rome');
my $next = $cluster->wait_primary(qw(london paris));
$cluster->sql($next, 'INSERT INTO news VALUES (100)');
copy_again($next, 0);
done_testing();
