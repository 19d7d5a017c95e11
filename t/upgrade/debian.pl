# SPDX-License-Identifier: PostgreSQL
#
# Debian's clusters under a real systemd: pg_upgradecluster is refused, an upgrade renames each cluster with its unit,
# and a rollback renames it back. The new version may come from conda-forge, and is mounted where Debian would have it.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaTwoMajors;
use PgHaMachine;
use PgHaUpgrade;
use PgHaWire;
use Test::More;

my ($old, $new) = map { PgHaUpgrade::version($_) } qw(old new);
my $why_not = -d "/usr/lib/postgresql/$old/bin" ? PgHaMachine->unavailable : "Debian lacks $old";
plan(skip_all => $why_not) if $why_not;

my $cluster = PgHaMachine->new(limit => 900, prepare => "old=$old new=$new tree=$FindBin::Bin/../..\n" . <<'END');
own=$dir/own
mkdir -p "$own/usr/lib/postgresql/$new" "$own/hooks/pg_upgradecluster.d"
for stage in "${PG_HA_OLD_BINDIR%/usr/lib/*}" "${PG_HA_BINDIR%/usr/lib/*}"; do
    [ ! -d "$stage/usr" ] || (cd "$stage" && find usr -type f -name 'pg_ha*' -exec cp --parents {} "$own" \;)
done
install -m 755 "$tree/debian/refuse_upgradecluster" "$own/hooks/pg_upgradecluster.d/pg-ha-$old"
install -m 755 "$tree/debian/pg_hactl" /run/pg_hactl
for place in /usr/lib/postgresql /usr/share/postgresql; do
    mount -t overlay overlay -o "lowerdir=$own$place:$place" "$place"
done
mount -t overlay overlay -o "lowerdir=$own/hooks:/etc/postgresql-common" /etc/postgresql-common
[ -e "/usr/lib/postgresql/$new/bin" ] || mount --bind "${PG_HA_BINDIR%/bin}" "/usr/lib/postgresql/$new"
install -d -o postgres -g postgres "$dir/lib" "$dir/etc" "$dir/logs" /run/postgresql
mount --bind "$dir/lib" /var/lib/postgresql
mount --bind "$dir/etc" /etc/postgresql
mount --bind "$dir/logs" /var/log/postgresql
mount --bind "$dir/units" /etc/systemd/system
cp /lib/systemd/system/postgresql@.service /lib/systemd/system/postgresql.service "$dir/units"
mkdir "$dir/units/multi-user.target.wants"
ln -s /etc/systemd/system/postgresql.service "$dir/units/multi-user.target.wants"
END
my $dir = $cluster->dir;
$cluster->write_unit("$_.target", "[Unit]\nDefaultDependencies=no\n") for qw(basic sysinit shutdown network);
$cluster->write_unit('shop.service',
    "[Unit]\nRequires=postgresql\@$old-london.service\nAfter=postgresql\@$old-london.service\n"
        . "[Service]\nExecStart=/bin/sleep infinity\n");
$cluster->write_unit('bound.service',
    "[Unit]\nBindsTo=postgresql\@$old-paris.service\n[Service]\nExecStart=/bin/sleep infinity\n");
$cluster->must_systemctl('daemon-reload');

# A shell command of root's in the machine.
sub says {
    my ($expected, $pattern, $what, $command) = @_;
    my ($status, $out, $err) =
        $cluster->there(300, qw(env -C / LC_ALL=C), "PATH=/run:$ENV{PATH}", qw(sh -ec), $command);
    ok($status == $expected && "$out$err" =~ $pattern, $what) or $cluster->give_up("$command: $status\n$out$err");
    note("$out$err");
    return $out;
}

for my $name ($cluster->names) {
    my ($port, $peer_port) = @{ $cluster->node($name) }{qw(port peer_port)};
    my $verb = $name eq 'london' ? 'create' : 'join --invitation /run/invitation ' . $cluster->addresses('london');
    says(0, qr/primary london/, "$name is set up", <<"END");
pg_createcluster -p $port $old $name -- --no-sync
sed -i "/^data_directory/s,/$name',/$name/'," /etc/postgresql/$old/$name/postgresql.conf
sed -i '1i host all postgres 127.0.0.1/32 trust' /etc/postgresql/$old/$name/pg_hba.conf
[ $name != london ] || systemctl start shop
export PGCLUSTER=$old/$name
pg_hactl $verb --node-name $name --advertise-address 127.0.0.1 --peer-port $peer_port -c fsync=off \\
    -c listen_addresses=127.0.0.1 -c pg_ha.listen_addresses=127.0.0.1 -c pg_ha.http_port=0
pg_hactl invite >/run/invitation
END
    $cluster->node($name)->{pid} = $cluster->{systemd};    # the cluster asks only members that have a process
}
$cluster->wait_whole;
says(0, qr/^active/, 'an application that requires the server has outlasted its restart', 'systemctl is-active shop');
$cluster->sql('london', 'CREATE TABLE ledger AS SELECT 1 AS id');
says(0, qr/^ok +streaming/m, "doctor works with a router's directory from a strict umask", <<"END");
mkdir -m 700 /etc/systemd/system/pg_ha_router\@$old-paris.service.d /etc/systemd/system/pg_ha_router\@14-paris.service.d
pg_hactl --cluster $old/paris doctor || :
rmdir /etc/systemd/system/pg_ha_router\@*-paris.service.d
END
PgHaUpgrade::drop_column_versions($cluster, 'london');

sub all_run {
    my ($major, $rows) = @_;
    my $listed = join '', map { "$major $_ " . $cluster->node($_)->{port} . " /var/lib/postgresql/$major/$_/\n" }
        $cluster->names;
    says(0, qr/\A$listed\z/, "Debian has only clusters of $major, at their ports",
        q{pg_lsclusters -h | awk '{ print $1, $2, $3, $6 }'});
    for my $name ($cluster->names) {
        says(0, qr/^Restart=on-failure\nActiveState=active$/, "systemd runs $name, and would restart it",
            "while [ -n \"\$(systemctl list-jobs --no-legend)\" ]; do sleep 0.2; done;"
                . " systemctl show -p Restart,ActiveState postgresql\@$major-$name");
        $cluster->poll($name, "SELECT count(*), version() ~ 'SQL $major' FROM ledger", "$rows|t", "$name has its rows");
    }
    return $cluster->wait_whole;
}

for my $options ('', '-m link --rename other') {
    says(1, qr/member of a pg_ha cluster/, "pg_upgradecluster $options is refused",
        "pg_upgradecluster -v $new $options $old rome");
    says(0, qr/\A/, 'and its hint works', "pg_ctlcluster $old rome stop || true; pg_ctlcluster $old rome start");
}
all_run($old, 1);

$cluster->sql('london', $_) for 'CREATE ROLE shop', 'CREATE DATABASE shop OWNER shop',
    map {"ALTER DATABASE shop SET $_"} 'role = shop', 'default_transaction_isolation = serializable';

my $drop_in = "/etc/systemd/system/pg_ha_router\@$old-paris.service.d/pg_hactl.conf";
says(0, qr/\A/, 'a package has made an empty cluster, and paris has the unit of a router', <<"END");
pg_createcluster $new paris -- --no-sync
echo 'BindReadOnlyPaths=/var/lib/postgresql/$old/paris.pg_ha/router:/run/%N/member' | install -D /dev/fd/0 $drop_in
END

says(0, qr/\A/, 'rome has a private key that belongs to root',
    "install -g postgres -m 640 /dev/null /etc/postgresql/$old/rome/server.key");

says(0, qr/^FAIL +restart/m, 'doctor reports a setting that needs a restart',
    "export PGCLUSTER=$old/london; pg_hactl config set max_files_per_process=900; pg_hactl doctor || true");
says(0, qr/^ok +restart/m, 'but not after its reset, although PostgreSQL keeps its flag',
    "export PGCLUSTER=$old/london; pg_hactl config reset max_files_per_process; pg_hactl doctor || true");

# On one host, the clusters differ by their names.
my $options = "--yes --command 'PGCLUSTER=$old/{name} /usr/lib/postgresql/$old/bin/pg_hactl {arguments}'";
my $own_unit = "/etc/systemd/system/postgresql\@$old-rome.service";
says(1, qr/rome: the new version's unit would not use/, 'a full copy of the unit is refused', <<"END");
cp /etc/systemd/system/postgresql\@.service $own_unit
trap 'rm $own_unit' EXIT
pg_hactl --cluster $old/london upgrade --to $new $options
END
says(1, qr/Debian starts the new version only from/, "so are programs that Debian's tools would not find",
    "pg_hactl --cluster $old/london upgrade --to 99 --new-bindir /usr/lib/postgresql/$new/bin $options");

# The terminal is lost while the cluster is down.
my $tasks = says(0, qr/The cluster runs PostgreSQL $new.*will be dropped/s, 'the upgrade works, with copies', <<"END");
systemctl start bound
setsid pg_hactl --cluster $old/london upgrade --to $new --copy $options >/run/output &
until grep -qs '^.4/' /run/output; do kill -0 \$!; sleep 0.1; done
kill -HUP -\$!
wait \$!
cat /run/output
END
like($tasks, qr/Lost: the dependency of shop.service .*\@$new-london/, 'it names a unit that needs the old name');
says(0, qr/^active/, 'which still runs', 'systemctl is-active shop');
like($tasks, qr/paris: WARNING: .*Start them again.*bound.service/, 'it names a unit that stops with the server');
$cluster->sql(all_run($new, 1), 'INSERT INTO ledger VALUES (2)');
says(0, qr/^postgres 600$/, 'PostgreSQL would accept its copy', "stat -c '%U %a' /etc/postgresql/$new/rome/server.key");

my $rollback = "pg_hactl --cluster $new/paris upgrade --rollback --accept-data-loss $options";
my %rejected_line = ('postgresql.auto.conf' => 'shared_preload_libraries = absent', 'pg_hba.conf' => 'absent rule');
for my $file ("/var/lib/postgresql/$new/london/postgresql.auto.conf", "/etc/postgresql/$new/london/pg_hba.conf") {
    says(1, qr/london: the old version would not start.*absent/s, "a rollback first tries $file",
        "echo $rejected_line{ $file =~ s,.*/,,r } >>$file; trap 'sed -i /absent/d $file' EXIT; $rollback");
}

my $state = "/var/lib/postgresql/$new/rome.pg_ha/state";
says(1, qr/rome: it has left the cluster.*--without/s, 'it tells how to go on without a former member',
    "mv $state $state.away; trap 'mv -n $state.away $state' EXIT; $rollback --dry-run");

my $holder = PgHaWire->new($cluster->node('london')->{port});
$holder->must('SELECT pg_advisory_lock(8099547302466711412)');
says(1, qr/another command is changing the cluster/, "it needs the cluster's lock", $rollback);
$holder->must('SELECT pg_advisory_unlock_all()');

# The copy waits for the primary's checkpoint.
my $checkpointer = $cluster->sql('london', q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'});
says(1, qr/paris: it is in the middle of a rewind or re-clone/, 'and is refused during a re-clone', <<"END");
kill -STOP $checkpointer
trap 'kill -CONT $checkpointer; wait' EXIT
pg_hactl --cluster $new/paris reinit --yes &
until grep -qs 'phase cloning' /var/lib/postgresql/$new/paris.pg_ha/rejoin; do sleep 0.1; done
$rollback --dry-run
END
all_run($new, 2);

says(0, qr/change the replication password/, 'the members get a new password, and commits need a standby',
    "export PGCLUSTER=$new/london; pg_hactl rotate; pg_hactl set min_sync_standbys=1");
says(0, qr/runs PostgreSQL $old again/, 'a late rollback works', $rollback);
my $primary = all_run($old, 1);
says(0, qr/^removed/m, 'and its cleanup', "pg_hactl --cluster $old/rome upgrade cleanup $options");

my $kill = "strace -o /dev/null -e inject=rename:signal=KILL -P /var/lib/postgresql/$old/{name}.pg_ha -e trace=rename";
says(3, qr/rolled back, and no commit is lost/, 'the standbys are killed between the moves of data and state',
    "pg_hactl --cluster $old/$primary upgrade --to $new " . $options =~ s{ (?=/usr)}{ $kill }r);
all_run($old, 1);

says(0, qr/The cluster runs PostgreSQL $new/, 'the upgrade works with links',
    "pg_hactl --cluster $old/$primary upgrade --to $new $options");
all_run($new, 1);
says(0, qr/\A[0-3]$/, "the upgrade does not wait for pg_ctlcluster's eleven logins",
    "grep 'template1 FATAL' /var/log/postgresql/postgresql-$new-$primary.log | wc -l");
says(0, qr{postgresql/$new/paris.pg_ha/router}, "the router's unit has the new path", "cat $drop_in");
says(0, qr/^removed/m, 'the cleanup works', "pg_hactl --cluster $new/rome upgrade cleanup $options");
says(0, qr/\A\z/, 'and leaves no old file',
    "find /etc/postgresql /var/lib/postgresql ! -path '*.before_join*' -path '*ql/$old/*' -o -name '*.upgrade'");
$cluster->must_systemctl('stop', "postgresql\@$new-$primary");
$cluster->sql($cluster->wait_primary(grep { $_ ne $primary } $cluster->names), 'INSERT INTO ledger VALUES (3)');
$cluster->must_systemctl('start', "postgresql\@$new-$primary");
all_run($new, 2);
done_testing();
