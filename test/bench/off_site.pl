# SPDX-License-Identifier: PostgreSQL
#
# WAL files a second to and from S3 over a long link: the copy to the second repository beside pgBackRest's
# asynchronous archive-push, and the replay of a restore beside PostgreSQL with the asynchronous archive-get.
# Also the rate at which the server archives a backlog, beside plain PostgreSQL with the asynchronous archive-push.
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

my ($files, $milliseconds, $rounds, @processes, @measures);
GetOptions('files=i' => \$files, 'round-trip=i' => \$milliseconds, 'rounds=i' => \$rounds,
    'processes=i' => \@processes, 'measure=s' => \@measures) or exit 2;
Test::More->builder->output('/dev/null');
STDOUT->autoflush;

my $limit = 1800;
my $cluster = DistantStorage->new(nodes => [qw(london plain storage)], segment_mb => 16, limit => 2 * $limit,
    files => [qw(slow_link slow_flush.so)],
    settings => "wal_keep_size = 0\nmax_wal_size = 4GB\nshared_buffers = 128MB\n");
my ($dir, $bin, $data) = ($cluster->dir, $cluster->{bindir}, $cluster->data('london'));
my $address = $cluster->host_of('storage');
my $s3 = PgHaS3->new(dir => $dir, host => $address, address => $address, keys => { a => 'b' });
my @s3_options = ('--s3-endpoint', $s3->endpoint, '--secrets', "$dir/secrets", qw(-o repo1-storage-verify-tls=n));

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

sub waiting_files {
    my ($name) = @_;
    return scalar(() = glob $cluster->data($name) . '/pg_wal/archive_status/*.ready');
}

sub await_archiver {
    my ($name) = @_;
    return $cluster->until_true($limit, "$name has archived its WAL", sub { waiting_files($name) == 0 });
}

# The files compress to about a tenth.
sub fill_segments {
    my ($name) = @_;
    $cluster->sql($name, <<'END', $limit) for 1 .. $files;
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
    fill_segments('london');
    await_archiver('london');
    return grep { $_ ge $first } map {m{/(\w{24})[.]done}} glob "$data/pg_wal/archive_status/*";
}

sub archiving_rate {
    my ($name) = @_;
    await_archiver($name);
    my $archiver = $cluster->sql($name, q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'archiver'});
    kill 'STOP', $archiver or $cluster->give_up('there is no archiver');
    fill_segments($name);
    $cluster->sql($name, 'CHECKPOINT', $limit);
    run('sync', '-f', $dir);
    return waiting_files($name) / seconds_of(sub { kill 'CONT', $archiver; await_archiver($name); });
}

sub start_plain_server {
    $cluster->init('plain');
    $cluster->write_node_settings('plain', shared_preload_libraries => q{''});
    $cluster->start('plain');
    return $cluster->sql('plain', 'CREATE TABLE filler (line text)');
}

# The plain server gets pg_ha's configuration file of pgBackRest, and a stanza of its own.
sub archive_plainly {
    my $id = sql('SHOW pg_ha.backup_repository');
    my @pgbackrest = ('pgbackrest', "--config=$data.pg_ha/backup/$id.conf", '--stanza=plain', "--lock-path=$dir/lock",
        '--pg1-path=' . $cluster->data('plain'));
    run(@pgbackrest, qw(stanza-create --no-online));
    my $command = "@pgbackrest --archive-async --process-max=4 --spool-path=$dir/spool archive-push %p";
    $cluster->sql('plain', $_) for "ALTER SYSTEM SET archive_command = '$command'", 'SELECT pg_reload_conf()';
    return;
}

sub print_archiving_rates {
    my ($place) = @_;
    for (1 .. $rounds) {
        my ($plain, $own) = map { archiving_rate($_) } qw(plain london);
        printf "%-24s  %18.2f  %13.2f  %5.2f\n", $place, $plain, $own, $own / $plain;
    }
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

sub compare_copies {
    my ($count) = @_;
    $cluster->must('london', qw(backup setup --second --repository s3://offsite/shop --stanza), "own$count",
        @s3_options, '-o', "process-max=$count");
    $cluster->backup_now('london', '--second');
    $cluster->must('london', qw(backup copy));

    # The server's own copy must leave the backlog to this program.
    my $worker = sql(q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_ha config'});
    kill 'STOP', $worker or $cluster->give_up('there is no config worker');
    $cluster->until_true(60, 'no copy runs',
        sub { !grep { $_ != $worker && PgHaCluster::is_running($_) } PgHaCluster::family($worker) });
    sql(q{SELECT pg_create_physical_replication_slot('backlog', true)});
    my @names = write_wal();
    $cluster->delay_one_way('clients', 'storage', $milliseconds);
    my $print_row = sub {
        my ($what, $plain, $own) = @_;
        printf "%9d  %-7s  %18.2f  %16.2f  %5.2f\n", $count, $what, @names / $plain, @names / $own, $plain / $own;
    };
    $print_row->('copy', push_plainly("plain$count", @names),
        seconds_of(sub { run($cluster->hactl_command('london', qw(backup copy))) }));
    $print_row->('replay', replay_plainly("own$count"), replay());
    sql(q{SELECT pg_drop_replication_slot('backlog')});
    $cluster->heal;
    kill 'CONT', $worker;
    return $cluster->must('london', qw(backup setup --second --off));
}

sub compare_archiving {
    print "repository                pgBackRest files/s  pg_ha files/s  ratio\n";
    start_plain_server();
    archive_plainly();
    print_archiving_rates('a local directory');
    PgHaCluster::write_file("$dir/flush_delay", 200);
    print_archiving_rates('0.2 s for each flush');
    unlink "$dir/flush_delay";
    $cluster->must('london', qw(backup setup --replace --repository s3://offsite/first), @s3_options);
    archive_plainly();
    $cluster->delay_one_way($_, 'storage', $milliseconds) for qw(london plain);
    return print_archiving_rates("S3, round trip of $milliseconds ms");
}

$cluster->{root}->spawn("$dir/weed.log", qw(ip netns exec), $cluster->namespace('storage'), @PgHaNetwork::as_postgres,
    $s3->server_command);
$cluster->node($_)->{command} = [ 'env', "LD_PRELOAD=$dir/slow_flush.so", "PG_HA_FLUSH_DELAY=$dir/flush_delay",
    'PG_HA_FLUSH_DIRECTORY=' . $cluster->repository, "$bin/postgres", '-D', $cluster->data($_) ] for qw(london plain);
$cluster->start_alone_with_backups;
sql('CREATE TABLE filler (line text)');
run($s3->bucket_command('offsite'), '--insecure');
PgHaCluster::write_file("$dir/secrets", "s3-key=a\ns3-key-secret=b\ncipher-pass=any\n");
if (grep { $_ eq 'copy' } @measures) {
    print "processes  measure  pgBackRest files/s  pg_hactl files/s  ratio\n";
    compare_copies($_) for @processes;
}
compare_archiving() if grep { $_ eq 'archiving' } @measures;
done_testing();
