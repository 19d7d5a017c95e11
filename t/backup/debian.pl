# SPDX-License-Identifier: PostgreSQL
#
# Root tests a restore and opens a scratch server beside one of Debian's clusters, whose configuration is not in the
# backup. Its pg_wal is a link, and its WAL needs a replication origin.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use PgHaHost;
use JSON::PP qw(decode_json);
use PgHaBackup;
use PgHaCluster;
use Test::More;

PgHaBackup::skip_without_pgbackrest();
my $major = PgHaHost::install_as_package();
my ($dir, $data) = ($ENV{PG_HA_TMP}, "/var/lib/postgresql/$major/main");
local @ENV{qw(LC_ALL PGCLUSTER PATH)} = ('C', "$major/main", "/usr/lib/postgresql/$major/bin:$ENV{PATH}");
chdir '/' or die "/: $!\n";

sub run {
    my (@command) = @_;
    my ($status, $out, $err) = PgHaCluster::run_command(240, @command);
    die "@command ended with status $status:\n$out$err\n" if $status != 0;
    return $out =~ s/\n\z//r;
}

sub sql { my ($query) = @_; return run(qw(runuser -u postgres -- psql -XAtq -c), $query); }

END {
    local $? = $?;
    PgHaCluster::run_command(60, "/usr/lib/postgresql/$major/bin/pg_hactl", qw(restore --remove -D), $data) if $data;
    PgHaCluster::run_command(60, 'pg_ctlcluster', $major, qw(main stop -m immediate)) if $data;
}

run('pg_createcluster', $major, qw(main -- --no-sync --waldir), '/var/lib/postgresql/wal');
run(qw(pg_hactl create --node-name first --advertise-address 10.77.0.1 --network 10.77.0.0/24),
    map { ('-c', $_) } qw(archive_mode=on fsync=off pg_ha.backup_interval=0 pg_ha.backup_verify_interval=0));
run(qw(pg_hactl backup setup --repository), "$dir/repository");
run(qw(pg_hactl backup now));
sql(q{SELECT pg_replication_origin_create('publisher'), pg_replication_origin_advance('publisher', '0/1')});
sql('CREATE TABLE answers AS SELECT 42 AS answer');

sub host_files { return PgHaHost::snapshot('/etc/postgresql', glob '/run/postgresql/*.pid'); }
my $files = host_files();
like(run(qw(pg_hactl backup verify)), qr/has passed/, 'the restore test passes');
my $scratch = decode_json(run(qw(pg_hactl restore --to latest --json)));
is(run(qw(psql -XAt -h), $scratch->{host}, '-U', $scratch->{user}, '-c', 'TABLE answers'), 42,
    'root can read the copy');
is((stat "$scratch->{directory}/data/postmaster.pid")[4], scalar getpwnam('postgres'), 'which runs as postgres');
ok(-l "$data/pg_wal" && !-l "$scratch->{directory}/data/pg_wal", 'and has a pg_wal of its own');
like(run(qw(pg_hactl restore --remove)), qr/^Removed/, 'it can be removed');
is_deeply(host_files(), $files, 'the configuration and the PID file of the cluster are unchanged');
is(run('find', '/var/lib/postgresql/wal', '-name', '00000002*'), '', 'its pg_wal has nothing of a copy');

done_testing();
