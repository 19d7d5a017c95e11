# SPDX-License-Identifier: PostgreSQL
#
# Takes one site through its life, and prints a JSON line with the cost of each job. Started by scripts/bench scale.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin, glob("$FindBin::Bin/../../t/lib/*");
use Figures;
use Getopt::Long;
use JSON::PP;
use List::Util qw(any);
use ScaleMeter qw(measure measure_command worker_megabytes);
use ScaleSite;
use Test::More;
use Time::HiRes qw(time);

GetOptions('job=s' => \my @chosen) or exit 2;
my ($dimension) = @ARGV;
Test::More->builder->output('/dev/null');
STDOUT->autoflush;

my %size = (tables => 2000, databases => 10, roles => 100, connections => 200, data => 500, backups => 10, wal => 2000,
    age => 3);
$size{$dimension} *= $dimension eq 'age' ? 100 : 10 if $dimension ne 'usual';

# The dimensions on which each group of jobs can depend.
my %dimensions_of = (
    members => 'tables databases roles data',
    verify => 'tables databases data',
    backup => 'tables databases data backups wal',
    restore => 'tables databases data backups wal',
    'restore-test' => 'tables databases data',
    'restore-cluster' => 'tables databases backups wal',
    status => 'tables databases roles connections data backups wal',
    failover => 'tables databases roles connections',
);
my %wanted = map { $_ => 1 } grep { "usual age $dimensions_of{$_}" =~ /\b$dimension\b/ } @chosen;
exit if !%wanted;

my $site = ScaleSite->new(%size);
my ($dir, $bin, $spare_port) = ($site->dir, $site->{bindir}, $site->{more_ports}[0]);
my $copy = "$dir/copy";
local $ENV{PGCONNECT_TIMEOUT} = 60;

sub report {
    my ($job, $cost) = @_;
    printf STDERR "%-12s %-34s %6.2f s\n", $dimension, $job, $cost->{seconds};
    print JSON::PP->new->canonical->encode({ dimension => $dimension, job => $job, %$cost }), "\n";
    return;
}

sub job { my ($job, @command) = @_; return report($job, measure_command($site, @command)); }

# Later jobs need this one, so it runs even if its group is not measured.
sub needed_job {
    my ($group, $job, @command) = @_;
    return $wanted{$group} ? job($job, @command) : $site->must_run(@command);
}

sub members { return grep { -e $site->data($_) . '/postmaster.pid' } $site->names; }
sub primary { $site->adopt($_) for members(); return $site->wait_primary; }
sub standby { my $primary = primary(); return (grep { $_ ne $primary } members())[-1]; }

# The job's name is the subcommand. These two run it with -D on the primary's host, and with -d.
sub on_host { my ($job, @more) = @_; return job($job, $site->hactl_command(primary(), split(' ', $job), @more)); }

sub as_client {
    my ($job, @more) = @_;
    return job($job, "$bin/pg_hactl", split(' ', $job), @more, '-d', PgHaCtl->new($site)->conninfo(members()));
}

sub await_health {
    my @status = ("$bin/pg_hactl", qw(status -d), PgHaCtl->new($site)->conninfo(members()));
    primary();
    $site->wait_whole(600);
    return $site->until_true(600, 'the cluster is healthy', sub { !(PgHaCluster::run_command(60, @status))[0] });
}

# As in a restore test, the hint bits that pg_amcheck sets cause no WAL.
sub start_copy {
    return $site->pg_ctl($copy, '-o', "-p $spare_port -c shared_preload_libraries= -c full_page_writes=off", 'start');
}

sub remove_copy {
    $site->must_run($site->pg_ctl($copy, qw(-m immediate stop))) if -e "$copy/postmaster.pid";
    return $site->must_run('rm', '-r', $copy);
}

sub await_promotion_of_copy {
    my @query = ("$bin/psql", '-XAth', $dir, '-p', $spare_port, '-c', 'SELECT pg_is_in_recovery()');
    return $site->until_true(600, 'the copy is promoted', sub { $site->must_run(@query) eq "f\n" });
}

sub without_pg_ha {
    job('pg_checksums', "$bin/pg_checksums", $site->data('london')) if $wanted{verify};
    $site->must_run($site->pg_ctl($site->data('london'), 'start'));
    return if !$wanted{members} && !$wanted{failover};
    needed_job('members', 'pg_basebackup', 'sh', '-c', '"$@" -D "$0" && sync -f "$0"', $copy, "$bin/pg_basebackup",
        $site->login('london'), qw(-R -c fast --no-manifest --no-sync));
    if ($wanted{failover}) {
        $site->must_run(start_copy());
        job('pg_ctl promote', $site->pg_ctl($copy, 'promote'));
    }
    return remove_copy();
}

sub http_port { my ($name) = @_; return ('--http-port', $site->node($name)->{http_port}); }

sub two_members {
    needed_job('members', 'create',
        $site->setup_command('london', qw(create --restart -c pg_ha.http_address=127.0.0.1), http_port('london')));
    needed_job('members', 'join', $site->join_command('paris', 'london', http_port('paris')));
    as_client('verify', qw(--rate 0)) if $wanted{verify};
    on_host('rotate') if $wanted{members};
    job('reinit', $site->hactl_command('paris', qw(reinit --yes))) if $wanted{members};
    return;
}

sub repository {
    needed_job('backup', 'backup setup', $site->hactl_command(primary(), qw(backup setup --no-encryption --repository),
        $site->repository, '--keep-full', $size{backups}));
    my (undef, undef, undef, $port) = $site->login(primary());
    needed_job('backup', 'pgbackrest backup', $site->pgbackrest(qw(backup --type=full), "--pg1-port=$port",
        "--pg1-socket-path=$dir", '--pg1-path=' . $site->data(primary())));
    return $site->add_history;
}

sub backups {
    on_host($_) for 'backup now', 'backup now --type incr', 'backup list', 'backup check';
    job('pgbackrest info', $site->pgbackrest('info'));
    job('pgbackrest repo-ls', $site->pgbackrest(qw(repo-ls --recurse --output=json)));
    on_host('backup expire', qw(--yes --backup), ($site->labels)[0]);
    job('pgbackrest expire', $site->pgbackrest('expire', '--set=' . ($site->labels)[0]));
    my @second = $site->hactl_command(primary(), qw(backup setup --second));
    $site->must_run(@second, '--no-encryption', '--repository', "$dir/second");
    on_host('backup copy');
    return $site->must_run(@second, '--off');
}

sub restores {
    my $restore = measure_command($site, $site->pgbackrest(qw(restore --archive-mode=off), "--pg1-path=$copy"));
    my $recovery = measure(sub { $site->must_run(start_copy()); await_promotion_of_copy(); });
    $restore->{$_} += $recovery->{$_} for keys %$recovery;
    $restore->{own_cpu} += $recovery->{cpu};
    report('pgbackrest restore, recovery', $restore);
    job('pg_amcheck', "$bin/pg_amcheck", '-h', $dir, '-p', $spare_port, qw(--all --install-missing --heapallindexed))
        if $wanted{'restore-test'};
    remove_copy();
    on_host($_) for $wanted{restore} ? ('restore --to latest', 'restore --remove') : ();
    on_host('backup verify') if $wanted{'restore-test'};
    return;
}

sub third_member {
    my $ctl = PgHaCtl->new($site);
    needed_job('members', 'clone', "$bin/pg_hactl", 'clone', '-D', $site->data('rome'), '--from',
        $ctl->conninfo(primary()), $ctl->own_settings('rome'), http_port('rome'));
    $site->must_run($site->pg_ctl($site->data('rome'), 'start'));
    return await_health();
}

sub inspections {
    $site->connect_clients(primary());
    as_client($_) for 'status', 'events', 'switchover --dry-run', 'config show';
    job('psql pg_stat_replication', "$bin/psql", $site->login(primary()), '-Xc', 'TABLE pg_stat_replication');
    # It finds that fsync is off.
    job('doctor', 'sh', '-c', '"$@"; [ $? -le 1 ]', 'sh', $site->hactl_command(primary(), 'doctor'));
    my $url = 'http://127.0.0.1:' . $site->node(primary())->{http_port} . '/metrics';
    job('/metrics, 100 times', qw(curl -sf --noproxy *), ($url) x 100);
    return report('idle for 5 s', { %{ measure(sub { sleep 5 }) }, mb => worker_megabytes() });
}

# The idle backends are frozen instead of killed, because on a real site their exit does not compete with the other
# members for the CPU. Returns the seconds until a routed session's next commit, and from there until it is archived.
sub fail_over_without_exit {
    my $old = primary();
    $site->connect_clients($old);
    $site->expire_histories;
    my $writer = $site->routed_session;
    my $commits = sub { $writer->ask('INSERT INTO ledger VALUES (1) RETURNING id', 600) eq '1' };
    $site->until_true(60, 'a commit', $commits);
    my %is_idle =
        map { $_ => 1 } split /\n/, $site->sql($old, q{SELECT pid FROM pg_stat_activity WHERE usename = 'role1'});
    my @others = grep { !$is_idle{$_} } PgHaCluster::family($site->postmaster($old));
    kill 'STOP', keys %is_idle;
    my $killed_at = time;
    kill 'KILL', @others;
    $site->until_true(600, 'a commit', $commits);
    my $committed_at = time;
    my $segment = $writer->ask('SELECT pg_walfile_name(pg_switch_wal())');
    my $pattern = $site->repository . '/archive/main/*/' . substr($segment, 0, 16) . "/$segment-*.zst";
    $site->until_true(900, 'the commit is archived', sub { my @files = glob $pattern });
    my @seconds = ($committed_at - $killed_at, time - $committed_at);
    $writer->end;
    kill 'KILL', keys %is_idle;
    $site->kill_everything($old);
    $site->launch($old);
    $site->wait_home($old, 600);
    await_health();
    return \@seconds;
}

sub changes_of_primary {
    my @rounds = map { fail_over_without_exit() } 1 .. 5;
    report('failover, without the exit', { seconds => median(map { $_->[0] } @rounds) });
    report('first archived WAL after it', { seconds => median(map { $_->[1] } @rounds) });
    my $old = primary();
    $site->connect_clients($old);
    my @others = grep { $_ ne $old } members();
    my @processes = PgHaCluster::family($site->postmaster($old));
    my $takes_write = sub { any { !($site->try_sql($_, 'INSERT INTO ledger VALUES (1)'))[0] } @others };
    report('failover', measure(sub { kill 'KILL', @processes; $site->until_true(600, 'a commit', $takes_write); }));
    $site->kill_everything($old);
    report('rejoin', measure(sub { $site->launch($old); $site->wait_home($old, 600); }));
    await_health();
    as_client('config set', 'max_files_per_process=999');
    for my $job ('switchover', 'restart --rolling') {
        await_health();
        $site->connect_clients(primary());
        as_client($job);
    }
    return await_health();
}

sub departure {
    my $name = standby();
    needed_job('members', 'leave', $site->hactl_command($name, qw(leave --yes)));
    $site->must_run($site->pg_ctl($site->data($name), qw(-m immediate stop))) if grep { $_ eq $name } members();
    return $site->must_run('rm', '-r', $site->data($name));
}

sub cluster_restore {
    on_host($_, qw(--to latest --confirm main), $site->member_command)
        for 'restore --cluster --dry-run', 'restore --cluster';
    return on_host('restore cleanup', '--yes', $site->member_command);
}

# At most three copies of the data exist at a time, except in the restore of the cluster.
$site->fill('london');
without_pg_ha();
two_members();
repository() if any { $wanted{$_} } qw(backup restore restore-test restore-cluster status failover);
backups() if $wanted{backup};
restores() if $wanted{restore} || $wanted{'restore-test'};
if (any { $wanted{$_} } qw(members status failover)) {
    third_member();
    inspections() if $wanted{status};
    changes_of_primary() if $wanted{failover};
    departure() if $wanted{members} || $wanted{'restore-cluster'};
}
cluster_restore() if $wanted{'restore-cluster'};
primary();    # the test library ends only the servers that it has adopted
done_testing();
