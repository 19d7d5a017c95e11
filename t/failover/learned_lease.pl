# SPDX-License-Identifier: PostgreSQL
#
# By default the cluster learns how long a silent primary has to be waited for.  Who wants a fixed time says so.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaHttp;
use Test::More;

my $cluster = PgHaCluster->new(http => 1, limit => 600);
$cluster->start_all;

# -- it waits for 2 s, and for less when a primary has led for a minute in which nobody was silent
sub lease { return (PgHaHttp::ask($cluster, $_[0], '/metrics'))[1] =~ /^pg_ha_lease_seconds\{.*\} (\S+)$/m ? $1 : die 'no metric' }
is($cluster->sql('london', q{SELECT value, own FROM ha_settings WHERE name = 'lease_duration'}), 'auto|auto', 'nobody has said how long');
is(lease($_), 2, "$_ waits for 2 s at first") for $cluster->names;
$cluster->until_true(150, 'after a minute less is enough', sub { lease('london') < 2 });
$cluster->until_true(30, "$_ has promised so", sub { lease($_) == lease('london') }) for qw(paris rome);

# -- a frozen primary is replaced after that time, and the new one begins with 2 s again
$cluster->ledger->start;
$cluster->ledger->wait(50, 'before the freeze');
$cluster->freeze('london');
my $new = $cluster->wait_primary('paris', 'rome');
$cluster->ledger->wait(50, 'while the old primary is frozen');
$cluster->thaw('london');
$cluster->wait_standby_of('london', $new);
is(lease($new), 2, "$new waits for longer at first");
$cluster->ledger->verify($new);

# -- people say how long
for my $value (qw(3s auto)) {
    is($cluster->sql($new, "SELECT ha_set('lease_duration', '$value')"), "lease_duration = $value in the whole cluster", "set to $value");
    is($cluster->sql($new, q{SELECT value FROM ha_settings WHERE name = 'lease_duration'}), $value, '... which the record says');
}
done_testing();
