# SPDX-License-Identifier: PostgreSQL
#
# The logical slots of a cluster of release 1.6 survive the rolling update to this tree, with and without the failover
# option, and their consumers miss no change.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use List::Util qw(uniq);
use PgHaReleases qw(1.6);
use PgHaSafety;
use PgHaSlotScenes;
use Test::More;

plan skip_all => 'logical slots are copied from PostgreSQL 17 on' if !PgHaSlotScenes::copies_slots();

my $cluster = PgHaSlotScenes->new(bindir => bindir_of('1.6'), settings => "sync_replication_slots = on\n");
$cluster->start_all;
$cluster->sql('london', $_) for 'CREATE TABLE news (id serial)',
    q{SELECT pg_create_logical_replication_slot('marked', 'test_decoding', failover => true)};
$cluster->create_slots('london', 'plain');
$cluster->wait_slots('marked', qw(paris rome));
my %received;

sub write_and_consume {
    my ($primary) = @_;
    $cluster->sql($primary, 'INSERT INTO news DEFAULT VALUES');
    push @{ $received{$_} }, $cluster->consume($primary, $_, 'news') for qw(marked plain);
    return $cluster->sql($primary, 'INSERT INTO news DEFAULT VALUES');
}

sub update {
    my ($name) = @_;
    restart_with($cluster, $name, 'new');
    return $cluster->settled_primary;
}

for my $standby (qw(paris rome)) {
    write_and_consume('london');
    is(update($standby), 'london', "$standby runs this tree");
    $cluster->wait_slots('marked plain', $standby);
}
write_and_consume('london');
my $primary = update('london');
is($cluster->logical_slots($primary), 'marked plain', "$primary has both slots");
write_and_consume($primary);

$cluster->wait_copies($primary, 'marked plain');
$cluster->switch_over($primary, 'london');
$cluster->wait_primary('london');
push @{ $received{$_} }, $cluster->consume('london', $_, 'news') for qw(marked plain);
my $rows = $cluster->sql('london', q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM news});
safety(is(join(' ', uniq @{ $received{$_} }), $rows, "the consumer of $_ has each row")) for qw(marked plain);
$cluster->wait_health('london', 'slots_lost', '0|', 'no slot counts as lost');
done_testing();
