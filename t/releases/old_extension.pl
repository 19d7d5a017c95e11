# SPDX-License-Identifier: PostgreSQL
#
# A new primary updates an extension in the database postgres that is older than 1.6 to 1.6, and leaves any other alone.
# The update is all or nothing, gives way to users' locks, shows its failure, and is repeated until it succeeds.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSession;
use Test::More;

my $cluster = PgHaCluster->new(settings => 'pg_ha.require_synchronous_commit = on');
$cluster->start_all;
my $primary = 'london';
my $version = q{SELECT extversion FROM pg_extension WHERE extname = 'pg_ha'};
my $problem = q{SELECT problem FROM ha_health WHERE "check" = 'extension_update'};
my $workers = q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'pg_ha config'};

sub install {
    my ($wanted, $more) = @_;
    $cluster->poll($primary, $workers, '0', 'the config worker has ended');
    $cluster->sql($primary, 'SET session_replication_role = replica; DROP EXTENSION IF EXISTS pg_ha;'
        . ($wanted ? "CREATE EXTENSION pg_ha VERSION '$wanted';" : '') . ($more // ''));
    return;
}

# A stop needs no SQL of the extension.
sub promote_another {
    my $old = $primary;
    my $end = $cluster->sql($old, 'SELECT pg_current_wal_lsn()');
    my @others = grep { $_ ne $old } $cluster->names;
    $cluster->poll($_, "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', "$_ has replayed the change") for @others;
    $cluster->stop($old);
    $cluster->until_true(60, 'another member is promoted', sub {
        ($primary) = grep { ($cluster->try_sql($_, 'SELECT pg_is_in_recovery()'))[1] eq 'f' } @others;
    });
    $cluster->start($old);
    $cluster->poll($primary, 'SELECT count(*) FROM pg_stat_replication', '2', "$primary has both standbys");
    return;
}

# The config worker starts within a second of a promotion.
sub has_checked {
    $cluster->sql($primary, 'SELECT pg_sleep(1.5)');
    $cluster->poll($primary, $workers, '0', 'the config worker has nothing left to do');
    return;
}

# -- a site that forbids DDL, with the oldest extension; an application's database keeps its own
$cluster->sql($primary, 'CREATE DATABASE app');
my $in_app = sub { PgHaSession->new($cluster, 'user=postgres dbname=app port=' . $cluster->node($primary)->{port}) };
has_checked();
$in_app->()->ask(q{CREATE EXTENSION pg_ha VERSION '1.1'});
install('1.0', <<'END');
CREATE ROLE reader;
GRANT SELECT ON ha_members TO reader;
CREATE VIEW names AS SELECT name FROM ha_members;
CREATE FUNCTION forbid() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'no DDL here'; END$$;
CREATE EVENT TRIGGER forbid ON ddl_command_start EXECUTE FUNCTION forbid();
END
like(($cluster->try_sql($primary, 'ALTER EXTENSION pg_ha UPDATE'))[2], qr/no DDL here/, 'control: DDL is forbidden');
$cluster->sql($primary, 'SET session_replication_role = replica; GRANT pg_monitor TO reader;'
    . 'GRANT SELECT ON names TO reader; ALTER DATABASE postgres SET role = reader;'
    . 'ALTER DATABASE postgres SET default_transaction_read_only = on');
promote_another();
$cluster->poll($_, $version, '1.6', "after a promotion, $_ has version 1.6") for $cluster->names;
is($cluster->sql($primary, q{SELECT count(*), has_table_privilege('reader', 'ha_members', 'SELECT') FROM names}),
    '3|t', "... with the user's view and grant");
is($cluster->sql($primary, 'SELECT unprotected_commits FROM ha_cluster'), 0, '... and no commit counts as unprotected');
is($in_app->()->ask($version), '1.1', 'another database keeps its version');
$cluster->sql($primary, 'BEGIN READ WRITE; SET ROLE NONE; ALTER DATABASE postgres RESET ALL;'
    . 'ALTER DATABASE postgres RESET role; DROP EVENT TRIGGER forbid; DROP VIEW names; COMMIT');

# -- a user's function has a name that the last script needs
install('1.1', q{CREATE FUNCTION ha_join(text, text) RETURNS text RETURN 'mine'});
promote_another();
$cluster->poll($primary, $problem, qr/^could not update the extension to version 1\.6: .*"ha_join" already exists/,
    'ha_health shows the failure');
is($cluster->sql($primary, "SELECT ($version), to_regclass('ha_fitness') IS NULL, ha_join('', '')"), '1.1|t|mine',
    '... and nothing of the earlier scripts is applied');
like($cluster->log_text($primary), qr/LOG: +pg_ha: could not update the extension/, '... and the log has it too');

# -- a user's transaction has read a view that the update replaces
my $reader = PgHaSession->new($cluster, 'user=postgres port=' . $cluster->node($primary)->{port});
$reader->ask('BEGIN; SELECT count(*) FROM ha_members');
$cluster->sql($primary, 'DROP FUNCTION ha_join');
$cluster->poll($primary, $problem, qr/lock timeout/, 'the next attempt gives way to the lock');
is($cluster->sql($primary, 'SELECT count(*) FROM ha_members'), 3, '... and blocks no other reader');
is($reader->ask($version), '1.1', '... nor ends the transaction');
$cluster->sql($primary, q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'pg_ha config'});
$reader->ask('COMMIT');
$cluster->poll($primary, $version, '1.6', 'the update succeeds afterwards, even if its worker was ended');
$cluster->poll($primary, $problem, '', '... and the problem is gone');

# -- the opposite
for my $kept ('1.6', '2.0', '') {
    install($kept);
    my $row = q{SELECT extversion, xmin FROM pg_extension WHERE extname = 'pg_ha'};
    my $before = $cluster->sql($primary, $row);
    promote_another();
    has_checked();
    is($cluster->sql($primary, $row), $before, $kept ? "version $kept stays untouched" : 'no extension is created');
}
done_testing();
