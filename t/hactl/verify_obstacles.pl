# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl verify with a slow standby, with a database that refuses its login, and with pages that never had WAL.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaPages qw(overwrite_page);
use Test::More;

sub psql_in_shop {
    my ($cluster) = @_;
    return ("$cluster->{bindir}/psql", '-XAt', 'postgresql://postgres@' . $cluster->addresses('london') . '/shop');
}

sub load_without_wal {
    my ($cluster) = @_;
    $cluster->write_node_settings('london', shared_preload_libraries => "''", wal_level => 'minimal',
        max_wal_senders => 0, wal_skip_threshold => 0);
    $cluster->start('london');
    $cluster->sql('london', 'CREATE DATABASE shop', 120);
    $cluster->must_run(psql_in_shop($cluster), '-c',
        'CREATE TABLE loaded AS SELECT generate_series(1, 5000) AS id; CREATE INDEX loaded_index ON loaded (id)');
    $cluster->stop('london');
    return $cluster->write_node_settings('london');
}

my $cluster = PgHaCluster->new(limit => 400, settings => "autovacuum = off\n", after_init => \&load_without_wal);
my $dir = $cluster->dir;
$cluster->{settings} .= "unix_socket_directories = '$dir'\n";
my $ctl = PgHaCtl->new($cluster);
$cluster->start_all;
my @verify = ('verify', '-d', $ctl->conninfo, '--rate', 0);

sub delay_rome {
    my ($delay) = @_;
    $cluster->write_node_settings('rome', recovery_min_apply_delay => "'$delay'");
    kill 'HUP', $cluster->postmaster('rome');
    return $cluster->poll('rome', 'SHOW recovery_min_apply_delay', $delay, "rome's replay has the delay $delay");
}

# Starts verify while rome lacks a commit, and calls $meanwhile once verify reports its wait. Returns its output.
sub verify_during_wait {
    my ($meanwhile, $status, @options) = @_;
    $cluster->sql('london', 'INSERT INTO ledger SELECT count(*) FROM ledger');
    local $ENV{PGCONNECT_TIMEOUT} = 30;
    my $log = "$dir/verify_$status.log";
    my $pid = $cluster->start_program("verify_$status", 'sh', '-c', '"$@"; echo "status $?"', 'sh',
        "$cluster->{bindir}/pg_hactl", @verify, @options);
    $cluster->until_true(60, 'verify says what it waits for',
        sub { PgHaCluster::read_file($log) =~ /^waiting for rome to replay the WAL up to \w+\/\w+$/m });
    $meanwhile->();
    $cluster->until_true(120, 'verify has ended', sub { !PgHaCluster::is_running($pid) });
    like(PgHaCluster::read_file($log), qr/^status $status$/m, "verify ends with status $status");
    return PgHaCluster::read_file($log);
}

# -- slow standbys
delay_rome('1h');
$cluster->sql('london', 'INSERT INTO ledger SELECT count(*) FROM ledger');
$ctl->says(3, qr/^paris has the same data.*^rome was not compared: it delays its WAL replay by 1h.*--member rome$/ms,
    'a delayed standby is left out', @verify);
like(verify_during_wait(sub { delay_rome(0) }, 0, qw(--member rome)), qr/^rome has the same data/m,
    '... unless --member names it');

$cluster->sql('rome', 'SELECT pg_wal_replay_pause()');
my @stopped;
my $stop_backend = sub {
    @stopped = split /\n/, $cluster->sql('rome', q{SELECT pid FROM pg_stat_activity WHERE query ~ 'AS [h]as_all'});
    kill 'STOP', @stopped;
};
like(verify_during_wait($stop_backend, 3),
    qr/^paris has the same data.*^rome was not compared: it took much longer .*--member rome$/ms,
    'a standby that does not replay, and then hangs, is left out');
kill 'CONT', @stopped;
$cluster->sql('rome', 'SELECT pg_wal_replay_resume()');

# -- paris loses half of both files, whose pages have no LSN
my (undef, $paths) = PgHaCluster::run_command(60, psql_in_shop($cluster),
    map { ('-c', "SELECT pg_relation_filepath('$_')") } qw(loaded loaded_index));
$cluster->stop('paris');
for my $path (map { $cluster->data('paris') . "/$_" } split /\n/, $paths) {
    my $half = 8192 * int((-s $path) / 8192 / 2);
    is(unpack('Q', substr PgHaCluster::read_file($path), $half), 0, 'the first lost page has the LSN 0');
    truncate $path, $half or die "truncate: $!\n";
}
$cluster->start('paris');
$cluster->wait_standby_of('paris', 'london');

sub put_first_rule {
    my ($rule) = @_;
    my $hba = $cluster->data('london') . '/pg_hba.conf';
    PgHaCluster::write_file($hba, "$rule\n" . PgHaCluster::read_file($hba));
    kill 'HUP', $cluster->postmaster('london');
    return $cluster->until_true(60, "london applies: $rule", sub {
        my ($status) = PgHaCluster::run_command(60, psql_in_shop($cluster), '-c', '');
        return $rule =~ /reject/ ? $status == 2 : $status == 0;
    });
}

put_first_rule('host shop all all reject');
$ctl->says(3, qr/^paris was not compared: block \d+ of [\d\/]+ is not the primary's.*pg_hba.*^rome has the same/ms,
    'without a catalog, paris is neither equal nor damaged', @verify);
my $in_shop = qr/paris differs: block \d+ of shop: public/;
my $both_files = qr/^$in_shop.loaded is missing\n$in_shop.loaded_index .* is missing$/m;
$ctl->says(1, $both_files, "on a standby's host, that standby's catalog is enough",
    qw(verify --rate 0 -d), "host=$dir user=postgres port=" . $cluster->node('rome')->{port});
put_first_rule('host shop all all trust');
$ctl->says(1, $both_files, 'verify finds missing pages that never had WAL', @verify);

# -- the primary lacks another page, and the user has a login only on each member's host
overwrite_page($cluster->data('london') . '/' . (split /\n/, $paths)[0], 0, "\0");
my $advice = $ctl->says(1, qr/Do not re-clone.* # on paris$/ms, 'no member is intact',
    qw(verify --rate 0 --member paris -d), "host=$dir user=postgres port=" . $cluster->node('london')->{port});
local @ENV{qw(PATH PGHOST PGUSER)} = ("$cluster->{bindir}:$ENV{PATH}", $dir, 'postgres');
like((PgHaCluster::run_command(60, 'sh', '-c', join "\n", "cd $dir", $advice =~ /^ {4}(.*)/mg))[1],
    qr/^>\ \S+\t1$ .* ^<\ \S+\t5000$ .* ^REINDEX$/msx,
    'the printed commands show what each lacks, and rebuild the index');
note($advice);
done_testing();
