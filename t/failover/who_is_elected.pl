# SPDX-License-Identifier: PostgreSQL
#
# Who has the last acknowledged commits becomes the primary, whatever the priorities say.  With failover_priority = 0 it
# hands over as soon as another server has them too.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaNegative;
use Test::More;
use Time::HiRes qw(time sleep);

my $cluster = PgHaCluster->new(limit => 600);
$cluster->start_all;
my $ledger = $cluster->ledger;

sub set_priority {
    my ($cluster, $primary, $name, $priority) = @_;
    $cluster->write_node_settings($name, 'pg_ha.failover_priority' => $priority);
    kill 'HUP', $cluster->postmaster($name);
    $cluster->poll($primary, "SELECT priority FROM ha_members WHERE name = '$name'", $priority, "$name has the priority $priority");
}

# -- priority 0 on the only server that has the last commits: it leads until another has them
set_priority($cluster, 'london', 'rome', 0);
$cluster->wait_ready('london');
my ($status, undef, $err) = $cluster->try_sql('london', q{SELECT ha_switchover('rome')});
ok($status != 0 && $err =~ /rome has failover_priority 0/, 'no operator hands over to it') or diag($err);
$ledger->start;
$ledger->wait(50, 'with all three');
$cluster->keep_standbys('london');    # or a stall of rome leaves it without a successor
$cluster->hold_stream('london', 'paris');
$ledger->wait(50, 'that paris does not get');
$cluster->kill_everything('london');
is($cluster->wait_primary('paris', 'rome'), 'rome', 'who has the commits leads, though it should not');
$ledger->wait(50, 'on rome');
like($cluster->log_text('rome'), qr/though its failover_priority is 0: will switch over when another member can be the primary/, 'and says why');

$cluster->start('london');
my $new = $cluster->wait_primary('london', 'paris');
$ledger->wait(50, "on $new");
like($cluster->log_text('rome'), qr/switching over to $new because its failover_priority is 0/, 'it has handed over');
$cluster->wait_standby_of($_, $new) for grep { $_ ne $new } $cluster->names;
$cluster->wait_ready($new);
$ledger->verify($new);

# -- a primary whose priority becomes 0 hands over too
$cluster->write_node_settings($new, 'pg_ha.failover_priority' => 0);
kill 'HUP', $cluster->postmaster($new);
my ($last) = grep { $_ ne $new && $_ ne 'rome' } $cluster->names;
is($cluster->wait_primary($last), $last, 'the only one that may lead leads');
$cluster->wait_standby_of($_, $last) for grep { $_ ne $last } $cluster->names;
$cluster->poll($last, 'SELECT failover_possible, failover_reason FROM ha_cluster', qr/^f\|no voter that may become primary/, 'which is said');
$ledger->verify($last);

# -- after a power cut a preferred standby lacks commits, and the other, which has them, votes and should not lead
sub preferred_lacks_commits {
    my ($cluster, $ledger, $old) = @_;
    my ($whole, $lags) = grep { $_ ne $old } $cluster->names;
    set_priority($cluster, $old, $lags, 200);
    set_priority($cluster, $old, $whole, 0);
    $cluster->keep_standbys($old);
    kill 'STOP', $cluster->process($lags, 'walreceiver');
    $ledger->wait(50, "that $lags lacks");
    $cluster->power_off;
    $cluster->start($_) for $lags, $whole;
    return $cluster->wait_primary($lags, $whole);
}
$ledger->start;
$ledger->wait(50, 'before the power cut');
$new = preferred_lacks_commits($cluster, $ledger, $last);
$ledger->verify($new);
$cluster->end;

# Without the comparison of positions the preferred one is elected.
negative_control(
    without => 'priority_beats_lsn,no_stand_in',    # or the other may stand first
    finds => 'lost',
    scenario => sub { return preferred_lacks_commits(@_, 'london'); },
);
done_testing();
