# SPDX-License-Identifier: PostgreSQL
#
# A few short random walks over the operator's commands have no finding. "scripts/soak lifecycle" takes long ones.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use PgHaBackup;
use PgHaDebianHosts;
use PgHaSafety;
use PgHaWalk;
use PgHaWalkPlan;
use Test::More;

PgHaBackup::skip_without_pgbackrest();
if (my $reason = PgHaDebianHosts::unavailable()) { plan skip_all => $reason; }

# By seed, the length and the steps to leave out.
my @plain = qw(site pair protocol reboot);
my %walks = (61 => [ 3, @plain ], 321 => [ 6, @plain ], 3062 => [2]);

my $hosts = PgHaDebianHosts->new(limit => 1800);

for my $seed (sort keys %walks) {
    my @steps = PgHaWalkPlan::generate($seed, @{ $walks{$seed} }, 'upgrade');
    my $logs = "$ENV{PG_HA_TMP}/seed-$seed";
    my $walk = PgHaWalk->new(hosts => $hosts, directory => $logs, on_step => sub { note(@_) });
    my $finding = $walk->run(@steps)->{finding};
    $walk->end;
    next if ok(!$finding, "seed $seed has no finding in: @steps");
    diag(PgHaCluster::read_file("$logs/commands.log"), "the servers' logs are in $logs");
    safety(0) if $finding->{code} eq 'rows_lost';
}
done_testing();
