# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl restore --to opens a scratch server with exactly the rows of that time, across failovers. The commands that
# it prints work.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP qw(decode_json);
use PgHaBackup;
use PgHaManual;
use PgHaSafety;
use Test::More;

my $cluster = PgHaBackup->new(limit => 900, settings => "autovacuum = off\n");
my ($dir, $repository) = ($cluster->dir, $cluster->repository);
local $ENV{PATH} = "$cluster->{bindir}:$ENV{PATH}";

sub shell { my ($script) = @_; return $cluster->must_run('sh', '-ec', $script) =~ s/\n\z//r; }
sub archive { return shell("find $repository -type f -printf '%p %T@\\n' | sort"); }

# Returns a time after the commit.
sub insert {
    my ($name, $row) = @_;
    $cluster->sql($name, "INSERT INTO orders VALUES ($row)");
    return $cluster->sql($name, 'SELECT now()');
}

sub wait_until_older {
    my ($name, $time) = @_;
    $cluster->poll($name, "SELECT now() > timestamptz '$time' + '1 s'", 't', 'the next second has begun');
    return;
}

sub rows_at {
    my ($name, $time, @options) = @_;
    my $scratch =
        decode_json($cluster->must_run($cluster->hactl_command($name, qw(restore --json --to), $time, @options)));
    return shell("psql -XAt -h $scratch->{host} -p $scratch->{port} -U $scratch->{user}"
        . q{ -c "SELECT string_agg(n::text, ' ' ORDER BY n) FROM orders" postgres});
}

$cluster->start_with_backups;
$cluster->sql('london', 'CREATE TABLE orders (n int)');
my $too_early = insert('london', 1);
$cluster->backup_now('london');
wait_until_older('london', $cluster->sql('london', 'SELECT now()'));
my $before_failovers = insert('london', 2);
insert('london', 3);
$cluster->kill_everything('london');
my $second = $cluster->wait_primary;
my $between_failovers = insert($second, 4);
insert($second, 5);
$cluster->start('london');
$cluster->wait_whole;
$cluster->backup_now($second);
$cluster->kill_everything($second);
my $third = $cluster->wait_primary;
my ($standby) = grep { $_ ne $second && $_ ne $third } $cluster->names;
insert($third, 6);

$cluster->sql($third, q{SELECT ha_config_set('pg_ha.backup_verify_interval', '1d')}, 60);
my $outcome = q{SELECT outcome || ' ' || member FROM ha_backup_history WHERE kind = 'verify' AND outcome <> 'running'};
$cluster->until_true(180, 'a scheduled test has ended', sub { $cluster->sql($third, $outcome) ne '' });
is($cluster->sql($third, $outcome), "ok $standby", 'the standby tests a restore right after a failover');
wait_until_older($third, $cluster->sql($third, 'SELECT now()'));
# The primary itself must add nothing to the repository from here on.
$cluster->sql($third, q{SELECT ha_config_set('archive_timeout', '1h')}, 60);
$cluster->archive_all($third);
my $archive = archive();
{
    local $ENV{PGCLIENTENCODING} = 'auto';    # valid for clients, but not for a server
    is(rows_at($standby, $before_failovers), '1 2', 'a time before both failovers');
}
is(rows_at($standby, $between_failovers), '1 2 3 4', 'a time between them, in place of the first scratch server');
is(archive(), $archive, 'the repository is unchanged');

$cluster->hactl_says($standby, 1, qr/before the end of the oldest backup.*earliest time/s, 'an early time is refused',
    qw(restore --to), $too_early);
$cluster->hactl_says($standby, 4, qr/day or the month/, 'an ambiguous one too', qw(restore --to), '03/04/2026 14:05');
ok(-e $cluster->data($standby) . '.scratch/data/postmaster.pid', 'a refusal leaves the scratch server running');

# -- recent times
my $after_last_commit = insert($third, 7);
my $long = "$dir/it's a long, " . 'long ' x 20 . 'name';
mkdir $long or die "$long: $!\n";
is(rows_at($standby, $after_last_commit, '--directory', $long), '1 2 3 4 5 6 7',
    'a time after the last commit, which is not archived yet, in a directory that cannot hold a socket');
isnt(archive(), $archive, 'control: that has added WAL to the repository');
my ($socket) = map {readlink} "$long/$standby.scratch/socket";
$cluster->hactl_says($standby, 0, qr/^Removed/, 'it can be removed', qw(restore --remove --directory), $long);
ok(rmdir($long) && !-e $socket, 'nothing of it is left');

$cluster->sql($third, 'DROP TABLE orders');
my $output = $cluster->hactl_says($standby, 0, qr/as of/, 'the command prints instructions', qw(restore --to),
    $after_last_commit);
manual_shows('docs/restore.md', qr/scratch server/, $output);
my %words = (DATABASE => 'postgres', TABLE => 'orders');
my @commands = map { s/\b(DATABASE|TABLE)\b/$words{$1}/gr } $output =~ /^  (.*)$/mg;
# These members share a host. t/hactl/incident.pl runs the line with its ssh and sudo.
like($commands[1], qr/ pg_restore -1 -p ${\ $cluster->node($third)->{port} } /, "they name the primary's port");
$commands[1] =~ s/ssh \S+ sudo -u \S+ pg_restore/pg_restore -h $dir/;
isnt((PgHaCluster::run_command(60, 'sh', '-c', $commands[1] =~ s/-t orders/-t misspelled/r))[0], 0,
    'the copy of a table fails if its dump does');
shell($_) for @commands;
safety(is($cluster->sql($third, 'SELECT sum(n) FROM orders'), 28, 'they bring a dropped table back'));
ok(!-e $cluster->data($standby) . '.scratch', 'and remove the scratch server');

# -- without a cluster
$cluster->archive_all($third);
wait_until_older($third, insert($third, 8));
my $not_archived = $cluster->sql($third, 'SELECT now()');
$cluster->kill_everything($_) for $standby, $third;
$cluster->hactl_says($standby, 1, qr/after the end of the archive.*--to latest/s, 'a late time is refused',
    qw(restore --to), $not_archived);
is(rows_at($standby, 'latest'), '1 2 3 4 5 6 7', 'the end of the archive can be restored');
$cluster->hactl_says($standby, 0, $_, 'removing can be repeated', qw(restore --remove)) for qr/^Removed/, qr/is no/;

done_testing();
