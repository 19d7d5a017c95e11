# SPDX-License-Identifier: PostgreSQL
#
# Replication slots that users have made. A physical one survives: pg_receivewal continues with the next primary,
# without a gap. Only max_replication_slots limits their number. Before PostgreSQL 17, a logical one does not survive,
# and the server that had it says what was lost. The manual's steps then restore a subscription.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaManual;
use PgHaShortForm qw(end_short_form);
use PgHaSlotScenes;
use Test::More;

my @members = qw(london paris rome);
my $copies = PgHaSlotScenes::copies_slots();
my $cluster = PgHaSlotScenes->new(nodes => [ @members, 'outside' ], settings => "max_replication_slots = 130\n"
    . "hot_standby_feedback = on\nwal_receiver_status_interval = 1\nautovacuum = off\n");
my $uri = $cluster->uri(@members);
$cluster->start_first;
$cluster->clone($_, 'london') for qw(paris rome);
$cluster->stop('london');
$cluster->start('paris');
$cluster->sql('paris', q{SELECT pg_create_physical_replication_slot('cascade', true)});    # before it knows a primary
$cluster->start($_) for qw(london rome);
$cluster->poll('london', 'SELECT failover_possible, voters FROM ha_cluster', 't|3', 'a failover is possible');
$cluster->start_outside('outside');
$cluster->sql('outside', $_) for q{ALTER SYSTEM SET wal_retrieve_retry_interval = '200ms'}, 'SELECT pg_reload_conf()';

sub slots_like { return "SELECT count(*) FROM pg_replication_slots WHERE slot_name LIKE '$_[0]'"; }

# -- clients of each kind read
my $received = $cluster->dir . '/received';
mkdir $received or die "$received: $!\n";
my $own = 'pg_conflict_detection';    # from PostgreSQL 19 on, no user may create it
my $makes_own = PgHaCluster::major() >= 19;
$cluster->sql('london', $makes_own
    ? q{CREATE SUBSCRIPTION retaining CONNECTION '' PUBLICATION news WITH (connect = false, retain_dead_tuples = true)}
    : "SELECT pg_create_physical_replication_slot('$own', true)");
$cluster->poll('london', slots_like($own), 1, "london has $own");
my @receive = ("$cluster->{bindir}/pg_receivewal", '-d', $uri, qw(--slot backup));
$cluster->must_run(@receive, '--create-slot');
my $receiver = $cluster->start_program('pg_receivewal', @receive, '-D', $received);
$cluster->create_slots('london', 'feed');
$cluster->start_consumer('london', 'feed');
$cluster->sql($_, 'CREATE TABLE news (id int PRIMARY KEY)') for qw(london outside);
$cluster->sql('london', 'CREATE PUBLICATION news FOR TABLE news');
$cluster->sql('outside', "CREATE SUBSCRIPTION reader CONNECTION '$uri' PUBLICATION news");
$cluster->sql('london', 'INSERT INTO news VALUES (1)');
$cluster->poll('outside', 'SELECT count(*) FROM news', 1, 'the subscription works');

$cluster->wait_copies('london', 'feed reader') if $copies;
$cluster->poll('london', q{SELECT string_agg(slot_name, ' ' ORDER BY slot_name) FROM ha_slots}
    . q{ WHERE reason LIKE '%does not survive a failover%'}, $copies ? '' : 'feed reader',
    'the primary says which slots do not survive a failover');
my $position = q{SELECT restart_lsn > '0/0' FROM pg_replication_slots WHERE slot_name = 'backup'};
$cluster->poll($_, $position, 't', "$_ has the slot of the backup") for @members;
is($cluster->sql('paris', slots_like($own)), 0, "... and none for PostgreSQL's own");
$cluster->sql('london', "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '$own'")
    if !$makes_own;

# -- the same primary returns, and no other has written meanwhile
$cluster->sql('london', 'SELECT ha_pause()');
$cluster->stop('london');
$cluster->start('london');
$cluster->wait_primary('london');
$cluster->sql('london', $_) for 'SELECT ha_resume()', 'INSERT INTO news VALUES (4)';
$cluster->poll('outside', 'SELECT count(*) FROM news WHERE id = 4', 1, 'after that restart the subscription continues');
$cluster->wait_health('london', 'slots_lost', '0|', '... and no slot counts as lost');
$cluster->settled_primary;

# -- another primary takes over
{
    local $ENV{PGOPTIONS} = $copies ? '' : '-c pg_ha.refuse_slot_loss=off -c client_min_messages=error';
    $cluster->switch_over('london', 'rome');
}
$cluster->wait_standby_of('london', 'rome');
$cluster->wait_slots($copies ? 'feed reader' : '', 'london');
for my $slot ($copies ? () : ([ 'feed', 'test_decoding' ], [ 'reader', 'pgoutput' ])) {
    my ($name, $plugin) = @$slot;
    my $event = "drops logical replication slot $name (confirmed up to %/%, plugin $plugin, database postgres)%";
    $cluster->poll('london', "SELECT count(*) FROM ha_events WHERE reason LIKE '$event'", 1, "it reports $name");
}
$cluster->sql('rome', 'INSERT INTO news VALUES (2)');
my $xid = $cluster->sql('rome', 'SELECT txid_current()');
$cluster->poll('rome', "SELECT bool_and(backend_xmin::text::bigint > $xid) FROM pg_stat_replication"
    . q{ WHERE application_name IN ('london', 'paris') AND txid_current() > 0}, 't', 'no standby holds back vacuum');

sub segments_received { return map { m{/([0-9A-F]{24})$} ? $1 : () } glob "$received/*"; }
for my $id (11 .. 13) {
    $cluster->sql('rome', $_) for "INSERT INTO news VALUES ($id)", 'SELECT pg_switch_wal()';
}
my $wanted = $cluster->sql('rome', 'SELECT pg_walfile_name(pg_current_wal_lsn() - 1024 * 1024)');
$cluster->until_true(60, "pg_receivewal has $wanted", sub { grep { $_ ge $wanted } segments_received() });
my %numbers = map { hex(substr $_, 8, 8) * 4096 + hex(substr $_, 16) => 1 } segments_received();
my ($first, $last) = (sort { $a <=> $b } keys %numbers)[ 0, -1 ];
is(join(' ', grep { !$numbers{$_} } $first .. $last), '', 'pg_receivewal has continued without a gap');
end_short_form();

# -- a subscription gets a new slot, as docs/replication-slots.md says
my $all_news = q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM news};

sub copy_again {
    my ($primary, $has_slot) = @_;
    my $rows = $cluster->sql($primary, $all_news);
    isnt($cluster->sql('outside', $all_news), $rows, 'the subscriber has missed rows');
    my %rest = (TRUNCATE => 'news', CREATE => "CONNECTION '$uri' PUBLICATION news");
    my @steps = PgHaManual::code_of('docs/replication-slots.md', 'After a failover', qr/^(?!SELECT)[A-Z]+ /);
    $cluster->sql('outside', s/^(\w+).*\K[.]{3}/$rest{$1}/r) for grep { !$has_slot || !/slot_name = NONE/ } @steps;
    $cluster->poll_rows('outside', $all_news, $rows, 'the new subscription has copied each row');
    $cluster->sql($primary, 'INSERT INTO news SELECT max(id) + 1 FROM news');
    return $cluster->poll_rows('outside', $all_news, $cluster->sql($primary, $all_news), '... and gets the next one');
}

if (!$copies) {
    $cluster->sql('rome', $_->{text}) for PgHaManual::commands_of('docs/replication-slots.md', 'Before a switchover');
    $cluster->sql('rome', 'INSERT INTO news VALUES (3)');
    $cluster->poll('outside', 'SELECT count(*) FROM news WHERE id = 3', 1, 'with a new slot it continues');
    copy_again('rome', 1);
}

# -- a slot that is no longer needed is dropped on the primary
kill 'TERM', $receiver;
$cluster->drop_slots('rome', 'backup');
$cluster->poll($_, slots_like('backup'), 0, "$_ has dropped it as well") for qw(london paris);
is($cluster->sql('paris', slots_like('cascade')), 1, 'a slot that was made on a standby stays');

# -- 40 physical slots, and 120 in all
$cluster->sql('rome', q{SELECT pg_create_physical_replication_slot('wal' || n, true) FROM generate_series(1, 40) n});
$cluster->create_slots('rome', map {"cdc$_"} 1 .. 80);
my $many = q{SELECT count(*) FROM ha_slots WHERE slot_name ~ '^(wal|cdc)'};
$cluster->poll('rome', $many, 120, 'ha_slots shows each slot');
$cluster->poll($_, $many, $copies ? 120 : 40, "$_ has its copies") for qw(london paris);
$cluster->wait_health('rome', 'slots_at_risk', $copies ? '0|' : qr/^81[|]/, 'ha_health counts those at risk');

# -- after a failover, a subscriber without a slot starts over
$cluster->settled_primary;
$cluster->kill_everything('rome');
my $next = $cluster->wait_primary(qw(london paris));
$cluster->poll($next, $many =~ s/ha_slots/pg_replication_slots/r, $copies ? 120 : 40, "$next has the copied slots");
$cluster->wait_health($next, 'slots_lost', $copies ? '0|' : qr/^82[|]/, '... and counts the others');
if ($copies) {
    $cluster->sql('outside', 'ALTER SUBSCRIPTION reader DISABLE');
    $cluster->drop_slots($next, 'reader');
}
$cluster->sql($next, 'INSERT INTO news VALUES (100)');
copy_again($next, 0);
done_testing();
