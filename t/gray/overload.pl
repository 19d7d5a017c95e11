# SPDX-License-Identifier: PostgreSQL
#
# A primary that is only overloaded, or has no connection left, keeps its role. Its clients would do the same to the
# next primary. The last case shows that these settings do end a primary that hangs.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use IO::Socket::INET;
use PgHaCluster;
use PgHaGrayCase qw(wait_all_fit);
use PgHaSession;
use Test::More;
use Time::HiRes qw(time sleep);

my $connections = 10;
my $cluster = PgHaCluster->new(settings => "max_connections = $connections\npg_ha.unfit_primary_timeout = 1s\n");
$cluster->start_all;
wait_all_fit($cluster);
my $port = $cluster->node('london')->{port};
my $postmaster = $cluster->postmaster('london');

# Longer than it takes to find and replace a primary that hangs.
sub keeps_its_role {
    my ($what, $load) = @_;
    my $end = time + 8;
    $load->() while time < $end;
    is($cluster->sql('paris', 'SELECT term, primary_name FROM ha_cluster'), '1|london', "no failover $what");
    unlike($cluster->log_text('london'), qr/postmaster_hangs|\(unreachable|hands over|switching over/,
        'and no defect is reported');
    return;
}

my @sessions = map { PgHaSession->new($cluster, "port=$port user=postgres") } 1 .. $connections;
$_->ask('SELECT 1') for @sessions;
isnt(($cluster->try_sql('london', 'SELECT 1'))[0], 0, 'no connection is left');
keeps_its_role('at max_connections', sub { sleep 0.1 });
$_->end for @sessions;

# The postmaster gets a sliver of CPU time, and more connections arrive than it can accept.
my @storm;
keeps_its_role('under overload', sub {
    kill 'STOP', $postmaster;
    push @storm, IO::Socket::INET->new(PeerAddr => "127.0.0.1:$port", Blocking => 0) for 1 .. 20;
    splice @storm, 0, -200;
    sleep 0.25;
    kill 'CONT', $postmaster;
    sleep 0.001;
});
@storm = ();

kill 'STOP', $postmaster;
$cluster->wait_primary(qw(paris rome));
kill 'CONT', $postmaster;

done_testing();
