# SPDX-License-Identifier: PostgreSQL
#
# A primary whose node worker runs, but which serves no clients, reports why and switches over.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaGray;
use PgHaGrayCase qw(gray_primary);
use PgHaShortForm qw(end_short_form);
use Test::More;

my $why_not = PgHaGray::unavailable();
plan(skip_all => $why_not) if $why_not;
my $cluster = PgHaGray->new(limit => 600);
$cluster->start_all;
$cluster->sql('london', "CREATE TABLESPACE space LOCATION '" . $cluster->tablespace_location . "'");

gray_primary($cluster, name => 'postmaster hangs', reason => 'postmaster_hangs',
    fault => sub { $cluster->hang_postmaster(@_) }, repair => sub { $cluster->resume_postmaster(@_) });
end_short_form();

gray_primary($cluster, name => 'firewall drops new connections', reason => 'unreachable',
    fault => sub { $cluster->block_port(@_) }, repair => sub { $cluster->heal });

gray_primary($cluster, name => 'tablespace is read-only', reason => 'write_failed',
    fault => sub { $cluster->remount_disk(@_, 'space', 'ro') },
    repair => sub { $cluster->remount_disk(@_, 'space', 'rw') });

# The former primary is a standby by now, and PostgreSQL exits if its replay has met the full disk.
sub free_data_disk {
    my ($name) = @_;
    $cluster->free_disk($name, 'data');
    my $written = $cluster->sql($cluster->find_primary, 'SELECT pg_current_wal_lsn()');
    return $cluster->until_true(60, "$name has replayed the new primary's WAL", sub {
        $cluster->start($name) if !PgHaCluster::is_running($cluster->postmaster($name));
        return ($cluster->try_sql($name, "SELECT pg_last_wal_replay_lsn() >= '$written'"))[1] eq 't';
    });
}

gray_primary($cluster, name => 'data disk is full', reason => 'write_failed',
    fault => sub { $cluster->fill_disk(@_, 'data') }, repair => \&free_data_disk);

gray_primary($cluster, name => 'WAL disk hangs', reason => 'disk_hangs',
    fault => sub { $cluster->freeze_disk(@_, 'wal') }, repair => sub { $cluster->thaw_disk(@_, 'wal') });

gray_primary($cluster, name => 'data disk fails', reason => 'write_failed',
    fault => sub { $cluster->abort_disk(@_, 'data') });

done_testing();
