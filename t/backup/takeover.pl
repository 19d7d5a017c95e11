# SPDX-License-Identifier: PostgreSQL
#
# A cluster that takes a stanza over neither shortens its retention, nor mixes its WAL with that of another restore.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaSafety;
use PgHaShortForm qw(end_short_form);
use PgHaSites;
use Test::More;

my $cluster = PgHaSites->new;
my ($dir, $first) = ($cluster->dir, $cluster->repository);
my $second = "$dir/off_site";

$cluster->hactl_says('paris', 1, qr/was not restored/, 'only a restored server takes backups over',
    qw(create --take-over));
$cluster->start_site('london');
$cluster->must('london', qw(backup setup --keep-full 1 --repository), @$_) for [$first], [ $second, '--second' ];
$cluster->write_rows('london', 1);
my @labels = map { $cluster->backup_now('london', '--second') } 1, 2;
$cluster->backup_now('london');
$cluster->copy_all('london');
$cluster->power_off('london');

# -- the second repository becomes the first
$cluster->restore_site('paris', [$second]);
like($cluster->create_member('paris'), qr/the second repository is off/, 'create turns the restored backups off');
my @take_over = (qw(backup setup --take-over --repository), $second);
my ($file) = glob "$second/archive/main/*/pg_ha.writer";
my $record = PgHaCluster::read_file($file);
PgHaCluster::write_file($file, PgHaCluster::from_tree('test/releases/1.3/pg_ha.writer'));
$cluster->hactl_says('paris', 0, qr/\A(?!.*deletes).*no backup expires until/s, 'an unrecorded retention keeps all',
    @take_over, '--dry-run');
$cluster->hactl_says('paris', 1, qr/deletes full backup $labels[0].*add --yes/s, 'a setup that would delete one asks',
    @take_over, qw(--keep-full 1));
PgHaCluster::write_file($file, $record);
$cluster->hactl_says('paris', 0, qr/365d .pg_ha.backup_retention/, 'a recorded one is inherited', @take_over);
is($cluster->sql('paris', 'SHOW pg_ha.backup_second_repository'), '', 'the lost second repository is off');
$cluster->must('paris', qw(restore cleanup --yes));
$cluster->write_rows('paris', 666);
push @labels, $cluster->backup_now('paris');
safety(is($cluster->labels('paris'), "@labels", 'no off-site backup is deleted'));
end_short_form();
$cluster->power_off('paris');

# -- the first repository turns up, and its restore chooses the same timeline at the same point
like($cluster->recover_site('london', [$first]), qr/had two repositories, and this one has only one/,
    'a takeover names the lost second repository');
$cluster->write_rows('london', 2);
my $files = "find $second/*/main -type f -exec sha1sum {} + | sort";
my $before = $cluster->shell($files);
$cluster->hactl_says('london', 1, qr/has another file \w+[.]history.*--stanza/s,
    'the stanza of that restore is refused',
    @take_over, '--second');
safety(is($cluster->shell($files), $before, 'and is unchanged'));
$cluster->must('london', @take_over, qw(--second --stanza again));
$cluster->backup_now('london', '--second');
$cluster->restores_rows('london', '1 2', 'a new stanza works', qw(latest --second));
done_testing();
