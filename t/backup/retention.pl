# SPDX-License-Identifier: PostgreSQL
#
# No backup expires while it is needed: for the span of the retention, as the last sound one, as the way back from a
# restore, or by the retention of the stanza's earlier owner. Each case ends with its control, in which it does expire.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaManual;
use PgHaShortForm qw(end_short_form);
use PgHaSpare;
use Test::More;

my $cluster = PgHaSpare->new(nodes => ['london'], limit => 1200);
my ($dir, $repository, $data) = ($cluster->dir, $cluster->repository, $cluster->data('london'));

sub says { my (@arguments) = @_; return $cluster->hactl_says('london', @arguments); }
sub sql { my ($query) = @_; return $cluster->sql('london', $query, 60); }
sub backup { return $cluster->backup_now('london'); }
sub kept { my ($what, @labels) = @_; return is($cluster->labels('london'), "@labels", $what); }

# -- the span
$cluster->start_alone_with_backups;
$cluster->write_rows('london', 1);
my @extra = map { backup() } 1 .. 3;
kept('further full backups delete none', @extra);
sql(q{SELECT ha_config_set('pg_ha.backup_retention', '0')});
$cluster->poll('london', 'SHOW pg_ha.backup_retention', 0, 'from here on, backups expire by their count');
says(0, qr/^delete full backup $extra[0]/, 'a dry run names the oldest one', qw(backup expire --dry-run));
says(1, qr/needs confirmation/, 'the real run asks', qw(backup expire));
kept('neither deletes it', @extra);
my @manifests = map {"$repository/backup/main/$_/backup.manifest"} @extra[ 1, 2 ];
unlink @manifests;
says(0, qr/^No backup has expired/, 'a backup with only the copy of its manifest replaces none',
    qw(backup expire --dry-run));
says(1, qr/no other backup/, 'nor a named one', qw(backup expire --dry-run --backup), $extra[0]);
says(0, qr/^delete backup $extra[2], which lacks/m, 'a deletion announces that it takes such a backup along',
    qw(backup expire --dry-run --force --backup), $extra[0]);
$cluster->restores_rows('london', '1', 'a restore works', 'latest');
like($cluster->last_restore, qr/"backup": "$extra[2]"/, 'and still uses such a backup');
$cluster->shell("cp $_.copy $_") for @manifests;
says(1, qr/would delete backups.*no terminal.*--yes/s, 'a lower count needs consent', qw(backup setup --keep-full 1));
says(0, qr/^retention: at least 2 /m, 'so the count has stayed', qw(backup setup));
says(0, qr/next full backup deletes full backup $extra[2]/, 'with consent, it names its effect',
    qw(backup setup --keep-full 1 --yes));
says(0, qr/^delete full backup $extra[2]/, 'expired backups count as long as they exist',
    qw(backup expire --dry-run --backup), $extra[2]);

# -- the tested backup keeps its own WAL, and neither later WAL nor other backups
says(0, qr/has passed/, 'a backup passes its test', qw(backup verify));
my $tested = $extra[2];
$cluster->must('london', qw(backup setup --keep-full 2));
my $early = sql('CREATE TABLE early (); SELECT pg_walfile_name(pg_current_wal_lsn())');
backup();
$cluster->must('london', qw(backup setup --keep-full 1 --yes));
is(scalar(() = glob "$repository/archive/main/*/*/$early*"), 1, 'a lower count deletes no WAL by itself');
says(0, qr/^deleted/m, 'an expiry does, although no backup has expired', qw(backup expire --yes));
is_deeply([ glob "$repository/archive/main/*/*/$early*" ], [], 'and that WAL is gone');
$cluster->write_rows('london', 9);
my $between = sql('SELECT pg_walfile_name(pg_current_wal_lsn())');
@extra = map { backup() } 1 .. 3;
kept('the backups after it expire', $tested, $extra[2]);
is_deeply([ glob "$repository/archive/main/*/*/$between*" ], [], 'and so does the WAL between them');
end_short_form();
$cluster->poll('london', "SELECT date_part('epoch', restorable_from) FROM ha_backups",
    ($cluster->backups('london'))[1]{stop} + 1, 'the span begins with the newest backup');
my ($target) = map {/--to (.*)/} map { $_->{text} } PgHaManual::commands_of('docs/backups.md', 'Retention');
$cluster->restores_rows('london', '1', 'the tested backup still restores its own time',
    split ' ', $target =~ s/LABEL/$tested/r);
sql('DELETE FROM ledger WHERE id = 9');

# -- the last sound backup
says(0, qr/has passed/, 'a later backup passes its test', qw(backup verify));
sql('CREATE TABLE broken (n int PRIMARY KEY)');
sql("UPDATE pg_index SET indisready = $_ WHERE indrelid = 'broken'::regclass; COMMIT;"
    . " INSERT INTO broken VALUES (${_}::int)") for qw(false true);
says(0, qr/deleting the expired full backup $tested/, 'a backup names what it deletes', qw(backup now));
says(1, qr/pg_amcheck has failed/, 'it fails its test', qw(backup verify));
my $newest = backup();
like($cluster->labels('london'), qr/^$extra[2] /, 'the next backup leaves the sound one');
says(1, qr/last one that has passed.*--force/s, 'so does an explicit expiry', qw(backup expire --yes --backup),
    $extra[2]);
sql('DROP TABLE broken');
my $time = $cluster->now('london');
says(0, qr/has passed/, 'a later backup passes', qw(backup verify));
says(0, qr/deleted/, 'control: then it expires', qw(backup expire --yes));
kept('and one backup is left', $newest);

# -- the way back
$cluster->write_rows('london', 2);
my ($way_back) = $cluster->must_restore('london', 'the cluster is restored', $time) =~ /To go back: .*--to (.*)/;
$cluster->adopt('london');
my $restored = backup();
says(0, qr/has passed/, 'a backup of the new timeline passes', qw(backup verify));
says(0, qr/$newest is kept because it is the way back/, 'the earlier one is kept', qw(backup expire --yes));
$cluster->restores_rows('london', '1 2', 'and the way back works', split ' ', $way_back);
$cluster->must('london', qw(restore cleanup --yes));
$cluster->must('london', qw(backup expire --yes));
kept('control: it expires after the cleanup', $restored);
is_deeply([ glob "$repository/archive/main/*/00000001*/*" ], [], 'with its WAL');

# -- the site's own pgBackRest, in Tokyo
my $own = "TZ=Asia/Tokyo pgbackrest --no-config --stanza=site --repo1-path=$repository --pg1-path=$data"
    . " --lock-path=$dir/lock --log-level-file=off";
$cluster->must('london', qw(backup setup --off));
$cluster->shell("$own --no-online stanza-create");
sql("SELECT ha_config_set('archive_command', '$own archive-push %p')");
$cluster->poll('london', 'SHOW archive_command', qr/Tokyo/, 'the site archives');
$cluster->shell("$own --pg1-socket-path=$dir --pg1-port=@{[ $cluster->node('london')->{port} ]} --start-fast"
    . ' --repo1-retention-full=8 --compress-type=lz4 --type=full backup') for 1, 2;
says(0, qr/no backup expires until .*--keep-full/, "the setup keeps its backups: @$_",
    qw(backup setup --replace --stanza site), @$_) for ['--dry-run'], [];
my $site = $cluster->labels('london');
$cluster->write_rows('london', 3);
kept('a backup in another time zone succeeds, and deletes none', $site, backup());
$cluster->poll('london', 'SELECT problem FROM ha_backups', qr/--keep-full/, 'the status asks for a retention');
my ($oldest) = split ' ', $site;
says(0, qr/deletes full backup $oldest/, 'control: with one, they expire', qw(backup setup --keep-full 3 --yes));
$cluster->must('london', qw(backup now));
unlike($cluster->labels('london'), qr/$oldest/, 'as announced');

# -- a label from a clock that was years ahead
my $ahead = "$repository/backup/site/backup.history/2099";
# Newer releases of pgBackRest compare a differential backup only with those of the same full backup.
my ($newest_full) = reverse sort $cluster->labels('london') =~ /\d{8}-\d{6}F/g;
$cluster->shell("mkdir $ahead; touch $ahead/20991231-000000F.manifest.gz"
        . " $ahead/${newest_full}_20991231-000000D.manifest.gz");
says(1, qr/\A(?!.*deleted).*HINT:  Check the clock/s, 'a refused label names its cause', qw(backup now --type diff));
$cluster->shell("rm -r $ahead");

# -- the earlier stanza
says(0, qr/now uses stanza main/, 'a member attaches the earlier stanza', qw(backup setup --attach --stanza main));
$cluster->restores_rows('london', '1', 'and restores from it', 'latest');
like($cluster->last_restore, qr/WARNING:  reading the attached stanza main/, 'with a reminder');
says(0, qr/now uses stanza site/, 'it detaches it', qw(backup setup --detach));
$cluster->restores_rows('london', '1 3', "and restores from the cluster's", 'latest');

done_testing();
