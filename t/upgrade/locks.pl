# SPDX-License-Identifier: PostgreSQL
#
# An upgrade of more tables than the lock table holds, under the limits that a site has set for its applications.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaTwoMajors;
use PgHaUpgrade;
use Test::More;

my ($tables, $connections) = (2000, 15);
my $cluster =
    PgHaUpgrade->new(nodes => ['london'], settings => "max_locks_per_transaction = 10\nmax_connections = $connections");
$cluster->start_first;
$cluster->psql('london', 'postgres', join '', map {"CREATE TABLE t$_ ();\n"} 1 .. $tables);
my (undef, undef, $error) = $cluster->hactl('london', $cluster->upgrade_arguments('--dry-run'));
note($error);
like($error, qr/could not dump.*out of shared memory/s, "the refusal has PostgreSQL's cause");
unlike($error, qr/try again/, 'no advice to wait');
my ($limit) = $error =~ /config set max_locks_per_transaction=(\d+)/;
cmp_ok(($limit // 0) * $connections, '>', $tables, 'and a limit that suffices');

# This enlarges only the running server's lock table, because the upgrade starts its servers without workers.
$cluster->sql('london', 'ALTER SYSTEM SET max_worker_processes = 250');
$cluster->stop('london');
$cluster->start('london');
$cluster->wait_primary('london');
$cluster->sql('london', "ALTER DATABASE template1 SET $_")
    for 'statement_timeout = 1', 'work_mem = 64', 'temp_file_limit = 0';
$cluster->must_upgrade('london', 'the servers of the upgrade get the locks, the time and the files that they need');
is($cluster->sql($cluster->runs('new'), 'SHOW max_locks_per_transaction'), 10, 'and the setting stays');
done_testing();
