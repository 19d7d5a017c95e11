# SPDX-License-Identifier: PostgreSQL
#
# "backup setup --replace" continues the stanza of the site's own pgBackRest, also right after a switchover.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaBackup;
use Test::More;

my $cluster = PgHaBackup->new;
my ($dir, $repository) = ($cluster->dir, $cluster->repository);
my $pgbackrest = "pgbackrest --no-config --stanza=main --repo1-path=$repository --lock-path=$dir --log-level-file=off";
$cluster->{settings} .= "archive_mode = on\narchive_command = '$pgbackrest archive-push \$PWD/%p'\n";
$cluster->start_all;
$cluster->must_run(split(' ', $pgbackrest), qw(stanza-create --no-online), '--pg1-path=' . $cluster->data('london'));
$cluster->archive_all('london');
$cluster->try_sql('london', q{SELECT ha_switchover('paris')});
is($cluster->wait_whole, 'paris', 'a new timeline begins');

my @setup = (qw(backup setup --keep-full 2 --repository), $repository);
sub restore_command_on_rome {
    my ($value) = @_;
    $cluster->sql('rome', $_)
        for 'ALTER SYSTEM SET restore_command = ' . ($value || 'DEFAULT'), 'SELECT pg_reload_conf()';
    return $cluster->poll('rome', 'SHOW restore_command', $value, 'rome has reloaded');
}
restore_command_on_rome('false');
$cluster->hactl_says('paris', 1, qr/set archive_command.*set restore_command.*rome has its own value/s,
    'one run reports all settings in the way', @setup);
restore_command_on_rome('');
$cluster->hactl_says('paris', 0, qr/backups are set up/, 'the stanza needs no --take-over', @setup, '--replace');
done_testing();
