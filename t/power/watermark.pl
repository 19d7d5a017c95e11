# SPDX-License-Identifier: PostgreSQL
#
# The watermark is flushed when it records a forced failover, because a member that forgets one may discard its commits.
# Other commits do not wait for it.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaPower;
use Test::More;

my $why_not = PgHaPower::unavailable();
plan(skip_all => $why_not) if $why_not;
my $cluster = PgHaPower->new(nodes => [qw(london paris)]);
$cluster->start_first;
$cluster->clone('paris', 'london');
$cluster->start('paris');
$cluster->wait_standby_of('paris', 'london');

# The fields of src/member/watermark_block.hpp.
sub watermark {
    my %field;
    my $bytes = PgHaCluster::read_file($cluster->data('paris') . '/pg_wal/pg_ha.watermark');
    @field{qw(forced boot)} = unpack 'x32 L x4 L', $bytes;
    return \%field;
}

# Counts the flushes, and stops none.
$cluster->arm_crash('paris', before => 'fsync', number => 1_000_000, path => '*/pg_ha.watermark');
sub flushes { return -s $cluster->data('paris') . '.crash.count' // 0; }

$cluster->sql('london', "INSERT INTO ledger VALUES ($_)") for 1 .. 10;
$cluster->poll_rows('paris', 'SELECT count(*) FROM ledger', 10, 'paris has the rows');
is(flushes(), 0, 'streaming does not flush the watermark');

$cluster->cut_power('london');
$cluster->until_true(60, 'paris is forced',
    sub { ($cluster->try_sql('paris', 'SELECT ha_failover(accept_data_loss => true)'))[0] == 0 });
$cluster->wait_primary('paris');
$cluster->sql('paris', 'INSERT INTO ledger VALUES (11)');
my $flushes = flushes();
cmp_ok($flushes, '>', 0, 'a forced failover does, before its first commit returns');
$cluster->sql('paris', 'INSERT INTO ledger VALUES (12)');
is(flushes(), $flushes, 'later commits do not');

my $timeline = $cluster->sql('paris', 'SELECT timeline FROM ha_members WHERE is_self');
my $boot = watermark()->{boot};
$cluster->cut_power('paris');
is(watermark()->{forced}, $timeline, 'the forced failover survives a power loss');
$cluster->start('paris');
$cluster->wait_primary('paris');
$cluster->sql('paris', 'INSERT INTO ledger VALUES (13)');
$cluster->poll_rows('paris', 'SELECT count(*) FROM ledger', 13, 'so do its commits');
isnt(watermark()->{boot}, $boot, 'the server has noticed the reboot');
done_testing();
