# SPDX-License-Identifier: PostgreSQL
#
# Each tablespace of a restored database can be used, although it is newer than the backup and has no table: in a
# scratch server, on all members of a restored cluster, and on a host that joins afterwards.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP qw(decode_json);
use PgHaRestore;
use PgHaSafety;
use Test::More;

my $cluster = PgHaRestore->new(limit => 900);
my $dir = $cluster->dir;
$cluster->create_member('london', qw(-c max_prepared_transactions=1));
$cluster->sql('london', 'CREATE TABLE ledger (id bigint, port int)');
$cluster->must_run($cluster->hactl_command('london', qw(backup setup --repository), $cluster->repository));
$cluster->sql('london', "CREATE SUBSCRIPTION feed CONNECTION 'host=$dir/none' PUBLICATION p WITH (connect = false);"
        . ' ALTER SUBSCRIPTION feed ENABLE');
$cluster->backup_now('london');
for my $space (qw(empty dropped)) {
    mkdir "$dir/london_$space" or die "mkdir: $!\n";
    $cluster->sql('london', "CREATE TABLESPACE $space LOCATION '$dir/london_$space'");
}
$cluster->write_rows('london', 1);

# This event trigger fails without the default search_path.
$cluster->sql('london', q{CREATE FUNCTION audit() RETURNS event_trigger LANGUAGE plpgsql
    AS 'BEGIN PERFORM FROM ledger; END'; CREATE EVENT TRIGGER audit ON ddl_command_end EXECUTE FUNCTION audit();
    ALTER EVENT TRIGGER audit ENABLE ALWAYS});

# The members' password had expired at that time. The record of DROP TABLESPACE precedes the next commit.
my $role = $cluster->sql('london', 'SELECT rolname FROM pg_roles WHERE rolreplication AND NOT rolsuper');
$cluster->sql('london', "ALTER ROLE $role VALID UNTIL '2020-01-01'");
$cluster->sql('london', q{BEGIN; INSERT INTO ledger VALUES (0); PREPARE TRANSACTION 'open'});
my $time = $cluster->now('london');
$cluster->sql('london', $_) for 'DROP TABLESPACE dropped', "ALTER ROLE $role VALID UNTIL 'infinity'";
$cluster->sql('london', q{COMMIT PREPARED 'open'});
rmdir "$dir/london_dropped" or die "rmdir: $!\n";
$cluster->write_rows('london', 2);
$cluster->join_member('paris', 'london', "--tablespace-mapping=$dir/london_empty=$dir/paris_empty");

my $use_both = join ';', map { "CREATE TABLE in_$_ TABLESPACE $_ AS TABLE ledger" } qw(empty dropped);
my $read_both = 'SELECT a.id, b.id FROM in_empty a, in_dropped b';

my $scratch = decode_json($cluster->must_run($cluster->hactl_command('london', qw(restore --json --to), $time)));
my (undef, @answer) = PgHaCluster::run_command(60, "$cluster->{bindir}/psql", qw(-XAtq -d postgres -h),
    $scratch->{host}, '-p', $scratch->{port}, '-c', "BEGIN READ WRITE; $use_both; $read_both");
is(join('', @answer), "1|1\n", 'a scratch server can use both tablespaces');
$cluster->must_run($cluster->hactl_command('london', qw(restore --remove)));

mkdir "$dir/paris.tablespaces", 0500 or die "mkdir: $!\n";
$cluster->hactl_says('london', 1, qr{paris: .* cannot write .*No member has been stopped}s,
    'refused: a member that has no place for the dropped tablespace', $cluster->restore_arguments($time));
chmod 0700, "$dir/paris.tablespaces";

my $output = $cluster->must_restore('london', 'the restore of the cluster', $time);
like($output, qr/WARNING:  subscription "feed" in database "postgres" is disabled/, 'it names a subscription');
like($output, qr/WARNING:  .* has prepared transactions/, 'and a transaction that is prepared again');
$cluster->adopt($_) for qw(london paris);
safety(is($cluster->sql('london', 'SELECT subenabled FROM pg_subscription'), 'f', 'which cannot skip changes'));
$cluster->sql('london', $use_both);
for my $name (qw(london paris)) {
    safety(is($cluster->rows($name), '1', "$name has the rows of that time"));
    $cluster->poll($name, $read_both, '1|1', "$name has both tablespaces");
    is($cluster->sql($name, q{SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE spcname = 'empty'}),
        "$dir/${name}_empty", 'the empty one is in its own directory');
}

# The WAL after the only backup names a directory that no member has. The new host has disks of its own.
SKIP: {
    my @own_disks = (qw(unshare --map-current-user --keep-caps --mount sh -ec),
        qq{for d in london_empty london.tablespaces; do mount -t tmpfs -o mode=700 none $dir/\$d; done; exec "\$@"},
        'sh');
    skip('needs user namespaces', 1) if (PgHaCluster::run_command(60, @own_disks, 'true'))[0] != 0;
    my ($status, @output) =
        PgHaCluster::run_command(180, @own_disks, $cluster->join_command('rome', 'london', '--unattended'));
    is($status, 0, 'a new host joins before the next backup') or $cluster->give_up("@output");
    $cluster->adopt('rome');
    $cluster->poll('rome', $read_both, '1|1', 'it has both tablespaces');
}
done_testing();
