# SPDX-License-Identifier: PostgreSQL
#
# A copy of a standby runs at another IP address, with unchanged settings. It never takes that member's place, and the
# status reports it.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaNetwork;
use PgHaShortForm qw(end_short_form);
use Test::More;

if (my $why = PgHaNetwork::unavailable()) { plan(skip_all => $why); }

local $ENV{PG_HA_PLANTED_BUG} = 'any_address_believed';    # only the module of the control reads it
my $cluster = PgHaNetwork->new(nodes => [qw(london paris rome copy)], limit => 600);
pop @{ $cluster->{order} };    # no member knows the copy's address
my $ctl = PgHaCtl->new($cluster);
my @status = ('status', '-d', $ctl->conninfo('paris'));
my ($rome, $copy) = map { $cluster->node($_) } qw(rome copy);
@$copy{qw(port peer_port)} = @$rome{qw(port peer_port)};

sub of_rome { my ($column) = @_; return "SELECT $column FROM ha_members WHERE name = 'rome'"; }

# Leaves both stopped.
sub copy_rome {
    $cluster->stop('rome');
    for my $suffix ('', '.pg_ha') {
        $cluster->must_run(qw(rm -rf), "$copy->{data}$suffix");
        $cluster->must_run(qw(cp -a), "$rome->{data}$suffix", "$copy->{data}$suffix");
    }
    return $cluster->write_node_settings('copy', 'pg_ha.node_name' => q{'rome'},
        'pg_ha.advertise_address' => "'$rome->{host}'");
}

sub wait_for_stream_to {
    my ($node) = @_;
    return $cluster->poll('london', q{SELECT client_addr FROM pg_stat_replication WHERE application_name = 'rome'},
        $node->{host}, "rome's WAL goes to $node->{name}", 90);
}

# Returns true if the member rome has been replaced while its server was down.
sub stop_rome_beside_old_copy {
    $cluster->start_all;
    copy_rome();
    $cluster->start('rome');
    $cluster->wait_ready('london');
    wait_for_stream_to($rome);
    my $identity = $cluster->sql('london', of_rome('node_id'));
    $cluster->start('copy');
    $ctl->comes_to_say(1, qr/second server that claims to be rome, from \Q$copy->{host}\E.*to fix copy_running/s,
        'the status reports the copy', @status);
    $cluster->stop('rome');
    $cluster->wait_log('copy', qr/ to joining /, 'the copy has given up the identity');
    my $asks_since = $cluster->sql('london', 'SELECT now()');
    $cluster->poll('london', of_rome("node_id <> '$identity' OR now() > '$asks_since'::timestamptz + '6 s'"), 't',
        'the primary has had time to admit it');
    return $cluster->sql('london', of_rome('node_id')) ne $identity;
}

ok(!stop_rome_beside_old_copy(), 'an old copy does not replace the stopped member');
end_short_form();
$cluster->start('rome');
wait_for_stream_to($rome);
$cluster->wait_ready('london');
$cluster->switch_over('london', 'rome');
is($cluster->wait_primary('rome'), 'rome', 'the member returns, and can be the primary');
$cluster->sql('rome', 'INSERT INTO ledger VALUES (1, 0)');
$cluster->stop('copy');
$cluster->wait_home('london');
$cluster->switch_over('rome', 'london');
$ctl->comes_to_say(0, qr/^healthy: primary london/, 'without the copy, the cluster is healthy', @status);

subtest 'a new copy, which no member can tell from the original' => sub {
    copy_rome();
    $cluster->start('copy');
    wait_for_stream_to($copy);
    $cluster->start('rome');
    wait_for_stream_to($rome);
    $cluster->poll('copy', 'SELECT role FROM ha_cluster', 'joining', 'the copy is no member any more');
    $cluster->poll('london', of_rome('voter AND streaming'), 't', 'the original votes again');
    $cluster->poll_rows('rome', 'SELECT count(*) FROM ledger', 1, 'and has the rows');
};

SKIP: {
    my $bindir = $ENV{PG_HA_PLANTED_BINDIR} // '';
    skip('needs the module of `make planted-module`, as scripts/test has it', 1) if !-x "$bindir/postgres";
    $cluster->power_off($cluster->names, 'copy');
    $cluster->must_run(qw(rm -rf), map { ($_, "$_.pg_ha") } map { $cluster->data($_) } $cluster->names);
    unlink $copy->{log} or die "$copy->{log}: $!\n";
    $cluster->{bindir} = $bindir;
    ok(stop_rome_beside_old_copy(), 'control: if the primary believes its address, the copy replaces the member');
}

done_testing();
