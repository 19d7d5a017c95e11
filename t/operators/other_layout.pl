# SPDX-License-Identifier: PostgreSQL
#
# A minor release of PostgreSQL appends fields to structs in shared memory; an injected bug makes them look larger.
# pg_ha refuses to start because of the arrays, and does not complain about a single struct. A backend of a
# router ends before it uses a private table of PostgreSQL whose entries have another size.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaPool;
use PgHaWire;
use Test::More;

my $planted = $ENV{PG_HA_PLANTED_BINDIR} // '';
plan(skip_all => 'needs the module of `make planted-module`, as scripts/test has it') unless -x "$planted/postgres";

my $cluster = PgHaCluster->new(nodes => ['london'], bindir => $planted, files => ['other_table_module.so']);
$cluster->init('london');
{
    local $ENV{PG_HA_PLANTED_BUG} = 'structs_grew';
    $cluster->launch('london');
}
$cluster->until_true(60, 'the server has ended', sub { !PgHaCluster::is_running($cluster->postmaster('london')) });
my $log = $cluster->log_text('london');
like($log, qr/FATAL:  pg_ha was built for a different memory layout/, 'the start is refused');
like($log, qr/DETAIL:  The layout differs in: walsenders, replication slots, processes\. /, 'for the arrays only');
like($log, qr/HINT:  .*rebuild pg_ha/, 'with a hint');
unlike($log, qr/database system was shut down/, 'before recovery');

# -- the sizes of the arrays depend on settings, and none of their values is a reason to refuse
for my $size (0, 1, 37) {
    my @settings = qw(max_wal_senders max_replication_slots max_prepared_transactions);
    $cluster->write_node_settings('london', max_connections => 20 + $size, map { $_ => $size } @settings);
    $cluster->start('london');
    is($cluster->sql('london', 'SHOW max_replication_slots'), $size, "the server starts with arrays of $size");
    $cluster->stop('london');
}

# -- a library gives each backend a table with the name of a private one, and with the given sizes of its key and entry
my $library = $cluster->dir . '/other_table_module.so';
$cluster = PgHaCluster->new(nodes => ['paris']);
$cluster->start_first;
my $pool = PgHaPool->new($cluster, 5);
my $row = 0;

sub insert_with_table {
    my $client = PgHaWire->new($pool->port, 'test.table' => "@_", session_preload_libraries => $library);
    my $answer = $client->login;
    $answer = $client->query('INSERT INTO ledger VALUES (' . ++$row . ', 0)') if $answer eq 'ready I';
    return join ' ', $answer, map { $client->error($_) } qw(M D H);
}
for my $table ([ 4, 48, 'Sequence values' ], [ 8, 40, 'Sequence values' ], [ 64, 96, 'Prepared Queries' ]) {
    like(insert_with_table(@$table), qr/^FATAL 0A000.* private memory layout .* "$table->[2]".* Install a release/,
        "a session ends at the sizes @$table");
}
is($cluster->sql('paris', 'SELECT count(*) FROM ledger'), 0, 'none of them has committed');
like(insert_with_table(4, 40, 'Sequence values'), qr/^INSERT 0 1; ready I/, 'control: the known sizes are accepted');
done_testing();
