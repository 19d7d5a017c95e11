# SPDX-License-Identifier: PostgreSQL
#
# ha_backups must not claim more than the repository can restore, and a bad backup must not displace a good one. These
# cases use the real pgBackRest: an abandoned timeline, lost files, a pause of archiving, and processes that freeze.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaBackup;
use Test::More;

# Standbys that get no WAL stay in the sync set, so one of them can take over. Backups expire by their count.
my $cluster = PgHaBackup->new(limit => 900,
    settings => "pg_ha.min_sync_standbys = 1\nwal_sender_timeout = 10min\npg_ha.backup_retention = 0\n");
my ($dir, $repository) = ($cluster->dir, $cluster->repository);

# The servers and pg_hactl find this program first. It runs the file "before", if there is one.
mkdir "$dir/bin" or die "$dir/bin: $!\n";
PgHaCluster::write_file("$dir/bin/pgbackrest", <<"END");
#!/bin/sh
PATH='$ENV{PATH}'
[ ! -e $dir/before ] || . $dir/before
exec pgbackrest "\$@"
END
chmod 0755, "$dir/bin/pgbackrest";
local $ENV{PATH} = "$dir/bin:$ENV{PATH}";

sub before_pgbackrest {
    my ($pattern, $script) = @_;
    return unlink "$dir/before" unless $pattern;
    return PgHaCluster::write_file("$dir/before", qq{case " \$* " in $pattern) $script;; esac\n});
}

my $primary = 'london';
sub labels { return join ' ', map { $_->{label} } $cluster->backups($primary); }
sub shows { my ($columns, @rest) = @_; return $cluster->poll($primary, "SELECT $columns FROM ha_backups", @rest); }
sub says { my (@arguments) = @_; return $cluster->hactl_says($primary, @arguments); }

sub span_begins_with {
    my ($label, $what) = @_;
    my ($backup) = grep { $_->{label} eq $label } $cluster->backups($primary);
    return shows(q{date_part('epoch', restorable_from)}, $backup->{stop} + 1, $what);
}

# Archives one more segment, and removes it from the repository.
sub lose_segment {
    $cluster->archive_all($primary);
    my $file = (sort glob "$repository/archive/main/*/*/*-*")[-1];
    unlink $file or die "$file: $!\n";
    return;
}

$cluster->start_with_backups;
my $timeouts = '-c idle_session_timeout=20ms' . (PgHaCluster::major() >= 17 ? ' -c transaction_timeout=1ms' : '');
before_pgbackrest(q{*' backup '*}, qq{export PGOPTIONS="$timeouts \$PGOPTIONS"});
{
    local @ENV{qw(PGDATABASE PGHOSTADDR)} = qw(template1 no-address);
    says(0, qr/is done/, "the site's session timeout and the user's variables do not matter", qw(backup now));
}
my $first = labels();

# -- a primary finishes a backup whose WAL no standby gets
before_pgbackrest(q{*' backup '*}, "pgbackrest \"\$@\" && touch $dir/copied; exit 1");
kill 'STOP', split /\n/, $cluster->sql('london', 'SELECT pid FROM pg_stat_replication');
$cluster->start_program('abandoned', $cluster->hactl_command('london', qw(backup now)));
$cluster->until_true(120, 'pgBackRest has finished', sub { -e "$dir/copied" });
$cluster->kill_everything('london');
before_pgbackrest();
$primary = $cluster->wait_primary(qw(paris rome));
my $abandoned = ($cluster->backups($primary))[1];
my ($history) = glob $cluster->data($primary) . '/pg_wal/*.history';
my $fork = (split ' ', PgHaCluster::read_file($history))[1];
is($cluster->sql($primary, "SELECT '$fork'::pg_lsn < '$abandoned->{stop_lsn}'"), 't', 'control: it is abandoned');
my $second = $cluster->backup_now($primary);
is(labels(), "$first $abandoned->{label} $second", 'it does not count as one of the two full backups');
span_begins_with($first, 'the span leads through the failover');
says(0, qr/all archived WAL since/, 'and the check agrees', qw(backup check));
my $third = $cluster->backup_now($primary);
is(labels(), "$second $third", 'the abandoned backup expires with its predecessor');

# -- lost files
my ($older) = grep { $_->{label} eq $second } $cluster->backups($primary);
my $segment = $cluster->sql($primary, "SELECT pg_walfile_name('$older->{start_lsn}')");
ok(unlink(glob "$repository/archive/main/*/*/$segment-*"), 'the older backup loses its WAL');
says(0, qr/all archived WAL since/, 'the check passes', qw(backup check));
span_begins_with($third, 'but shortens the span');
lose_segment();
my $stray = $cluster->data($primary) . '/pg_wal/' . $segment =~ s/^.{8}/00000001/r;
PgHaCluster::write_file($stray, '');    # of the abandoned timeline, so it is never archived
says(1, qr/backup $third or WAL after it is missing/, 'it fails if the last backup is affected', qw(backup check));
unlink $stray;
shows(q{restorable_from, last_backup_at, problem ~ 'repository check'}, '||t', 'nothing is shown as restorable');
my $label = $cluster->backup_now($primary);
span_begins_with($label, 'the next backup begins a new span');
shows('problem', '', 'and ends the problem');
before_pgbackrest(q{*' info '*}, 'exit 1');
says(1, qr/info failed/, 'a repository that cannot be read fails the check', qw(backup check));
before_pgbackrest(q{*' info '*}, qq{pgbackrest --repo1-path=$dir/bin "\$@"; exit});
says(1, qr/has no stanza.*mounted/s, 'so does one that is not mounted', qw(backup check));
is($cluster->sql($primary, q{SELECT count(*) FROM ha_backup_history WHERE kind = 'check' AND outcome = 'failed'}), 1,
    'but neither counts as lost');
before_pgbackrest(q{*' backup '*}, 'exit 1');
says(1, qr/\A(?!.*HINT).*backup failed/s, 'a failed backup does not blame a repository with space', qw(backup now));
before_pgbackrest(q{*' expire '*}, 'echo read-only; exit 1');
my $diff = $cluster->backup_now($primary, qw(--type diff));
shows('problem', qr/succeeded.*but .*expire failed: read-only/, 'a failed expiry is a problem');
before_pgbackrest();
$cluster->must_run('rm', '-r', "$repository/backup/main/$label");
says(1, qr/backup $diff or WAL after it is missing/, 'a backup is lost with its full backup', qw(backup check));
($label, $diff) = map { $cluster->backup_now($primary, '--type', $_) } qw(full diff);
unlink "$repository/backup/main/$label/backup.manifest";
says(1, qr/backup $diff or WAL after it is missing/, "and with that backup's manifest", qw(backup check));

# -- the same setup again, after a pause or on empty storage
$cluster->start('london');
$cluster->sql($primary, 'CREATE TABLE rejoined ()');
$cluster->poll('london', 'SELECT count(*) FROM rejoined', 0, 'london has been rewound');
says(0, qr/are off/, 'backups are turned off', qw(backup setup --off));
$cluster->archive_all($primary);
says(0, qr/are set up/, 'and on again', qw(backup setup));
shows('configured, restorable_from', 't|', 'the span does not cover the discarded WAL');
span_begins_with($cluster->backup_now($primary), 'nor after the next backup');
$cluster->must_run('rm', '-r', $repository);
says(0, qr/are set up/, 'the setup is repeated on empty storage', qw(backup setup));
shows('configured, last_backup_at', 't|', 'and no backup is shown');

# -- pgBackRest freezes once in a scheduled backup, and once in the replay of a scheduled test
# The timeout must let a sound restore move 16 MB of small files, each with a flush, on a busy disk.
before_pgbackrest(q{*' backup '* | *archive-get*.verify/*},
    qq{case "\$*" in *.verify/*) job=test;; *) job=backup;; esac; ! mkdir $dir/froze-\$job || kill -STOP \$\$});
$cluster->sql($primary, q{SELECT ha_config_set('pg_ha.backup_stall_timeout', '30s', 'pg_ha.backup_interval', '100s',
    'pg_ha.backup_verify_interval', '40s')}, 60);
$cluster->poll($primary, q{SELECT string_agg(concat_ws(' ', kind, outcome, detail), ', ') FROM ha_backup_history},
    qr/full failed it made no progress.*full ok.*verify failed it made no progress.*verify ok/,
    'both are ended, reported and repeated', 400);

done_testing();
