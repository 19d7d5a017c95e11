# SPDX-License-Identifier: PostgreSQL
#
# A server meets the formats of other releases: the Hello of older and of later routers, and commit marks that it
# cannot read. The table has no key, so it shows a request that has run twice.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaRouter;
use PgHaSafety;
use PgHaWire qw(message simple startup_packet);
use Test::More;

my %of_1_6 = map { /^(\S+) (\S+)/ ? ($1 => pack 'H*', $2) : () } split /\n/,
    PgHaCluster::from_tree('test/releases/1.6/router_records');
my $cluster = PgHaCluster->new(settings => "pg_ha.lease_duration = '2s'\npg_ha.min_sync_standbys = 1\n");
my $primary;

sub wait_for_standbys {
    $primary = $cluster->wait_whole;
    $cluster->wait_standby_of($_, $primary) for grep { $_ ne $primary } $cluster->names;
    return;
}

$cluster->start_all;
wait_for_standbys();

# -- the handshake
sub greet {
    my ($request, $appended) = @_;
    return PgHaWire->dial($cluster->node($primary)->{port})->put(startup_packet('_pq_.pg_ha_router' => ''),
        message('h', 'H' . pack('N/a* N/a*', $request, '') . $appended));
}

# Returns the capabilities and the release.
sub welcome_after {
    my ($type, $body) = greet(@_)->next_message;
    return $type eq 'h' ? sprintf '%x %s', (unpack 'a N/a* N/a* Q> N/a*', $body)[ 3, 4 ] : "message $type";
}

my $status = $of_1_6{'Request.status'};
my $release = $cluster->sql($primary, q{SELECT default_version FROM pg_available_extensions WHERE name = 'pg_ha'});
is(welcome_after($status, pack 'Q> N', 0x7d3, 0), "7d3 $release", 'a router of release 1.6 is welcome');
is(welcome_after("$status\0\0\0\0more", pack('Q> N N/a*', 1 << 63 | 0xfd3, 0, '9.0') . 'more'), "fd3 $release",
    'a later router with more fields gets the capabilities that both sides have');
my %older = ('1.2' => '', '1.3' => pack 'Q> N', 0x53, 0);
for my $old (sort keys %older) {
    my $connection = greet($status, $older{$old});
    is($connection->answer, 'FATAL 08004; closed', "a router of release $old is refused");
    like($connection->error('M'), qr/^the router runs pg_ha 1\.3 or earlier, .* 1\.6 or later\z/, 'with the reason');
    like($connection->error('H'), qr/^Update all members and routers to 1\.6 first/, 'and a hint');
}
my %offsets = (purpose => 0, splitting => 28);
for my $field (sort keys %offsets) {
    my $request = "\0" x length $status;
    substr $request, $offsets{$field}, 1, "\3";
    my $connection = greet($request, '');
    is($connection->answer, 'FATAL 08P01; closed', "an unknown $field is refused");
    like($connection->error('H'), qr/later release/, 'with a hint');
}

# -- commit marks
my ($page_header_bytes, $page_content_bytes) = (24, 8168);
my $record_header_bytes = 24;
my $mark_offset = $record_header_bytes + 2;    # after the ID and the length of a short main data

sub crc32c {
    my $crc = 0xffffffff;
    for my $byte (unpack 'C*', $_[0]) {
        $crc ^= $byte;
        $crc = $crc >> 1 ^ ($crc & 1 ? 0x82f63b78 : 0) for 1 .. 8;
    }
    return $crc ^ 0xffffffff;
}

# Replaces bytes of the segment's last mark, and keeps its WAL record valid.
sub change_last_mark {
    my ($file, $offset, $bytes) = @_;
    my $wal = join '', unpack "(x$page_header_bytes a$page_content_bytes)*", PgHaCluster::read_file($file);
    my $start = rindex($wal, 'haM1') - $mark_offset;
    die "$file has no mark\n" if $start < 0;
    my $record = substr $wal, $start, unpack 'L', substr $wal, $start, 4;
    substr $record, $mark_offset + $offset, length $bytes, $bytes;
    substr $record, 20, 4, pack 'L', crc32c(substr($record, $record_header_bytes) . substr $record, 0, 20);
    open my $out, '+<:raw', $file or die "$file: $!\n";
    for my $at ($start .. $start + length($record) - 1) {
        seek $out, $at + $page_header_bytes * (1 + int $at / $page_content_bytes), 0;
        print {$out} substr $record, $at - $start, 1;
    }
    close $out or die "$file: $!\n";
    return;
}

$cluster->sql($primary, q{CREATE TABLE t (v text DEFAULT current_setting('application_name'))});
my $router = PgHaRouter->new($cluster, options => [qw(--wait-timeout 60)]);

{
    my $segment = $cluster->sql($primary, 'SELECT pg_walfile_name(pg_current_wal_insert_lsn()) FROM pg_switch_wal()');
    PgHaWire->new($router->port)->must(q{INSERT INTO t VALUES ('is stored') RETURNING 'only returned' AS only_named});
    my $wal = PgHaCluster::read_file($cluster->data($primary) . "/pg_wal/$segment");
    my ($sent, $messages) = unpack 'x37 N N/a*', substr $wal, index $wal, 'haM1';
    ok($sent == 0 && length $messages > 80, 'the mark has all of a small answer');
    is(join(',', $wal =~ /is stored|only.(?:returned|named)/g), 'is stored', 'but its rows cannot be read in the WAL');
}

# Each session commits, in this order, and loses its answer with the primary. The standbys have another last mark.
sub fail_over_with_mark {
    my ($offset, $bytes, @names) = @_;
    my @sessions = map { PgHaWire->new($router->port, application_name => $_) } @names;
    my @senders = split /\n/, $cluster->sql($primary, 'SELECT pid FROM pg_stat_replication');
    my $waiting = q{FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query LIKE 'INSERT INTO t %'};
    $cluster->sql($primary, 'SELECT pg_switch_wal()');
    kill 'STOP', @senders;
    for my $count (1 .. @sessions) {
        $sessions[ $count - 1 ]->put(simple('INSERT INTO t DEFAULT VALUES'));
        $cluster->until_true(60, 'the commit waits',
            sub { $cluster->sql($primary, "SELECT count(*) $waiting") == $count });
    }
    kill 'STOP', split /\n/, $cluster->sql($primary, "SELECT pid $waiting");
    kill 'CONT', @senders;
    my ($segment, $end) = split /\|/, $cluster->sql($primary, 'SELECT pg_walfile_name(l), l FROM pg_switch_wal() l');
    $cluster->poll($primary, "SELECT count(*) FROM pg_stat_replication WHERE replay_lsn >= '$end'", 2,
        'the standbys have the commits');
    my ($old, @standbys) = ($primary, grep { $_ ne $primary } $cluster->names);
    change_last_mark($cluster->data($_) . "/pg_wal/$segment", $offset, $bytes) for @standbys;
    $cluster->kill_everything($old);
    $primary = $cluster->wait_primary(@standbys);
    my @answers = map { $_->answer } @sessions;
    safety(is($cluster->sql($primary, "SELECT count(*) FROM t WHERE v = '$_'"), 1, "$_: the row exists once"))
        for @names;
    $cluster->start($old);
    wait_for_standbys();
    return \@answers;
}

is_deeply(fail_over_with_mark(28, "\x09", 'readable mark', 'unknown kind'), [ 'INSERT 0 1; ready I', 'closed' ],
    'a mark of an unknown kind makes the outcome of its own request unknown');
is_deeply(fail_over_with_mark(0, 'haM2', 'later format'), ['closed'], 'so does a mark of a later format');
is_deeply(fail_over_with_mark(41, pack('N', 1000), 'cut mark'), ['closed'], 'and one that ends too early');
like(join('', map { $cluster->log_text($_) } $cluster->names), qr/could not read the commit mark at/,
    'the new primary logs the reason');
is($router->metric('pg_ha_router_sessions_ended_total{reason="outcome_unknown"}'), 3, 'the router counts each session');

done_testing();
