# SPDX-License-Identifier: PostgreSQL
#
# Root tests a restore and opens a scratch server beside one of Debian's clusters, whose configuration is not in the
# backup. Its pg_wal is a link, and its WAL needs a replication origin. Then the server leaves.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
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
    local $? = 0;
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

# -- the last server leaves, with an encrypted repository and the data that a restore has set aside
PgHaCluster::write_file("$dir/secrets", "cipher-pass=only here\n");
run(qw(pg_hactl backup setup --stanza second --secrets), "$dir/secrets");
my @kept = map { "$data.$_" } qw(before_restore_1 restore);
run(qw(runuser -u postgres -- mkdir), @kept);
my ($status, $out, $err) = PgHaCluster::run_command(240, qw(pg_hactl leave --yes));
like("$status $out", qr{^0 .*Backups and WAL archiving end\. Stanza second in \Q$dir\E/repository}s,
    'leave says that backups end, and where they are');
like($out, qr/Routers stop working/, 'and that routers stop');
like($err, qr/WARNING: .*passphrase.*\nHINT:/, 'it warns of the passphrase');
like($out, qr/^  \Q$_\E\b/m, "it names $_") for @kept;
is(sql(q{SELECT string_agg(name, ' ') FROM pg_file_settings WHERE name ~ '^(archive_(command|timeout)|restore_)'}), '',
    'no setting of the backups is left');
like($out, qr/^  your own archive_mode, without an archive_command/m, "the site's archive_mode is kept, and named");
like((PgHaCluster::run_command(60, qw(pg_hactl status)))[2], qr/HINT: .*pg_hactl join.*pg_hactl create/,
    'status names the commands that make it a member');
like((PgHaCluster::run_command(60, qw(pg_hactl join 10.77.0.1)))[2], qr/cannot join itself\nHINT: +Name another/,
    'join recognizes its own server');
run('pg_ctlcluster', $major, qw(main stop));
run('touch', "$data/pg_hactl.clone");
like((PgHaCluster::run_command(60, qw(pg_hactl status)))[2], qr/copy of the data .* is unfinished\nHINT:/,
    'status names an unfinished command while no server answers');
run('rm', "$data/pg_hactl.clone");
run('mv', $data, "$data.before_join");
run(qw(install -d -o postgres -m 700), $data);
like((PgHaCluster::run_command(60, qw(pg_hactl doctor)))[1], qr/copy of the data .* is unfinished/,
    'doctor names a join that has only set the old data aside');

done_testing();
