# SPDX-License-Identifier: PostgreSQL
#
# The write downtime of pg_hactl upgrade on three members, beside that of a bare "pg_upgrade --link --jobs" with the
# stop and the start of one server. Both upgrade the same data, with fsync. Started by scripts/bench upgrade.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use Getopt::Long qw(GetOptions);
use List::Util qw(max min);
use PgHaRouter;
use PgHaUpgrade;
use PgHaWire qw(simple);
use POSIX ();
use Test::More;
use Time::HiRes qw(sleep time);

GetOptions(\my %options, 'scale=i', 'tables=i', 'databases=i', 'rounds=i', 'no-dry-run') or die "invalid options\n";
Test::More->builder->output(\*STDERR);
STDOUT->autoflush(1);
my ($old, $new) = map { PgHaUpgrade::bindir($_) } qw(old new);
my $jobs = min(8, (PgHaCluster::run_command(60, 'nproc'))[1] + 0);

# Each job of pg_upgrade locks all tables of a database.
my $locks = max(64, int($options{tables} * min(1, $jobs / $options{databases}) / 100));
my $settings = "fsync = on\nshared_buffers = 128MB\nmax_connections = 200\nmax_locks_per_transaction = $locks\n";

# As must_run, for a command whose time grows with the schema.
sub must_finish {
    my ($cluster, @command) = @_;
    my ($status, $out, $error) = PgHaCluster::run_command(3600, @command);
    note($error);
    return $status == 0 ? $out : $cluster->give_up("$out$error");
}

# Each table has a primary key, rows and statistics.
sub fill {
    my ($cluster) = @_;
    $cluster->must_run("$old/pgbench", qw(-i -I dtGvp -s), $options{scale}, '-h', $cluster->dir, '-p',
        $cluster->node('london')->{port});
    $cluster->drop_column_versions('london');
    $cluster->psql('london', 'postgres', 'ALTER SYSTEM SET fsync = off; SELECT pg_reload_conf(); CREATE DATABASE app1');
    my @tables = 1 .. $options{tables} / $options{databases};
    while (my @batch = splice @tables, 0, 1000) {
        $cluster->psql('london', 'app1', join '', map {<<"END"} @batch);
CREATE TABLE t$_ (id int PRIMARY KEY, name varchar(40), added date DEFAULT now());
INSERT INTO t$_ SELECT n, md5(n::text) FROM generate_series(1, 20) n;
ANALYZE t$_;
END
    }
    $cluster->drop_column_versions('london', 'app1');
    $cluster->psql('london', 'app1', 'VACUUM ANALYZE pg_class, pg_attribute, pg_type, pg_depend, pg_index, pg_attrdef');
    $cluster->psql('london', 'postgres', "CREATE DATABASE app$_ TEMPLATE app1 STRATEGY file_copy")
        for 2 .. $options{databases};
    return $cluster->psql('london', 'postgres', 'ALTER SYSTEM RESET fsync; SELECT pg_reload_conf()');
}

# On a copy of the primary, without pg_ha. Its initdb and its checkpoint precede the downtime, too.
sub bare_seconds {
    my ($cluster) = @_;
    my ($dir, $port) = ($cluster->dir, $cluster->{more_ports}[0]);
    my @psql = ("$old/psql", '-X', '-h', $dir, '-p', $port, '-c');
    my @start = ('-l', "$dir/bare.log", '-o', "-p $port -k $dir -h '' -c recovery_init_sync_method=syncfs", 'start');
    $cluster->must_run("$old/pg_basebackup", '-D', "$dir/bare", '-h', $dir, '-p', $cluster->node('london')->{port},
        qw(-c fast -N -T), $cluster->space('london') . "=$dir/bare_space");
    PgHaCluster::write_file("$dir/bare/$_", $settings) for qw(postgresql.conf postgresql.auto.conf);
    $cluster->must_run("$old/pg_ctl", '-D', "$dir/bare", @start);
    local $cluster->{bindir} = $new;
    $cluster->initdb("$dir/bare_new");
    PgHaCluster::append("$dir/bare_new/postgresql.conf", $settings);
    $cluster->must_run(@psql, 'CHECKPOINT');
    $cluster->must_run(qw(sync --file-system), $dir);
    my $begin = time;
    $cluster->must_run("$old/pg_ctl", '-D', "$dir/bare", 'stop');
    must_finish($cluster, 'env', '-C', $dir, "$new/pg_upgrade", qw(--link -d bare -D bare_new -b), $old, "-j$jobs");
    $cluster->must_run("$new/pg_ctl", '-D', "$dir/bare_new", @start);
    $cluster->must_run(@psql, 'INSERT INTO ledger VALUES (0)');
    my $seconds = time - $begin;
    $cluster->must_run("$new/pg_ctl", '-D', "$dir/bare_new", 'stop');
    return $seconds;
}

# Returns its seconds, and the peak memory of its largest process in MB, apart from the servers.
sub dry_run {
    my ($cluster) = @_;
    my $file = $cluster->dir . '/dry_run';
    must_finish($cluster, '/usr/bin/time', '-f%e %M', "-o$file",
        $cluster->hactl_command('london', $cluster->upgrade_arguments(qw(--dry-run --json))));
    my ($seconds, $kb) = split ' ', PgHaCluster::read_file($file);
    return ($seconds, $kb / 1024);
}

# The longest time between two commits of a session that writes through the router.
sub cluster_seconds {
    my ($cluster) = @_;
    my $router = PgHaRouter->new($cluster);
    $cluster->start_program('commits', sub {
        my $session = PgHaWire->new($router->port);
        for (my $id = 1; $session->put(simple("INSERT INTO ledger VALUES ($id)"))->has_input(3600); $id++) {
            last if $session->answer !~ /^INSERT/;
            print time, "\n";
            sleep 0.05;
        }
        POSIX::_exit(1);
    });
    my $result = $cluster->must_upgrade('london', 'the upgrade works');
    $cluster->runs('new');
    my ($end, @times) = (time);
    $cluster->until_true(30, 'the session still writes',
        sub { (@times = split /\n/, PgHaCluster::read_file($cluster->dir . '/commits.log'))[-1] > $end });
    return (max(map { $times[$_] - $times[ $_ - 1 ] } 1 .. $#times), $result);
}

print "$options{tables} tables in $options{databases} databases, $jobs jobs\n";
print "data     bare s  pg_ha s  ratio  expected s  stop, convert, start, confirm\n";
for my $round (1 .. $options{rounds}) {
    my $cluster = PgHaUpgrade->new(limit => 7200, more_ports => 1, segment_mb => 16, settings => $settings);
    $cluster->start_all(\&fill);
    my $size = $cluster->sql('london', 'SELECT pg_size_pretty(sum(pg_database_size(oid))) FROM pg_database');
    my @dry_run = $round == $options{rounds} && !$options{'no-dry-run'} ? dry_run($cluster) : ();
    my $bare = bare_seconds($cluster);
    my ($seconds, $result) = cluster_seconds($cluster);
    printf "%-8s %6.2f %8.2f %6.2f %11d  %s\n", $size, $bare, $seconds, $seconds / $bare,
        $result->{expected_downtime_seconds},
        join ' ', map { sprintf '%.2f', $_->{seconds} } @{ $result->{steps} }[ 2 .. 5 ];
    printf "dry run: %.1f s, %.0f MB\n", @dry_run if @dry_run;
    $cluster->end;
}
done_testing();
