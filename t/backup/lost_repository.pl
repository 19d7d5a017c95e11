# SPDX-License-Identifier: PostgreSQL
#
# A running cluster loses its first repository, and is evacuated later. The second repository gets every commit.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP qw(decode_json);
use PgHaShortForm qw(end_short_form);
use PgHaSites;
use Test::More;

my $cluster = PgHaSites->new;
my ($dir, $first) = ($cluster->dir, $cluster->repository);
my $second = "$dir/off_site";
my @setup = qw(backup setup --keep-full 1 --repository);

sub says { my (@arguments) = @_; return $cluster->hactl_says('london', @arguments); }

# -- a trial leaves no passphrase behind
$cluster->start_site('london');
PgHaCluster::write_file("$dir/secrets", "cipher-pass=only a trial\n");
says(0, qr/is encrypted[.]/, 'a setup says that it encrypts', @setup, "$dir/trial", '--secrets', "$dir/secrets");
my @off_site = (@setup, $second, qw(--second --dry-run));
says(1, qr/second one would not be.*--no-encryption/s, 'a second repository does not drop the encryption', @off_site);
says(0, qr/is not encrypted/, '... unless the user says so', @off_site, '--no-encryption');
says(0, qr/is encrypted/, '... and takes a passphrase', @off_site, '--secrets', "$dir/secrets");
$cluster->must('london', qw(backup setup --off));
says(0, qr/is encrypted, with the passphrase that was given earlier/, 'the same stanza needs that passphrase', @setup,
    "$dir/trial", '--dry-run');
$cluster->shell("rm -r $dir/trial");
says(0, qr/is not encrypted/, 'a new stanza in its place does not inherit it', @setup, "$dir/trial", '--dry-run');
says(0, qr/is not encrypted/, 'nor does another repository', @setup, $first);
like(PgHaCluster::read_file("$first/backup/main/backup.info"), qr/\A\[backrest\]/, 'which needs no passphrase');

symlink $first, "$dir/link" or die "symlink: $!\n";
says(1, qr/the same stanza/, 'a link to it is no second repository', @setup, "$dir/link", qw(--second --dry-run));
says(1, qr/no stanza "shop".*--stanza: main/s, "a wrong stanza gets the list: @$_", @$_, qw(--stanza shop --repository),
    $first) for [qw(backup setup --attach)], [qw(backup rehearse)];

# -- the ID of this second repository says that it was set up years ago
my $abandoned = 'main-1000000000-2_' . '0' x 22;
$cluster->sql('london', "SELECT ha_config_set('pg_ha.backup_second_repository', '$abandoned')");
$cluster->poll('london', 'SHOW pg_ha.backup_second_repository', $abandoned, 'a second repository has never worked');
says(0, qr/\A(?!.*keeping the expired).*unusable for 30 days/s, 'no WAL is kept for it without limit', qw(backup now));

$cluster->must('london', @setup, $second, '--second');
$cluster->backup_now('london', '--second');
$cluster->new_spare($second);

# -- the new first repository takes a backup before the second one has the WAL of the outage
$cluster->set_link('stalled');
$cluster->shell("mv $first $dir/lost");
my $segment = $cluster->sql('london', 'SELECT pg_walfile_name(pg_current_wal_insert_lsn())');
$cluster->write_files('london', 1 .. 9);
$cluster->must('london', qw(backup setup --keep-full 2));
$cluster->archive_all('london');
sub first_has_segment { return scalar(() = glob "$first/archive/main/*/*/$segment-*"); }
says(0, qr/keeping the expired WAL/, 'a backup says that it keeps WAL for the copy', qw(backup now));
ok(first_has_segment(), 'and keeps it');
says(0, qr/may lack WAL that expires now/, 'an explicit expiry would warn', qw(backup expire --dry-run));
$cluster->set_link('fast');
$cluster->copy_all('london');
$cluster->restores_rows('spare', '1 2 3 4 5 6 7 8 9', 'the second repository has no gap', 'latest');
$cluster->backup_now('london');
ok(!first_has_segment(), 'control: that WAL expires once it is copied');
end_short_form();

# -- the second repository continues while the first one is away
$cluster->shell("mv $first $dir/away");
$cluster->sql('london', 'TRUNCATE ledger');
$cluster->write_files('london', 10);
$cluster->poll('london', 'SELECT last_failed_time > last_archived_time FROM pg_stat_archiver', 't', 'archiving fails');
my ($label) = says(0, qr/is done/, 'a backup to the second repository works', qw(backup now --second)) =~ /(\S+F) /;
$cluster->restores_rows('spare', '10', 'and restores', 'latest');
$cluster->shell("mv $dir/away $first");
$cluster->copy_all('london');

# -- an evacuation
$cluster->write_rows('london', 11);
$cluster->power_off('london');
says(1, qr/has commits that were never archived/, 'after a crash, the copy reports what it lacks', qw(backup copy));
$cluster->start('london');
$cluster->wait_primary('london');
my $before = $cluster->now('london');
$cluster->write_rows('london', 12);
my $after = $cluster->now('london');
$cluster->stop('london');
my ($command) = $cluster->documented_commands('Evacuating a site');
my ($status, $output) = $cluster->run_documented('london', $command);
like("$status $output", qr/^0 .*with each commit/s, 'after a clean shutdown, it copies the last WAL');
$cluster->restores_rows('spare', '10 11 12', 'which has the last row', 'latest');

my $report = decode_json($cluster->last_restore =~ /^([{].*)/ ? $1 : '{}');
is_deeply([ @$report{qw(backup repository stanza postgres_major)} ], [ $label, $second, 'main', PgHaCluster::major() ],
    'a restore names its source');
my ($from, $commit, $to) =
    map { $cluster->must_run('date', '+%s%6N', '-d', $_) } $before, $report->{last_commit} // '@0', $after;
ok($from < $commit && $commit < $to, 'and the time of the last commit');
done_testing();
