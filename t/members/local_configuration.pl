# SPDX-License-Identifier: PostgreSQL
#
# ha_invite() shares no configuration of a server that was set up in another way, as by create --keep-config-local.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use Test::More;

my $cluster = PgHaCluster->new(settings => "work_mem = '7MB'\n");
$cluster->start_first('london');
like($cluster->sql('london', 'SELECT ha_invite()', 60), qr/^cluster=/, 'a server with its own login invites');
is($cluster->sql('london', 'SELECT version FROM ha_config_current'), 0, '... and its configuration stays local');
done_testing();
