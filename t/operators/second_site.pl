# SPDX-License-Identifier: PostgreSQL
#
# One cluster at two sites: three servers that vote, and three that follow.  pg_hactl site lets the other three lead without loss.
# When the site that leads is gone the other one waits, until an operator accepts the price.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaManual;
use Test::More;

my @first = qw(london paris rome);
my @second = qw(bern oslo wien);
my $cluster = PgHaCluster->new(nodes => [ @first, @second ], limit => 400);
my $ctl = PgHaCtl->new($cluster);
sub site { my ($order, $to, @more) = @_; return ('site', $order, '-d', $ctl->conninfo =~ s/postgres/operator/r, '--to', join(',', @$to), @more); }
sub printed_command {
    my ($heading, $to) = @_;
    my ($command) = PgHaManual::commands_of('docs/topologies.md', $heading);
    my (undef, @words) = split ' ', $command->{text} =~ s/db4,db5,db6/join ',', @$to/er;
    return (@words, '-d', $ctl->conninfo =~ s/postgres/operator/r);
}
sub voters { return $cluster->sql($_[0], q{SELECT string_agg(name, ' ' ORDER BY name) FROM ha_members WHERE voter}); }

$cluster->start_first;
$cluster->sql('london', $_) for 'CREATE ROLE operator LOGIN IN ROLE ha_operator';
for my $name (grep { $_ ne 'london' } @first, @second) {
    $cluster->clone($name, 'london');
    PgHaCluster::append($cluster->data($name) . '/postgresql.auto.conf', "pg_ha.voter = off\n") if grep { $_ eq $name } @second;
    $cluster->start($name);
}
$cluster->poll('london', 'SELECT voters, failover_possible FROM ha_cluster', '3|t', 'the first site leads');
$cluster->wait_standby_of($_, 'london') for @second;
$cluster->ledger->start;
$cluster->ledger->wait(50, 'at the first site');

# -- without loss
$ctl->says(1, qr{the cluster has no server named "bonn".*HINT}s, 'an unknown server is refused', site('switchover', ['bonn']));
$ctl->says(1, qr{london is the primary, and at the other site.*HINT}s, 'no failover while the other site leads', site('failover', \@second, '--accept-data-loss'));
$ctl->says(1, qr{with 2 voters.*could not replace its primary.*HINT}s, 'two servers alone are refused', site('switchover', [qw(bern oslo)]));
$ctl->says(0, qr{would make bern a voter.*would switch over from london.*would make rome a read replica}s, 'a dry run shows the plan',
    site('switchover', \@second, '--dry-run'));

# -- what the second site lacks for the clients of the first
my $hba = $cluster->data('london') . '/pg_hba.conf';
my $rules = PgHaCluster::read_file($hba);
sub set_rules {
    my ($text, @names) = @_;
    for my $name (@names) {
        PgHaCluster::write_file($cluster->data($name) . '/pg_hba.conf', $text);
        $cluster->sql($name, 'SELECT pg_reload_conf()');
    }
    return;
}
my $differing = q{SELECT string_agg(name, ' ' ORDER BY name) FROM ha_fitness WHERE 'config_differs' = ANY (reasons)};
set_rules("host all shop 192.0.2.0/24 scram-sha-256\n$rules", @first);
$cluster->poll('london', $differing, "@second", 'the second site reports a login rule that it lacks');
$ctl->says(1, qr{bern differs from london in pg_hba.conf.*HINT}s, 'and takes no switchover', site('switchover', \@second, @$_)) for [], ['--dry-run'];
$cluster->sql('wien', $_) for q{ALTER SYSTEM SET recovery_min_apply_delay = '1ms'}, 'SELECT pg_reload_conf()';
$cluster->poll('london', $differing, 'bern oslo', 'a delayed standby is not compared');
$cluster->sql('wien', $_) for 'ALTER SYSTEM RESET recovery_min_apply_delay', 'SELECT pg_reload_conf()';
set_rules($rules, @first);
$cluster->poll('london', $differing, '', 'equal rules end that');
is(voters('london'), "@first", 'none of this has changed a vote');

$cluster->power_off('wien');
$ctl->says(3, qr{wien could not be queried.*Nothing has been changed}s, 'and one that cannot be asked', site('switchover', \@second));
is(voters('london'), "@first", 'nothing has changed');
$cluster->start('wien');
$cluster->wait_standby_of('wien', 'london');
$cluster->power_off('rome');
$ctl->says(0, qr{bern becomes a voter.*is the primary of term.*london becomes a read replica.*WARNING:  rome could not be queried}s,
    'the second site takes over from one that has lost a server', printed_command('Site switchover', \@second));
my $primary = $cluster->wait_primary(@second);
$cluster->ledger->wait(50, 'at the second site');
$cluster->start('rome');
$ctl->comes_to_say(0, qr{^healthy}m, 'the same command again does the rest', site('switchover', \@second));
is(voters($primary), "@second", 'only its servers vote');

# -- the site that leads is gone
# What is written at the end may be lost with the site, so nothing is.
$cluster->ledger->stop;
$cluster->poll($primary, 'SELECT bool_and(flush_lsn >= pg_current_wal_flush_lsn()) FROM pg_stat_replication', 't', 'the first site has everything');
$cluster->power_off(@second, 'london');
$ctl->comes_to_say(1, qr{Possible data loss.*HINT}s, 'a failover says its price', site('failover', \@first));
$ctl->says(0, qr{would force a failover to (paris|rome); possible data loss: \S}, 'a dry run forces nothing',
    site('failover', \@first, '--accept-data-loss', '--dry-run'));
is($cluster->find_primary(qw(paris rome)), undef, 'and the first site does not lead by itself');
$ctl->comes_to_say(0, qr{becomes a voter.*WARNING:  london could not be queried, and is left out.*WARNING:  bern could not be queried.*site switchover}s,
    'until that is accepted, without a server that is gone as well', printed_command('Site failover', \@first));
$primary = $cluster->wait_primary(qw(paris rome));
$cluster->ledger->start(qw(paris rome));
$cluster->ledger->wait(50, 'at the first site again');

# -- and comes back
$cluster->launch($_) for 'london', @second;
$cluster->until_true(120, 'the lost site follows', sub { !grep { !$cluster->streams($_, $primary) } 'london', @second });
is($cluster->find_primary(@second), undef, 'none of its servers leads');
$ctl->says(0, qr{bern becomes a read replica.*^healthy}ms, 'and gives its votes back', site('switchover', \@first));
is(voters($primary), "@first", 'the first site votes');
$cluster->ledger->verify($_) for @first, @second;
done_testing();
