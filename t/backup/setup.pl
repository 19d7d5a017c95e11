# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl backup setup, now and list with a shared directory, by the commands of docs/backups.md. A refused setup
# changes nothing. The passphrase reaches a member that has lost it, and appears nowhere else. Only --off ends
# backups, and a member that could not archive is reported.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP qw(decode_json);
use PgHaBackup;
use PgHaCtl;
use PgHaManual;
use Test::More;

my $cluster = PgHaBackup->new(limit => 900,
    settings => "pg_ha.replication_conninfo = 'user=replicator'\narchive_command = 'other-tool %p'\n");
my ($dir, $repository) = ($cluster->dir, $cluster->repository);
my @setup = (qw(backup setup --repository), $repository);
my $passphrase = 'correct horse $battery "staple';

# rome's server finds this program first, which stands for the differences of another host.
mkdir "$dir/bin" or die "$dir/bin: $!\n";
$cluster->node('rome')->{command} =
    ['env', "PATH=$dir/bin:$ENV{PATH}", $cluster->server_command($cluster->node('rome'))];

sub pgbackrest_on_rome {
    my ($script) = @_;
    PgHaCluster::write_file("$dir/bin/pgbackrest", "#!/bin/sh\nPATH='$ENV{PATH}'\n$script\n");
    chmod 0755, "$dir/bin/pgbackrest";
    return;
}

sub section_says {
    my ($name, $heading, $pattern) = @_;
    my ($status, $output) = $cluster->run_section($name, $heading, '/mnt/backups' => $repository);
    ok($status == 0 && $output =~ $pattern, "the commands of \"$heading\" work") or diag("status $status:\n$output");
    return $output;
}

sub current_primary { return $cluster->sql('london', 'SELECT name FROM ha_primary()'); }

$cluster->start_all(sub {
    $cluster->sql('london', $_) for 'CREATE ROLE replicator REPLICATION LOGIN', PgHaCluster::documented_grants();
});

$cluster->sql('london', 'CREATE UNLOGGED TABLE carts ()');
$cluster->hactl_says('london', 0, qr/would be restarted.*public[.]carts|public[.]carts.*would be restarted/s,
    'a dry run names the unlogged tables', @setup, qw(--replace --dry-run));
$cluster->sql('london', 'DROP TABLE carts');

# -- refusals
$cluster->hactl_says('london', 1, qr/backups are not set up/, 'there is no backup without a setup', qw(backup now));
$cluster->hactl_says('paris', 1, qr/another tool has set archive_command.*--replace/s, 'another tool stays', @setup);
pgbackrest_on_rome(qq{[ "\$1" = version ] || set -- --repo1-path='$dir/local' "\$@"; exec pgbackrest "\$@"});
$cluster->hactl_says('paris', 1, qr/^rome: .* is not shared/m, 'a directory that rome does not share is refused',
    @setup, '--replace');
pgbackrest_on_rome('echo pgBackRest 2.33');
$cluster->hactl_says('paris', 1, qr/^rome: pgBackRest 2.33 is too old/m, 'an old pgBackRest is refused',
    @setup, '--replace');
unlink "$dir/bin/pgbackrest";
$cluster->hactl_says('paris', 1, qr/does not accept the options.*proces-max/s, 'a misspelled option is refused',
    @setup, qw(--replace -o proces-max=2));
$cluster->hactl_says('paris', 1, qr/not valid.*compress-type/, 'so is a wrong value',
    @setup, qw(--replace -o compress-type=zip));
is(join(' ', grep { !m{/lock$} } glob "$repository/*/* $dir/local* $dir/*.pg_ha/backup/{,lock/}*"), '',
    'the refusals have left no file');
is($cluster->sql('london', 'SELECT version FROM ha_config_current'), 0, 'and have changed no setting');

# -- an encrypted repository, set up from a standby
PgHaCluster::write_file("$dir/secrets", "cipher-pass = $passphrase\r\n");
$cluster->hactl_says('paris', 0,
    qr/\A(?!.*restart is needed).*rome reads and writes it.*3 restarted.*backups are set up/s,
    'one command sets up all members', @setup, '--replace', '--secrets', "$dir/secrets");
my $primary = current_primary();
my ($standby) = grep { $_ ne $primary && $_ ne 'rome' } $cluster->names;
my $version = $cluster->sql($primary, 'SELECT version FROM ha_config_current');
my ($absent) = grep { $_ ne $primary && $_ ne $standby } $cluster->names;
$cluster->stop($absent);
section_says($standby, 'Setting up', qr/\A(?!.*testing).*backups are set up/s);
$cluster->hactl_says($standby, 3, qr/cannot be tested on $absent/, 'a change needs all members', @setup,
    qw(--keep-full 3));
$cluster->start($absent);
$cluster->wait_whole;
is($cluster->sql($primary, 'SELECT version FROM ha_config_current'), $version, 'a repeated setup changes nothing');
$cluster->hactl_says($standby, 1, qr/on the primary, which is $primary/, 'a standby names the primary', qw(backup now));
manual_shows('docs/backups.md', qr/^label/m,
    section_says($primary, 'Taking and listing backups', qr/encrypted.*^\S+F +full .*backing up: 100 %/ms));
PgHaCluster::write_file("$dir/wrong", "cipher-pass=another\n");
$cluster->hactl_says($standby, 1, qr/Nothing has been changed.*--stanza/, 'another passphrase is refused',
    qw(backup setup --secrets), "$dir/wrong");

# -- a member that has lost the credentials gets them back, also after a rotation, and takes over
section_says($standby, 'Changing the setup', qr/backups are set up/);
$cluster->hactl_says($standby, 0, qr/change the cluster secret/, 'the cluster secret changes', qw(rotate --secret));
$cluster->must_run('rm', '-r', $cluster->state_directory($standby) . '/backup');
$cluster->until_true(60, "$standby has fetched the configuration",
    sub { my @files = glob $cluster->state_directory($standby) . '/backup/*.conf'; scalar @files });
$cluster->sql($primary, 'CREATE TABLE dirty WITH (fillfactor = 10) AS SELECT generate_series(1, 30000)');
$cluster->switch_over($primary, $standby);
$cluster->poll($standby, 'SELECT ha_is_primary()', 't', "$standby is the primary");
$cluster->wait_ready($standby);
($primary, $standby) = ($standby, $primary);
is($cluster->sql($primary, 'SELECT timeline_id < term FROM pg_control_checkpoint(), ha_cluster'), 't',
    'control: its first checkpoint has not ended');
$cluster->backup_now($primary, qw(--type diff));
my @backups = $cluster->backups('rome');
is("$backups[1]{type} $backups[1]{prior}", "diff $backups[0]{label}", "its backup builds on its predecessor's");
cmp_ok($backups[1]{timeline}, '>', $backups[0]{timeline}, 'on the new timeline');

my @public = ($repository, map { ($cluster->data($_), "$dir/$_.log") } $cluster->names);
is((PgHaCluster::run_command(60, qw(grep -rlsF), $passphrase, @public))[1], '',
    'the passphrase is in no data directory, WAL, log or backup');
like($cluster->must_run(qw(grep -rlF), $passphrase, $cluster->state_directory('rome')), qr/[.]conf$/,
    'control: that search finds it in the state directory');

# -- no change of the configuration ends backups
my $setup = q{SELECT settings FROM ha_config_current};
my $settings = $cluster->sql($primary, $setup);
sub cluster_says {
    my ($status, $pattern, @arguments) = @_;
    my $ctl = PgHaCtl->new($cluster);
    return $ctl->says($status, $pattern, "@arguments", @arguments, '-d', $ctl->conninfo($primary));
}
sub config_says { my ($status, $pattern, @rest) = @_; return cluster_says($status, $pattern, 'config', @rest); }
PgHaCluster::write_file("$dir/settings", "work_mem = 5MB\n");
config_says(1, qr/would end the backups.*setup --off/s, @$_)
    for [qw(reset archive_command)], [qw(reset pg_ha.backup_repository)], [qw(set archive_mode=off)],
    [qw(set archive_command=true)], [ qw(edit --file), "$dir/settings" ];
config_says(1, qr/backup setup" cannot be undone/, 'undo');
config_says(0, qr/is in effect/, qw(set work_mem=5MB));
config_says(0, qr/archiving stay as they are/, qw(undo --to-version 0));
is($cluster->sql($primary, $setup), $settings, 'the undo has removed only the other setting');

# -- a member that could not archive is known before it is the primary
sub cannot_archive {
    my ($name, $reason, $what) = @_;
    $cluster->poll($name, q{SELECT problem FROM ha_health WHERE "check" = 'defects'},
        $reason ? qr/cannot archive WAL: .*$reason/ : '', $what, 90);
    return;
}
pgbackrest_on_rome(qq{[ "\$1" = version ] || set -- --repo1-path='$dir/local' "\$@"; exec pgbackrest "\$@"});
cannot_archive('rome', 'not mounted', 'rome finds that it lacks the repository');
$cluster->poll($primary, q{SELECT reasons FROM ha_fitness WHERE name = 'rome'}, '{cannot_archive}',
    'so does the primary');
cluster_says(1, qr/^degraded.*rome cannot archive WAL.*to fix cannot_archive/s, 'status');
cluster_says(0, qr/WARNING:  rome cannot archive WAL/, qw(switchover --dry-run --to rome));
pgbackrest_on_rome(qq{[ "\$1" = version ] || while [ -e "\$0" ]; do sleep 0.2; done; exec pgbackrest "\$@"});
cannot_archive('rome', 'does not answer', 'a repository that hangs is found too');
unlink "$dir/bin/pgbackrest";
chmod 0550, "$repository/archive/main";
cannot_archive('rome', 'cannot write', 'a repository that is only readable is found too');
chmod 0750, "$repository/archive/main";
cannot_archive('rome', '', 'the defect ends with its cause');
for ([ '', 'archive_command is empty' ], [ 'true', 'not that of the backups' ]) {
    my ($command, $reason) = @$_;
    $cluster->sql('rome', $_) for "ALTER SYSTEM SET archive_command = '$command'", 'SELECT pg_reload_conf()';
    cannot_archive('rome', $reason, "a member's own archive_command '$command' is a defect");
}
$cluster->sql('rome', $_) for 'ALTER SYSTEM RESET archive_command', 'SELECT pg_reload_conf()';

# -- doctor, a new host, and the end
pgbackrest_on_rome('exit 127');
$cluster->hactl_says($standby, 1, qr/rome.*pgBackRest is not installed/, 'doctor misses pgBackRest on rome', 'doctor');
unlink "$dir/bin/pgbackrest";
$cluster->{nodes}{fresh} = { data => "$dir/fresh", port => 1 };
$cluster->hactl_says('fresh', 1, qr/knows no backup repository.*--attach/s, 'a new host has none', qw(backup list));
$cluster->hactl_says('fresh', 1, qr/could not read the backup repository/, 'it needs the passphrase',
    @setup, '--attach');
my ($status, $output) = $cluster->run_section('fresh', 'Attaching a repository',
    '/mnt/backups' => "$repository --secrets secrets");
like($output, qr/^$backups[1]{label} +diff/m, 'with it, a new host lists the backups');
delete $cluster->{nodes}{fresh};
$cluster->sql($primary, $_) for q{ALTER SYSTEM SET archive_command = 'true'}, 'SELECT pg_reload_conf()';
section_says('rome', 'Turning backups off', qr/archiving are off/);
like($cluster->sql($primary, $setup), qr/backups are off/, 'for all members, although the primary overrides it');
config_says(1, qr/cannot be undone/, 'undo');
$cluster->sql($primary, $_) for 'ALTER SYSTEM RESET archive_command', 'SELECT pg_reload_conf()';
$cluster->archive_all($primary);
is($cluster->sql($primary, 'SHOW pg_ha.backup_repository'), '', 'backups are off, and no WAL piles up');
done_testing();
