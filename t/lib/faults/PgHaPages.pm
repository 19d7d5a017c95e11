# SPDX-License-Identifier: PostgreSQL
#
# Damages pages in the files of a member.
package PgHaPages;

use strict;
use warnings;
use Exporter 'import';
use PgHaStartupWarnings qw(expect_startup_warning);

our @EXPORT_OK = qw(overwrite_page change_relation damage_page);

# Fills a page with that byte.
sub overwrite_page {
    my ($path, $block, $byte) = @_;
    expect_startup_warning(qr/^page verification failed/);    # if WAL replay reads the page
    open my $file, '+<:raw', $path or die "$path: $!\n";
    seek $file, 8192 * $block, 0;
    print {$file} $byte x 8192;
    close $file or die "$path: $!\n";
    return;
}

# Calls $change with the path of a standby's relation, while that standby is stopped. No WAL replay repairs the change.
sub change_relation {
    my ($cluster, $standby, $primary, $relation, $change) = @_;
    my $path = $cluster->data($standby) . '/' . $cluster->sql($primary, "SELECT pg_relation_filepath('$relation')");
    $cluster->sql($primary, 'VACUUM (FREEZE)', 120);
    $cluster->sql($primary, 'CHECKPOINT', 120);
    my $end = $cluster->sql($primary, 'SELECT pg_current_wal_flush_lsn()');
    $cluster->poll($standby, "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', "$standby has replayed all WAL");
    $cluster->sql($standby, 'CHECKPOINT', 120);
    $cluster->stop($standby);
    $change->($path);
    $cluster->start($standby);
    $cluster->wait_standby_of($standby, $primary);
    return;
}

sub damage_page {
    my ($cluster, $standby, $primary, $relation, $block, $byte) = @_;
    return change_relation($cluster, $standby, $primary, $relation, sub { overwrite_page($_[0], $block, $byte) });
}

1;
