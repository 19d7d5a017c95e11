# SPDX-License-Identifier: PostgreSQL
#
# A restore depends on the repository's bytes alone, and gets from a damaged repository all that is left in it.
# "backup check" notices each lost file, and a rehearsal needs only read access.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaShortForm qw(end_short_form is_short_form);
use PgHaSpare;
use Test::More;

my $cluster = PgHaSpare->new(limit => 1200, settings => "autovacuum = off\n");
my ($dir, $repository) = ($cluster->dir, $cluster->repository);

$cluster->start_with_backups(qw(-o compress-type=none));    # so that only a checksum shows damage
$cluster->write_rows('london', 1);
my $older = $cluster->backup_now('london');
$cluster->write_rows('london', 2);
my $newer = $cluster->backup_now('london');
$cluster->switch_over('london', 'paris');
$cluster->poll('paris', 'SELECT ha_is_primary()', 't', 'paris is the primary');
$cluster->wait_whole(120);
$cluster->write_rows('paris', 3);
my $time = $cluster->now('paris');
$cluster->write_rows('paris', 4);
$cluster->archive_all('paris');
$cluster->sql('paris', q{SELECT pg_logical_emit_message(false, 'test', repeat('x', 30000))});
$cluster->write_rows('paris', 5);
$cluster->archive_all('paris');
sub last_segment { my ($place) = @_; return (sort glob "$place/archive/main/*/*/*-*")[-1]; }

# -- copies
my $copy = $cluster->copy_repository(sub { $_[0] =~ m{/00000001\w+-} ? time : time - 60 });
$cluster->add_spare('spare', $copy);
$cluster->restores_rows('spare', '1 2 3 4 5', 'a copy in which the first timeline has arrived last', 'latest');
$cluster->copy_repository(sub {1});
{
    local $ENV{TZ} = 'Pacific/Kiritimati';
    $cluster->restores_rows('spare', '1 2 3', 'a copy with file times of 1970, on a host in another zone', $time);
}
$cluster->copy_repository(sub { time + 86400 });
$cluster->hactl_says('spare', 1, qr/after the end of the archive/, 'late file times do not extend the archive',
    $cluster->planning('now'));
$cluster->hactl_says('spare', 4, qr/in the future/, 'a future time is refused', $cluster->planning('2200-01-01 12:00'));

# -- a rehearsal
if (!is_short_form()) {
    my $listing = "cd $copy; find . -printf '%p %s %T@\\n' | sort; ls $dir";
    $cluster->shell("chmod -R a-w $copy");
    my $untouched = $cluster->shell($listing);
    like(join(' ', $cluster->run_section('spare', 'Rehearsing a disaster', '/mnt/backups' => $copy)),
        qr/^0 Restoring backup $newer .* took [\d.]+ s.*checked 2 databases.*last restored commit.*has passed/s,
        'a rehearsal passes with read access');
    is($cluster->shell($listing), $untouched, 'and leaves nothing behind');
    $cluster->shell("chmod -R u+w $copy");
}

# -- a damaged backup
$cluster->overwrite("$copy/backup/main/$newer/bundle/1", $_ * 300_000) for 1 .. 5;
$cluster->restores_rows('spare', '1 2 3 4 5', 'an older backup replaces a damaged one', 'latest');
like($cluster->last_restore, qr/"backup": "$older".*WARNING:  could not restore backup $newer/s, 'with a warning');
end_short_form();
$cluster->hactl_says('spare', 1, qr/could not restore backup $newer/, 'control: --backup has no fallback',
    qw(restore --to latest --backup), $newer);
$cluster->hactl_says('spare', 0, qr/from backup $older/, '--backup also chooses for a cluster',
    $cluster->planning(qw(latest --backup), $older));
$cluster->hactl_says('spare', 1, qr/"outcome": "failed", "backup": "$older"/, 'a rehearsal reports the damage',
    qw(backup rehearse --json));

# -- damaged WAL
$cluster->copy_repository;
$cluster->overwrite(last_segment($copy), 8192);
$cluster->hactl_says('spare', 1, qr/is damaged.*--accept-data-loss/s, 'damage does not pass for the end of the WAL',
    qw(restore --to latest));
$cluster->restores_rows('spare', '1 2 3 4', 'the WAL before it can be restored', qw(latest --accept-data-loss));
truncate last_segment($copy), 0;
$cluster->hactl_says('spare', 1, qr/is missing.*--accept-data-loss/s, 'the plan notices an empty file',
    $cluster->planning('latest'));
$cluster->restores_rows('spare', '1 2 3 4', 'with the same way out', qw(latest --accept-data-loss));
unlink glob "$copy/archive/main/*/*.history";
$cluster->hactl_says('spare', 1, qr/history is missing.*--timeline 1/s, 'a lost history file is named',
    $cluster->planning('latest'));

# -- the check
sub check_fails {
    my ($pattern, $what) = @_;
    $cluster->hactl_says('paris', 1, $pattern, "the check notices $what", qw(backup check));
    $cluster->poll('paris', 'SELECT problem FROM ha_backups', $pattern, 'so does the status');
    my $label = $cluster->backup_now('paris', qw(--type diff));
    $cluster->poll('paris', 'SELECT problem, last_backup_label FROM ha_backups', "|$label", 'until the next backup');
    return $label;
}
$cluster->hactl_says('paris', 0, qr/all archived WAL/, 'control: the check passes', qw(backup check));
unlink glob "$repository/archive/main/*/*.history";
check_fails(qr/history is missing/, 'a lost history file');
unlink glob "$repository/backup/main/$newer/bundle/*";
like(check_fails(qr{$newer/bundle/\d+ is missing}, 'lost files of the full backup'), qr/F$/, 'that is a full one');
$cluster->archive_all('paris');
truncate last_segment($repository), 0;
check_fails(qr/WAL file \w+ is missing/, 'an empty WAL file');

$cluster->copy_repository;
unlink glob "$copy/archive/main/*/*.history";
$cluster->restores_rows('spare', '1 2 3 4 5', 'a backup on the last timeline needs no history file', 'latest');

done_testing();
