# SPDX-License-Identifier: PostgreSQL
#
# scripts/demo compiles nothing if it is given packages, or if pg_ha is installed. It reports a lost row.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use File::Temp qw(tempdir);
use PgHaCluster;
use PgHaNamespaces;
use PgHaSafety;
use PgHaTimeouts qw(scaled);
use Test::More;

my @namespaces = qw(--net --mount --ipc --pid --fork --kill-child --mount-proc);
my $major = PgHaCluster::major();
my ($stage) = PgHaCluster::default_bindir() =~ m{^(.*/stage)/usr/lib/postgresql/$major/bin\z}
    or plan(skip_all => "needs Debian's package of this PostgreSQL, as scripts/test stages it");
if (my $reason = PgHaNamespaces::unavailable(@namespaces, 'true')) { plan(skip_all => $reason); }

my $dir = tempdir('pg_ha-demo-XXXXXX', DIR => $ENV{PG_HA_TMP}, CLEANUP => 1);
chmod 0755, $dir;
local @ENV{qw(dir stage major tree)} = ($dir, $stage, $major, "$FindBin::Bin/../..");

# Returns the exit status and the output. The ports, mounts and processes end with the script.
sub run_script {
    my ($script) = @_;
    return PgHaCluster::run_command(scaled(300), 'unshare', @namespaces, 'bash', '-ec', <<'END' . $script);
exec 2>&1
ip link set lo up
demo() { BUILD=$dir/build "$tree/scripts/demo" --dir "$dir/demo" "$@"; }
rm -rf "$dir/demo"
END
}

my ($status, $output) = run_script('demo --once --packages "$dir"');
like("$status $output", qr/^2 .*has no package postgresql-/s, 'a directory without packages is refused');

($status, $output) = run_script(<<'END');
install -D -t "$dir/router/usr/bin" "$stage/bin/pg_ha_router"
mkdir "$dir/server"
cd "$stage"
cp --parents usr/lib/postgresql/$major/{lib/pg_ha.so,bin/pg_ha_rejoin,bin/pg_hactl} \
    usr/share/postgresql/$major/extension/pg_ha* "$dir/server"
for package in router:pg-ha-router server:postgresql-$major-pg-ha; do
    printf '%s\n' "Package: ${package#*:}" 'Version: 1' "Architecture: $(dpkg --print-architecture)" \
        'Depends: adduser, libc6 (>= 2), libpq5' 'Maintainer: none' 'Description: the files of this build' |
        install -D -m 644 /dev/stdin "$dir/${package%:*}/DEBIAN/control"
    dpkg-deb -Znone --build "$dir/${package%:*}" "$dir"
done
demo --once --packages "$dir"
END
safety(unlike($output, qr/ [1-9]\d* of \d+ .*lost/, 'the demo loses no row'));
like("$status $output", qr/^0 .*^failover \d+ ms, 0 of \d+ acknowledged writes lost\n\z/ms, 'it runs from packages');
my $query = qr/=\# SELECT name, role, [\w, ]+ FROM ha_status[(][)];\n/;
my $answer = qr/$query(?:.*[|+].*\n)*? +(n\d) +[|] primary +[|] alive /;
my ($before, $killed, $after) = $output =~ /$answer(?s:.*)killed the postmaster of (n\d)(?s:.*)$answer/;
ok($killed && $before eq $killed && $after ne $killed, 'ha_status() shows the primary before and after the failover')
    or diag($output);

($status, $output) = run_script(<<'END');
mount -t overlay overlay -o "lowerdir=$dir/server/usr:$dir/router/usr:/usr" /usr
demo --postgres $major
"$dir/demo/stage/bin/psql" -X -h 127.0.0.1 -p 5443 -U postgres -c '
    CREATE FUNCTION lose() RETURNS trigger LANGUAGE plpgsql
        AS $$ BEGIN DELETE FROM ledger WHERE id = NEW.id; RETURN NULL; END $$;
    CREATE TRIGGER lose AFTER INSERT ON ledger FOR EACH ROW WHEN (NEW.id % 7 = 0) EXECUTE FUNCTION lose()'
demo --again --once
END
like($output, qr/using the installed pg_ha.*^failover \d+ ms, 0 of/ms, 'it runs an installed pg_ha');
like("$status $output", qr/^1 .*^failover \d+ ms, [1-9]\d* of \d+ [^\n]*\n\z/ms, 'control: it fails if rows are lost');
is_deeply([ grep {-e} map {"$dir/build/$_"} qw(build.ninja quick) ], [], 'nothing was compiled');

($status, $output) = run_script(<<'END');
mount -t overlay overlay -o "lowerdir=$dir/server/usr:/usr" /usr
BUILD=$PG_HA_BUILD source "$tree/scripts/lib/lib.sh"
pg_version=$major pg_bindir=/usr/lib/postgresql/$major/bin
stage_postgres "$dir/beside" "$dir/server/usr/lib/postgresql/$major/lib/pg_ha.so"
END
is("$status $output", '0 ', 'a private tree is made without writing to an installed pg_ha');

($status, $output) = run_script(
    'cmake -S "$tree" -B "$dir/bare" -G Ninja -Dlibcurl_include=OFF -DCMAKE_DISABLE_FIND_PACKAGE_GTest=ON');
is($status, 0, 'the build can be configured without the libraries that the demo does not install') or diag($output);
done_testing();
