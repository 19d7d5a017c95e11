# SPDX-License-Identifier: PostgreSQL
#
# The primary's host is destroyed under load and an empty one boots. No operator acts: the cluster has three voters
# again, has lost no row, and survives the next failover.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaLedger;
use PgHaUnattended qw(install_three join_arguments boot wait_booted destroy wait_members reason_of);
use Test::More;
use Time::HiRes qw(time);

my $cluster = PgHaCluster->new(nodes => [qw(db1 db2 db3 db4)]);
my $ctl = PgHaCtl->new($cluster);
my $old = install_three($cluster, db1 => [qw(-c pg_ha.removal_timeout=1s)]);
my @others = grep { $_ ne $old } qw(db1 db2 db3);
my $ledger = $cluster->ledger;
$ledger->start;
$ledger->wait(100, 'at first');

destroy($cluster, $old);
my $primary = $cluster->wait_primary(@others);
$cluster->poll($primary, reason_of($old), qr/^is due for removal, but no replacement has caught up/,
    'the timeout alone removes no voter');
$ctl->says(1, qr/^  $old: is due for removal, but no replacement/m, 'status shows why the removal waits',
    'status', '-d', $ctl->conninfo($primary));

# Rotating only the secret leaves the invitation with a valid password.
my $invitation = PgHaCluster::read_file($cluster->dir . '/invitation');
PgHaCluster::write_file($cluster->dir . '/stale', $invitation =~ s/secret=\w+/'secret=' . 'ab' x 32/er);
my @stale = map { s{/invitation\z}{/stale}r } join_arguments($cluster, 'db4', options => ['--dry-run']);
$ctl->says(1, qr/does not accept the secret of the invitation.*HINT/s, 'a stale secret is found before the copy',
    @stale);

my $booted = time;
boot($cluster, 'db4', seeds => [ $old, @others ]);
wait_members($cluster, $primary, "@others db4", 'the new host has taken the place of the lost one');
$cluster->poll($primary, 'SELECT failover_possible FROM ha_cluster', 't', 'a failover is possible again');
note(sprintf 'from the boot to three voters that can fail over: %.1f s', time - $booted);
my $secrets = join '|', $invitation =~ /(?:secret|password)=(\w+)/g;
unlike(wait_booted($cluster, 'db4'), qr/$secrets/, 'the boot log has no secret');
$cluster->poll($primary, q{SELECT string_agg(code, ' ' ORDER BY code) FROM (SELECT DISTINCT code FROM ha_events) e}
    . q{ WHERE code ~ 'remov'}, 'member_removed removal_planned removal_waits', 'each step has its event');
$cluster->poll($primary, q{SELECT count(*) FROM pg_replication_slots WHERE slot_name ~ '^pg_ha_[0-9a-f]{16}$'}, '2',
    'the slot of the lost member is dropped');
$ledger->wait(100, 'with the new member');

$cluster->kill_everything($primary);
my $next = $cluster->wait_primary(grep { $_ ne $primary } @others, 'db4');
$ledger->wait(100, 'after another failover', $next);

PgHaCluster::write_file($cluster->dir . '/invitation', '');
$ctl->says(0, qr/is a member of a cluster already/, 'the next boot starts a crashed primary, with a damaged invitation',
    join_arguments($cluster, $primary));
PgHaCluster::write_file($cluster->dir . '/invitation', $invitation);
$cluster->adopt($primary);
$cluster->wait_standby_of($primary, $next);
$ledger->verify($next);

# After a reboot at the very end of the copy, the service manager starts the server before join runs again.
my $marker = $cluster->data('db4') . '/pg_hactl.clone';
PgHaCluster::write_file($marker, "entry base\n");
$ctl->says(0, qr/is a member of a cluster already/, 'a complete copy that has joined meanwhile is a member',
    join_arguments($cluster, 'db4', options => [qw(--timeout 1)]));
ok(!-e $marker, 'and is no longer marked as unfinished');

PgHaCluster::write_file($cluster->dir . '/stale', $invitation =~ s/cluster=\w+/'cluster=' . 'ab' x 16/er);
$ctl->says(1, qr/belongs to another cluster than the invitation.*HINT:.*pg_hactl invite/s,
    'a member of another cluster is refused', @stale);
$cluster->kill_everything('db4');
$cluster->must_run('rm', '-r', $cluster->state_directory('db4'));
unlink $cluster->data('db4') . '/standby.signal';
$ctl->says(1, qr/\A[^\n]*error: .* holds data/, 'a host with other data is refused at once',
    join_arguments($cluster, 'db4'));

my @join = ('join', $cluster->addresses($old), '-D', $cluster->data($old));
$ctl->says(4, qr/--unattended needs --invitation/, 'no prompt for an invitation', @join, '--unattended');
$ctl->says(4, qr/--timeout needs --unattended/, '--timeout alone is refused', @join, qw(--timeout 1));
$ctl->says(1, qr/could not read the invitation/, 'a missing invitation fails at once',
    @join, '--unattended', '--invitation', $cluster->dir . '/missing');
# A first attempt that takes longer than the timeout is not followed by "waiting:". changing_hosts.pl checks that line.
my $asked_at = time();
$ctl->says(3, qr/error: no primary was found/, 'it gives up',
    join_arguments($cluster, $old, seeds => [$old], options => [qw(--timeout 1)]));
cmp_ok(time() - $asked_at, '>=', 1, '... after --timeout');

done_testing();
