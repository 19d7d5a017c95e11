# SPDX-License-Identifier: PostgreSQL
#
# A cluster of three goes to another major version by pg_upgrade, step by step as docs/major-upgrade.md says: nothing is lost,
# and afterwards a failover works.  Started by scripts/soak major-upgrade, which has pg_ha built for both versions.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../t/lib";
use PgHaCluster;
use PgHaUpgrade;
use Test::More;
use Time::HiRes qw(time);

my %bindir = (old => $ENV{PG_HA_OLD_BINDIR}, new => $ENV{PG_HA_BINDIR});
die "start scripts/soak major-upgrade\n" if grep { !$_ } values %bindir;

my $cluster = PgHaCluster->new(limit => 600, bindir => $bindir{old});
$cluster->start_all;
$cluster->ledger->start;
$cluster->ledger->wait(200, 'on the old version');
$cluster->ledger->stop;
PgHaUpgrade::drop_column_versions($cluster, 'london');
my $sum = 'SELECT count(*), md5(string_agg(id::text, \' \' ORDER BY id)) FROM ledger';
my $before = $cluster->sql('london', $sum);

# ---- stop: the standbys first, so that the primary has everything ---------------------------------------------------------

my $begin = time;
$cluster->sql('london', 'SELECT ha_pause()');
$cluster->stop($_) for qw(paris rome london);
for my $name ($cluster->names) {    # a Debian host has a directory for each major version
    rename $cluster->data($name) . $_, $cluster->data($name) . ".old$_" or die "$name$_: $!" for '', '.pg_ha';
}

# ---- the primary --------------------------------------------------------------------------------------------------------

$cluster->{bindir} = $bindir{new};
$cluster->init('london');
chdir $cluster->dir or die $!;
my @upgrade = ("$bindir{new}/pg_upgrade", '--old-bindir', $bindir{old}, '--new-bindir', $bindir{new}, '--old-datadir', $cluster->data('london') . '.old',
    '--new-datadir', $cluster->data('london'), qw(--username postgres));
note($cluster->must_run(@upgrade, '--check'));
note($cluster->must_run(@upgrade));
$cluster->start('london');
is($cluster->sql('london', $sum), $before, 'the new version has each row');
$cluster->sql('london', 'SELECT ha_bootstrap()');
$cluster->poll('london', 'SELECT ha_is_primary()', 't', 'it is the primary of a new cluster');
$cluster->sql('london', 'INSERT INTO ledger VALUES (-1, 0)');
diag(sprintf 'nobody could write for %.1f s', time - $begin);
$cluster->must_run("$bindir{new}/vacuumdb", qw(--all --analyze-in-stages -U postgres -h), $cluster->node('london')->{host}, '-p', $cluster->node('london')->{port});

# ---- the others are clones ------------------------------------------------------------------------------------------------

for my $name (qw(paris rome)) {
    $cluster->clone($name, 'london');
    $cluster->start($name);
}
$cluster->wait_ready('london');
$cluster->kill_everything('london');
my $next = $cluster->wait_primary(qw(paris rome));
is($cluster->sql($next, "$sum WHERE id > 0"), $before, 'after a failover as well');
done_testing();
