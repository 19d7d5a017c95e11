# SPDX-License-Identifier: PostgreSQL
#
# A cluster of three goes to another major version by pg_upgrade, step by step as docs/major-upgrade.md says: nothing is lost,
# and afterwards a failover works.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaTwoMajors;
use PgHaHost;
use PgHaManual;
use PgHaManualHosts;
use PgHaUpgrade;
use Test::More;
use Time::HiRes qw(time);

my %bindir = (old => $ENV{PG_HA_OLD_BINDIR}, new => $ENV{PG_HA_BINDIR});

my $hosts = PgHaManualHosts->new(limit => 900, bindir => $bindir{old});
$hosts->add_program(pgbackrest => qq{PATH='$ENV{PATH}' exec pgbackrest "\$@"});    # the one that knows both versions
my ($backups_off, $pause, $upgrade, $create, $analyze, $join, @more) =
    PgHaManual::code_of('docs/major-upgrade.md', 'With pg_upgrade', qr/^(?:pg_|vacuumdb)/);
is("@more", '', 'the procedure has no further command');

$hosts->follow('docs/install.md', 'What create and join do', sub { $hosts->run($_) for 'db1', 'db1', 'db2 db3' });
$hosts->wait_whole(120);
$hosts->run_all('docs/backups.md', 'Setting up', 'db1');
$hosts->make_primary('db1');
$hosts->sql('db1', 'CREATE TABLE ledger (id bigint PRIMARY KEY, port int)');
$hosts->ledger->start;
$hosts->ledger->wait(200, 'on the old version');
$hosts->ledger->stop;
PgHaUpgrade::drop_column_versions($hosts, 'db1');
my $sum = 'SELECT count(*), md5(string_agg(id::text, \' \' ORDER BY id)) FROM ledger';
my $before = $hosts->sql('db1', $sum);

# ---- stop: the primary first, as for any stop of the whole cluster --------------------------------------------------

$hosts->on('db1', $_) for $backups_off, $pause;
my $begin = time;
$hosts->on($_, 'systemctl stop postgresql') for qw(db1 db2 db3);

# Each host turns to the new programs, and to a new data directory.
my $old_data = $hosts->data('db1');
my $stand_in = $hosts->dir . '/bin/pg_hactl';
PgHaCluster::write_file($stand_in, PgHaCluster::read_file($stand_in) =~ s/\Q$bindir{old}\E/$bindir{new}/r);
$hosts->{bindir} = $bindir{new};
$hosts->set_data_directory($_, $hosts->data($_) . '.new') for $hosts->names;

# ---- the primary ----------------------------------------------------------------------------------------------------

$hosts->on('db1', 'initdb --data-checksums --encoding UTF8 --no-sync');
my $paths = "PGBINOLD=$bindir{old} PGDATAOLD=$old_data PGDATANEW=\$PGDATA";
note($hosts->on('db1', "$paths $_")) for "$upgrade --check", $upgrade;
note($hosts->on('db1', $create));
is($hosts->sql('db1', $sum), $before, 'the new version has each row');
is($hosts->sql('db1', 'SHOW server_version_num') =~ s/\d{4}\z//r, PgHaUpgrade::version('new'), 'and is the new one');
$hosts->poll('db1', 'SELECT ha_is_primary()', 't', 'it is the primary of a new cluster');
$hosts->sql('db1', 'INSERT INTO ledger VALUES (-1, 0)');
diag(sprintf 'nobody could write for %.1f s', time - $begin);
$hosts->on('db1', $analyze);

# ---- the others are clones ------------------------------------------------------------------------------------------

$hosts->on($_, $join) for qw(db2 db3);
$hosts->wait_ready('db1');
$hosts->kill_everything('db1');
my $next = $hosts->wait_primary(qw(db2 db3));
is($hosts->sql($next, "$sum WHERE id > 0"), $before, 'after a failover as well');
done_testing();
