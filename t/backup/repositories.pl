# SPDX-License-Identifier: PostgreSQL
#
# Backups to a real S3 server and to a repository host, by the commands of docs/backups.md, and what happens to a backup
# whose primary fails. scripts/test provides SeaweedFS and sshd.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP qw(decode_json);
use PgHaBackup;
use PgHaS3;
use Test::More;

plan(skip_all => 'needs SeaweedFS and sshd from conda-forge') unless $ENV{PG_HA_WEED} && $ENV{PG_HA_SSHD};

my $cluster = PgHaBackup->new(limit => 1800, more_ports => 9, settings => "archive_mode = on\n");
$cluster->{settings} .= "pg_ha.backup_retention = 0\n";    # backups expire by their count
my $dir = $cluster->dir;
my ($ssh_port, $s3_port, @weed_ports) = @{ $cluster->{more_ports} };
my %secrets = (first => 'first/Secret+key', second => 'second/Secret+key');

sub write_program {
    my ($path, $script) = @_;
    PgHaCluster::write_file($path, "#!/bin/sh\n$script\n");
    chmod 0755, $path;
    return;
}

sub start_s3 {
    my $s3 = PgHaS3->new(dir => $dir, ports => [ $s3_port, @weed_ports ], keys => \%secrets);
    $cluster->start_program('weed', $s3->server_command);
    $cluster->must_run($s3->bucket_command('backups'));
    return;
}

# One sshd stands for the repository host and for the members' hosts. Their default configuration file cannot be read.
sub start_ssh {
    $cluster->must_run(qw(ssh-keygen -q -t ed25519 -N), '', '-f', "$dir/$_") for qw(host_key user_key);
    PgHaCluster::write_file("$dir/sshd_config", <<"END");
ListenAddress 127.0.0.1:$ssh_port
# The default key exchange would take a third of this test's CPU time.
KexAlgorithms ecdh-sha2-nistp256
HostKey $dir/host_key
AuthorizedKeysFile $dir/user_key.pub
AuthenticationMethods publickey
StrictModes no
PidFile none
SetEnv "PATH=$ENV{PATH}" PGBACKREST_LOCK_PATH=$dir/host_lock PGBACKREST_CONFIG=$dir/unreadable
END
    $cluster->start_program('sshd', $ENV{PG_HA_SSHD}, qw(-D -e -f), "$dir/sshd_config");
    PgHaCluster::write_file("$dir/known_hosts", "[127.0.0.1]:$ssh_port " . PgHaCluster::read_file("$dir/host_key.pub"));
    # After "touch cut_upload", one upload stops halfway, and its connection stays open, as after a power loss.
    write_program("$dir/ssh", <<"END");
set -- ssh -F /dev/null -i $dir/user_key -o UserKnownHostsFile=$dir/known_hosts "\$@"
case "\$*" in *archive-push:remote*) rm $dir/cut_upload 2>/dev/null || exec "\$@";; *) exec "\$@";; esac
{ dd bs=1 count=20000 status=none; kill -KILL \$PPID; sleep 600; } | "\$@" | { cat; cat >/dev/null; }
END
    $cluster->until_true(60, 'sshd answers',
        sub { (PgHaCluster::run_command(20, "$dir/ssh", '-p', $ssh_port, '127.0.0.1', 'true'))[0] == 0 });
    return;
}

sub section_succeeds {
    my ($name, $heading, %replaced) = @_;
    my ($status, $output) = $cluster->run_section($name, $heading, %replaced);
    is($status, 0, "the commands of \"$heading\" work") or $cluster->give_up($output);
    return;
}

sub labels { my ($name) = @_; return join ' ', map { $_->{label} } $cluster->backups($name); }

# The backups that have files, also unfinished ones. SeaweedFS keeps empty directories for a while.
sub stored_backups {
    my ($name) = @_;
    my $file = decode_json(($cluster->hactl($name, qw(backup list --json)))[1])->{config_file};
    my $entries = decode_json(
        $cluster->must_run('pgbackrest', "--config=$file", qw(repo-ls --recurse --output=json backup/main)));
    my %labels = map { m{^(\d+-\d+F)/} && $entries->{$_}{type} eq 'file' ? ($1 => 1) : () } keys %$entries;
    return join ' ', sort keys %labels;
}

# "backup now" in the background. Its log ends with its exit status.
sub start_backup {
    my ($name, $log, @variables) = @_;
    $cluster->start_program($log, 'env', @variables, 'sh', '-c', '"$@"; echo "status $?"', 'sh',
        $cluster->hactl_command($name, qw(backup now)));
    return;
}

sub output_of {
    my ($log, $pattern) = @_;
    $cluster->until_true(180, "$log prints $pattern", sub { PgHaCluster::read_file("$dir/$log.log") =~ $pattern });
    return PgHaCluster::read_file("$dir/$log.log");
}

start_s3();
start_ssh();
$cluster->start_first;
$cluster->clone('paris', 'london');
$cluster->start('paris');
$cluster->wait_standby_of('paris', 'london');

# -- S3
my @s3 = (qw(backup setup --repository s3://backups/shop --s3-endpoint), "localhost:$s3_port",
    '-o', "repo1-storage-ca-file=$dir/s3.crt", '--secrets', "$dir/keys");
PgHaCluster::write_file("$dir/keys", "s3-key=first\ns3-key-secret=wrong\n");
$cluster->hactl_says('paris', 1, qr/cannot read s3:.*403.*Nothing has been changed/s,
    'a wrong key is refused', @s3);
PgHaCluster::write_file("$dir/keys", "s3-key=first\ns3-key-secret=$secrets{first}\n");
$cluster->sql('paris', $_) for q{ALTER SYSTEM SET restore_command = 'false'}, 'SELECT pg_reload_conf()';
$cluster->poll('paris', 'SHOW restore_command', 'false', 'paris has its own restore_command');
$cluster->hactl_says('london', 1, qr/paris has its own value for restore_command/, 'so is an override', @s3,
    '--replace');
$cluster->sql('paris', $_) for 'ALTER SYSTEM RESET restore_command', 'SELECT pg_reload_conf()';
$cluster->poll('paris', 'SHOW restore_command', '', 'paris has none');
section_succeeds('paris', 'S3 and encryption', ACCESS_KEY => 'first', SECRET_KEY => $secrets{first},
    's3.example.com' => "localhost:$s3_port -o repo1-storage-ca-file=$dir/s3.crt");
my ($passphrase) = PgHaCluster::read_file("$dir/backup.secrets") =~ /^cipher-pass=(\w{64})$/m;
my $first = $cluster->backup_now('london');
PgHaCluster::write_file("$dir/keys", "[default]\naws_access_key_id = second\naws_secret_access_key = $secrets{second}");
$cluster->hactl_says('london', 0, qr/set up/, 'the keys change', qw(backup setup --keep-full 1 --yes --secrets),
    "$dir/keys");
is(labels('paris'), $first, 'the new keys and the old passphrase read the backup');

$cluster->clone('rome', 'london');
$cluster->start('rome');
$cluster->wait_ready('london');
$cluster->until_true(60, 'rome lists the backups', sub { ($cluster->hactl('rome', qw(backup list)))[0] == 0 });
is(labels('rome'), $first, 'a member that joins later has the credentials');

# -- the primary loses its majority just as pgBackRest finishes
mkdir "$dir/bin" or die "$dir/bin: $!\n";
write_program("$dir/bin/pgbackrest", <<"END");
PATH='$ENV{PATH}'
pgbackrest "\$@" || exit
case " \$* " in *" backup "*) touch $dir/copied; until [ -e $dir/continue ]; do sleep 0.1; done;; esac
END
start_backup('london', 'unconfirmed', "PATH=$dir/bin:$ENV{PATH}");
$cluster->until_true(180, 'pgBackRest has finished', sub { -e "$dir/copied" });
$cluster->hactl_says('london', 0, qr/\A\z/, 'a scheduled backup yields to it', qw(backup now --scheduled));
$cluster->stop($_, 'immediate') for qw(paris rome);
PgHaCluster::write_file("$dir/continue", '');
like(output_of('unconfirmed', qr/^status/m), qr/was abandoned.*^status 1/ms, 'an unconfirmed backup is not reported');
like(labels('paris'), qr/^$first /, 'and it expires no other');
$cluster->start($_) for qw(paris rome);
my $primary = $cluster->wait_whole;
$cluster->wait_ready($primary);

# -- the primary dies in the middle of the copy, which is held up by its unread list of files
write_program("$dir/bin/pgbackrest", <<"END");
PATH='$ENV{PATH}'
case " \$* " in *' backup '*) ;; *) exec pgbackrest "\$@";; esac
pgbackrest "\$@" | {
    while read -r line; do case \$line in *'%)'*) break;; esac; done
    touch $dir/copying; until [ -e $dir/killed ]; do sleep 0.1; done; cat
    exit 1
}
END
my $before = labels($primary);
start_backup($primary, 'interrupted', "PATH=$dir/bin:$ENV{PATH}");
$cluster->until_true(180, 'pgBackRest copies files', sub { -e "$dir/copying" });
$cluster->kill_everything($primary);
PgHaCluster::write_file("$dir/killed", '');
my $failed = $primary;
like(output_of('interrupted', qr/^status/m), qr/was abandoned.*^status 1/ms, 'the interrupted backup fails');
$primary = $cluster->wait_primary(grep { $_ ne $failed } $cluster->names);
is(labels($primary), $before, 'and is not listed');
like(stored_backups($primary), qr/^$before \S+$/, 'but has left files');
my $latest = $cluster->backup_now($primary);
is(stored_backups($primary), $latest, "the successor's backup removes them, and expires the others");
$cluster->start($failed);
$primary = $cluster->wait_whole;

# -- a repository host, with the same passphrase
my $user = getpwuid $>;
my $location = "ssh://$user\@127.0.0.1:$ssh_port$dir/host";
write_program("$dir/one_way", qq{[ -z "\$SSH_CONNECTION" ] && exec $dir/ssh "\$@"; echo no route; exit 255});
$cluster->hactl_says($primary, 1, qr/repository host cannot run pgBackRest as .*no route/, 'SSH must work both ways',
    qw(backup setup --repository), $location, '-o', "cmd-ssh=$dir/one_way");
section_succeeds($failed, 'A repository host',
    'ssh://pgbackrest@backup1/var/lib/pgbackrest' => "$location -o cmd-ssh=$dir/ssh -o pg1-host-port=$ssh_port");
$cluster->archive_all($primary);

# The host admits one upload for each lock path.
my $archiver = $cluster->sql($primary, q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'archiver'});
my $log_size = $cluster->log_size($primary);
kill 'STOP', $archiver;
$cluster->sql($primary, q{SELECT pg_logical_emit_message(false, 'test', ''), pg_switch_wal()}) for 1 .. 8;
kill 'CONT', $archiver;
$cluster->archive_all($primary);
ok(-d "$dir/host_lock/7", 'a backlog goes to the repository host in parallel');
unlike($cluster->log_text($primary, $log_size), qr/unable to acquire lock/, 'and no upload locks another out');

PgHaCluster::write_file("$dir/cut_upload", '');
$cluster->sql($primary, q{SELECT pg_logical_emit_message(false, 'test', string_agg(md5(n::text), '')), pg_switch_wal()}
    . ' FROM generate_series(1, 9000) n');
$cluster->wait_log($primary, qr/unable to acquire lock/, 'an upload that never ends keeps its lock', $log_size);
$cluster->until_true(90, 'the host has released it', sub { !(() = glob "$dir/host_lock/*.lock") });
$cluster->archive_all($primary);

# The host's lock is taken when the backup archives its history file, as by the server's archiver.
# The name of the lock file depends on pgBackRest's version.
write_program("$dir/bin/pgbackrest", <<"END");
PATH='$ENV{PATH}'
case " \$* " in *' archive-push '*) mkdir $dir/collided 2>/dev/null &&
    exec flock $dir/host_lock/main-archive.lock flock $dir/host_lock/main-archive-1.lock pgbackrest "\$@";; esac
exec pgbackrest "\$@"
END
start_backup($primary, 'colliding', "PATH=$dir/bin:$ENV{PATH}");
like(output_of('colliding', qr/^status/m), qr/trying again for up to 60 s.*^status 0/ms,
    'a backup waits for the archive lock of the host, and says so');
ok(-e "$dir/collided", 'which it has found taken');
$cluster->sql($primary, 'CREATE ROLE owner; ALTER DATABASE postgres SET role = owner');
$cluster->hactl_says($primary, 1, qr/HINT: .*a default role/, 'a failure names the limits of the session',
    qw(backup now));
$cluster->sql($primary, 'SET role = none; ALTER ROLE postgres IN DATABASE postgres SET role = none');
$latest = $cluster->backup_now($primary);
is(labels($failed), $latest, 'the repository host takes and expires backups');
like(PgHaCluster::read_file("$dir/host/backup/main/backup.info"), qr/\ASalted__/, 'which are encrypted');

my @public = ("$dir/host", glob("$dir/*.log"), map { $cluster->data($_) } $cluster->names);
my @patterns = map { ('-e', $_) } $passphrase, values %secrets;
is((PgHaCluster::run_command(60, qw(grep -rlsF), @patterns, @public))[1], '', 'no credential is in data, WAL or a log');
done_testing();
