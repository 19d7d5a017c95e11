# SPDX-License-Identifier: PostgreSQL
#
# WAL files a second to and from S3 over a long link: the copy to the second repository beside pgBackRest's
# asynchronous archive-push, and the replay of a restore beside PostgreSQL with the asynchronous archive-get.
# Also the rate at which the server's archiver stores a backlog in the first repository, locally and over that link.
# Started by scripts/bench off-site.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use Getopt::Long;
use JSON::PP qw(decode_json);
use PgHaS3;
use Test::More;
use Time::HiRes qw(sleep time);

package DistantStorage {    ## no critic (RequireFilenameMatchesPackage)
    use mro 'c3';
    use parent qw(PgHaSpare PgHaNetwork);
}

my ($files, $milliseconds, @processes);
GetOptions('files=i' => \$files, 'round-trip=i' => \$milliseconds, 'processes=i' => \@processes) or exit 2;
Test::More->builder->output('/dev/null');
STDOUT->autoflush;

my $limit = 1800;
my $cluster = DistantStorage->new(nodes => [qw(london storage)], segment_mb => 16, limit => 2 * $limit,
    files => ['slow_link'], settings => "wal_keep_size = 100GB\nmax_wal_size = 100GB\nshared_buffers = 128MB\n");
my ($dir, $bin, $data) = ($cluster->dir, $cluster->{bindir}, $cluster->data('london'));
my $address = $cluster->host_of('storage');
my $s3 = PgHaS3->new(dir => $dir, host => $address, address => $address, keys => { a => 'b' });

sub sql { my ($query) = @_; return $cluster->sql('london', $query, $limit); }

sub run {
    my (@command) = @_;
    my ($status, $out, $err) = PgHaCluster::run_command($limit, @command);
    $cluster->give_up("@command: $out$err") if $status != 0;
    return $out;
}

sub seconds_of { my ($code) = @_; my $begun = time; $code->(); return time - $begun; }

sub pgbackrest {
    my ($stanza, @arguments) = @_;
    return ('pgbackrest', '--config=' . (glob "$data.pg_ha/backup/*-2_*.conf")[-1], "--stanza=$stanza",
        "--lock-path=$dir/lock", @arguments);
}

sub await_archiver {
    return $cluster->poll('london', q{SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name ~ 'ready'}, 0,
        'the first repository has the WAL', $limit);
}

# The files compress to about a tenth.
sub fill_segments {
    sql(<<'END') for 1 .. $files;
TRUNCATE filler;
INSERT INTO filler SELECT md5(random()::text) || repeat(' ', 200) FROM generate_series(1, 52000);
COMMIT;
SELECT pg_switch_wal()
END
    return;
}

# Returns the names of the files.
sub write_wal {
    my $first = sql('SELECT pg_walfile_name(pg_current_wal_insert_lsn())');
    fill_segments();
    await_archiver();
    return grep { $_ ge $first } map {m{/(\w{24})[.]done}} glob "$data/pg_wal/archive_status/*";
}

sub print_archiving_rate {
    my ($place) = @_;
    await_archiver();
    my $archiver = sql(q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'archiver'});
    kill 'STOP', $archiver or $cluster->give_up('there is no archiver');
    fill_segments();
    sql('CHECKPOINT');
    my $waiting = () = glob "$data/pg_wal/archive_status/*.ready";
    my $rate = $waiting / seconds_of(sub { kill 'CONT', $archiver; await_archiver(); });
    printf "archiving to %s: %.2f files/s, %.0f MB/s\n", $place, $rate, 16 * $rate;
    return;
}

# As PostgreSQL's archiver does with a backlog.
sub push_plainly {
    my ($stanza, @names) = @_;
    my $wal = "$data/backlog";
    run('mkdir', '-p', "$wal/archive_status");
    run('ln', (map {"$data/pg_wal/$_"} @names), $wal);
    run('touch', map {"$wal/archive_status/$_.ready"} @names);
    run(pgbackrest($stanza, qw(stanza-create --no-online), "--pg1-path=$data"));
    my @push = pgbackrest($stanza, qw(archive-push --archive-async), "--spool-path=$dir/spool", "--pg1-path=$data");
    my $seconds = seconds_of(sub { run('sh', '-ec', "for f in @names; do @push $wal/\$f; done") });
    run('rm', '-r', $wal);
    return $seconds;
}

sub replay_plainly {
    my ($stanza) = @_;
    my $copy = "$dir/plain";
    my @get = pgbackrest($stanza, qw(archive-get --archive-async), "--spool-path=$dir/spool", "--pg1-path=$copy");
    run(pgbackrest($stanza, qw(restore --archive-mode=off), "--pg1-path=$copy",
        "--recovery-option=restore_command=@get %f %p"));
    my $settings = join ' ', map {"-c $_"} qw(shared_preload_libraries= listen_addresses= hot_standby=off fsync=on),
        "port=$cluster->{more_ports}[0]";
    my $seconds = seconds_of(sub {
        run("$bin/pg_ctl", '-D', $copy, '-l', "$copy.log", '-o', $settings, 'start');
        sleep 0.02 while -e "$copy/postmaster.pid" && PgHaCluster::read_file("$copy/postmaster.pid") !~ /^ready/m;
        run("$bin/pg_ctl", '-D', $copy, 'stop');
    });
    run('rm', '-r', $copy);
    return $seconds;
}

sub replay {
    my $result = decode_json(run($cluster->hactl_command('london', qw(backup rehearse --second --json))));
    cmp_ok($result->{wal_bytes}, '>=', $files << 24, 'the restore replays all WAL');
    return $result->{replay_seconds};
}

$cluster->{root}->spawn("$dir/weed.log", qw(ip netns exec), $cluster->namespace('storage'), @PgHaNetwork::as_postgres,
    $s3->server_command);
$cluster->start_alone_with_backups;
sql('CREATE TABLE filler (line text)');
run($s3->bucket_command('offsite'), '--insecure');
PgHaCluster::write_file("$dir/secrets", "s3-key=a\ns3-key-secret=b\ncipher-pass=any\n");
print_archiving_rate('a local directory');
print "processes  measure  pgBackRest files/s  pg_hactl files/s  ratio\n";
for my $count (@processes) {
    $cluster->must('london', qw(backup setup --second --repository s3://offsite/shop --stanza), "own$count",
        '--s3-endpoint', $s3->endpoint, '--secrets', "$dir/secrets", qw(-o repo1-storage-verify-tls=n -o),
        "process-max=$count");
    $cluster->backup_now('london', '--second');
    $cluster->must('london', qw(backup copy));

    # The server's own copy must leave the backlog to this program.
    my $worker = sql(q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_ha config'});
    kill 'STOP', $worker or $cluster->give_up('there is no config worker');
    $cluster->until_true(60, 'no copy runs',
        sub { !grep { $_ != $worker && PgHaCluster::is_running($_) } PgHaCluster::family($worker) });
    my @names = write_wal();
    $cluster->delay_one_way('clients', 'storage', $milliseconds);
    my $print_row = sub {
        my ($what, $plain, $own) = @_;
        printf "%9d  %-7s  %18.2f  %16.2f  %5.2f\n", $count, $what, @names / $plain, @names / $own, $plain / $own;
    };
    $print_row->('copy', push_plainly("plain$count", @names),
        seconds_of(sub { run($cluster->hactl_command('london', qw(backup copy))) }));
    $print_row->('replay', replay_plainly("own$count"), replay());
    $cluster->heal;
    kill 'CONT', $worker;
}
$cluster->must('london', qw(backup setup --second --off));
$cluster->must('london', qw(backup setup --replace --repository s3://offsite/first --s3-endpoint), $s3->endpoint,
    '--secrets', "$dir/secrets", qw(-o repo1-storage-verify-tls=n));
$cluster->delay_one_way('london', 'storage', $milliseconds);
print_archiving_rate("S3 with a round trip of $milliseconds ms");
done_testing();
