# SPDX-License-Identifier: PostgreSQL
#
# An operator skips release 1.6, and updates one member of a cluster of 1.5 after the other, while a client writes.
# This tree refuses the old members and says why. To both sides that is a partition, so no commit is lost.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaReleases qw(1.5 1.6);
use PgHaSafety;
use Test::More;

my $cluster = PgHaCluster->new(limit => 600, bindir => bindir_of('1.5'), settings => "pg_ha.lease_duration = '3s'");
my $ctl = PgHaCtl->new($cluster);
$ctl->{program} = bindir_of('new') . '/pg_hactl';
my $refusal = 'pg_ha 2.0 works only beside 1.6 or later';
my $hint = 'Update all members and routers to 1.6 first. Or stop all members, and start them with 2.0.';

sub reason_of { my ($name) = @_; return "SELECT reason FROM ha_members WHERE name = '$name'"; }

sub refuses {
    my ($new, $old) = @_;
    my $text = "$old runs pg_ha 1.5, and $refusal";
    $cluster->wait_log($new, qr/\Q$text. $hint/, "$new logs that $old is too old, with the hint");
    return $cluster->poll($new, reason_of($old), qr/\Q$text/, "$new shows that as the reason of $old");
}

$cluster->start_all;
$cluster->ledger->start;
$cluster->ledger->wait(100, 'all members run 1.5');
$ctl->says(1, qr/runs pg_ha .*\Q$refusal\E\nHINT: +\Q$hint/, 'pg_hactl refuses the old server',
    'pause', '-d', $ctl->conninfo('london'));
is($cluster->sql('london', 'SELECT paused FROM ha_cluster'), 'f', '... before any change');

# -- the first member is updated, and the old side has the majority
my $first = $cluster->wait_whole;
restart_with($cluster, $first, 'new');
my $old = $cluster->wait_primary(grep { $_ ne $first } $cluster->names);
my ($other) = grep { $_ ne $first && $_ ne $old } $cluster->names;
refuses($first, $_) for $old, $other;
$cluster->wait_log($old, qr/no common protocol version/, "$old logs that it is refused");
$cluster->ledger->wait(200, 'the old side keeps its primary', $old);
is($cluster->sql($first, 'SELECT quorum FROM ha_cluster'), 'f', "$first counts no old member");

# -- the old primary's last standby is updated
restart_with($cluster, $other, 'new');
refuses($other, $old);
my $primary = $cluster->wait_primary($first, $other);
$cluster->ledger->wait(200, 'the new side has elected a primary', $primary);
safety(is($cluster->sql($old, 'SELECT ha_is_primary()'), 'f', "$old is no longer a primary"));

# -- the hint is followed
restart_with($cluster, $old, '1.6');
$cluster->wait_home($old);
$primary = $cluster->wait_whole;
unlike($cluster->sql($_, reason_of($old)), qr/\Q$refusal/, "$_ accepts $old with 1.6") for $first, $other;
$cluster->ledger->wait(100, 'the cluster is whole');
$cluster->ledger->verify($primary);
$cluster->sql($primary, 'CREATE EXTENSION amcheck');
$cluster->compare_data($primary, [ $cluster->names ], 'ledger');
done_testing();
