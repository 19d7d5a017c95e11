# SPDX-License-Identifier: PostgreSQL
#
# docs/upgrades.md as it is printed, from release 1.6 to this tree and back. The cluster has backups, a router and
# login rules that differ between its hosts.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use Digest::MD5 qw(md5_hex);
use PgHaManualHosts;
use PgHaReleases qw(1.6);
use Test::More;

# The hosts share one installation, whose files the package manager replaces.
my (%stage, $below);
($stage{old}, $below) = stage_of('1.6');
($stage{new}) = stage_of('new');
my $installed = "$ENV{PG_HA_TMP}/installed";
system('cp', '-a', $stage{old}, $installed) == 0 or die "could not copy $stage{old}\n";
system('chown', '-hR', 'postgres', $installed) == 0 or die "could not give away $installed\n";
my $hosts = PgHaManualHosts->new(limit => 1800, bindir => "$installed$below");
my $dir = $hosts->dir;
my $all = join ' ', $hosts->names;
$hosts->add_program(apt => <<"END");
case "\$*" in
    *--allow-downgrades*) cd $stage{old} && files='pg_ha*' ;;
    *-pg-ha\\ *) cd $stage{new} && files='pg_ha*' ;;
    *postgresql-15) test -x $dir/policy-rc.d && cd $stage{new} && files=postgres ;;
    *) exit ;;
esac && { [ "\$files" = postgres ] || rm $installed/usr/share/postgresql/*/extension/pg_ha--*; } &&
    find usr -type f -name "\$files" -exec cp --parents --remove-destination -t $installed {} +
END

sub follow { my ($page, @rest) = @_; return $hosts->follow("docs/$page.md", @rest); }
sub run { my (@arguments) = @_; return $hosts->run(@arguments); }
sub primary { return $hosts->wait_whole(120); }

# It runs beside a routed transaction, by which alone it can know of the router.
sub doctor {
    my $session = 'psql -Xq -h localhost -p 6432 -U app app -c "BEGIN; SELECT FROM orders"';
    return $hosts->on('db1', "$session -c '\\! pg_hactl doctor || true'");
}

sub runs_release {
    my ($release) = @_;
    my ($library, $staged) =
        map { md5_hex(PgHaCluster::read_file("$_$below/../lib/pg_ha.so")) } $installed, $stage{$release};
    is($library, $staged, "the $release release is installed");
    is($hosts->sql($_, 'SHOW pg_ha.replaced_files'), '', "$_ runs it") for $hosts->names;
    $hosts->still_works("with the $release release");
    return $hosts->backup_now(primary());
}

$hosts->install;
$hosts->run_all('docs/backups.md', 'Setting up', 'db2');
runs_release('old');

follow('upgrades', 'Upgrading pg_ha', sub {
    run('db1');
    like(doctor(), qr/apply to this site:\n  - Commits now wait.*\n  - Update the routers.*\nThe changelog/,
        "doctor names this site's steps, and no others");
    $hosts->sql(primary(), $_) for 'CREATE ROLE job', 'GRANT EXECUTE ON FUNCTION ha_pause() TO job',
        q{SELECT pg_create_physical_replication_slot('own')};
    like(doctor(), qr/drop abandoned slots.*Grant ha_operator/s, '... also those for a slot and a grant');
    $hosts->on('db1', 'pg_hactl set min_sync_standbys=0');
    like(doctor(), qr/apply to this site:\n  - min_sync_standbys is set to 0/, "... and the cluster's own minimum");
    $hosts->sql(primary(), $_) for 'DROP OWNED BY job', q{SELECT pg_drop_replication_slot('own')};
    $hosts->run_all('docs/upgrades.md', 'Upgrades', 'db2');
    $hosts->on('db1', 'pg_hactl set min_sync_standbys=-1');
    $hosts->start_router;
    run(primary());
    run('db2');
});
runs_release('new');
unlike(doctor(), qr/apply to this site|\A(?!.*routers)/s, 'after the upgrade, doctor names no step');

follow('upgrades', 'Downgrading pg_ha', sub {
    $hosts->until_true(90, 'the login rules are a defect',
        sub { ($hosts->try_on('db1', 'sleep 1; pg_hactl status'))[1] =~ /in pg_hba.conf/ });
    run($all);
    $hosts->wait_healthy;
    run($_) for 'db1', $all, 'db2';
    $hosts->start_router;
    $hosts->still_works('with the old release and the new extension');
    follow('configuration', 'Turning it off', sub {
        like(run('db2'), qr/backups and WAL archiving are off/, 'the end of the backups is announced');
        my $rules = $hosts->sql('db1', 'SELECT hba FROM ha_config_current');
        PgHaCluster::append($hosts->data($_) . '/pg_hba.conf', "$rules\n") for $hosts->names;
        $hosts->on($_, 'pg_ctl reload') for $hosts->names;
        run(primary());
        $hosts->poll($_, 'SHOW archive_command', '', "$_ has no archive_command") for $hosts->names;
        run('db2');
    });
    run(primary());
    run('db2');
});
runs_release('old');

$hosts->run_all('docs/upgrades.md', 'Minor PostgreSQL updates', 'db1',
    with => [ '/usr/sbin' => $dir, '/etc/needrestart/conf.d' => $dir ]);
like($hosts->sql('db1', 'SHOW pg_ha.replaced_files'), qr/postgres/, 'the update has restarted nothing');
$hosts->has_followed_all('t/releases/up_and_down.pl');
done_testing();
