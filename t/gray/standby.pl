# SPDX-License-Identifier: PostgreSQL
#
# A standby whose host lacks something is reported and votes, but the other standby is elected.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaGray;
use PgHaGrayCase qw(gray_standby wait_all_fit);
use Test::More;

my $why_not = PgHaGray::unavailable();
plan(skip_all => $why_not) if $why_not;
my $cluster = PgHaGray->new(limit => 600);
$cluster->start_all;
$cluster->sql('london', 'CREATE EXTENSION hstore');
$cluster->sql('london', "CREATE DATABASE shop TEMPLATE template0 ENCODING 'UTF8' LOCALE '" . $cluster->locale . "'");

gray_standby($cluster, name => 'WAL disk is full', reason => 'disk_full', ahead => 1, cannot_follow => 1,
    fault => sub { $cluster->fill_disk(@_, 'wal', 1200) }, repair => sub { $cluster->free_disk(@_, 'wal') });

gray_standby($cluster, name => 'postmaster hangs', reason => 'postmaster_hangs', ahead => 1, cannot_follow => 1,
    fault => sub { $cluster->hang_postmaster(@_) }, repair => sub { $cluster->resume_postmaster(@_) });

gray_standby($cluster, name => 'firewall drops new connections', reason => 'unreachable', ahead => 1,
    fault => sub { $cluster->block_port(@_) }, repair => sub { $cluster->heal });

gray_standby($cluster, name => 'extension is not installed', reason => 'missing_extension', ahead => 1,
    fault => sub { $cluster->hide_extension(@_, 'hstore') }, repair => sub { $cluster->restore_files(@_) });

gray_standby($cluster, name => 'locale is not installed', reason => 'missing_locale', ahead => 1,
    fault => sub { $cluster->hide_locale(@_) }, repair => sub { $cluster->restore_files(@_) });

gray_standby($cluster, name => 'WAL disk hangs', reason => 'disk_hangs', cannot_follow => 1,
    fault => sub { $cluster->freeze_disk(@_, 'wal') }, repair => sub { $cluster->thaw_disk(@_, 'wal') });

# A vote needs a write to the data directory.
{
    my $primary = wait_all_fit($cluster);
    my ($frozen) = $cluster->others($primary);
    $cluster->freeze_disk($frozen, 'data');
    $cluster->poll($primary, 'SELECT failover_possible, failover_reason FROM ha_cluster',
        qr/^f\|.*$frozen \(cannot write its state file\)/, 'no failover is promised without that vote');
    $cluster->thaw_disk($frozen, 'data');
}

# If no standby is fit, the status says so, and a last resort is still better than no primary.
my $old = wait_all_fit($cluster);
my @standbys = grep { $_ ne $old } $cluster->names;
$cluster->hide_extension($_, 'hstore') for @standbys;
$cluster->poll($old, 'SELECT failover_possible, failover_reason FROM ha_cluster', qr/^f\|no standby is fit.*hstore/,
    'no failover is promised');
$cluster->kill_everything($old);
$cluster->wait_primary(@standbys);

done_testing();
