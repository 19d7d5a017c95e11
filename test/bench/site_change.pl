# SPDX-License-Identifier: PostgreSQL
#
# The pause of writes in a planned change of site: between two clusters of Patroni, one of them a standby cluster, and
# between two of pg_ha, on the same hosts. Started by scripts/bench site-change.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use Getopt::Long qw(GetOptions);
use PgHaHost;
use PgHaTwoSites;
use Test::More;

GetOptions('rounds=i' => \my $rounds) or die "usage: $0 --rounds N\n";
Test::More->builder->output(\*STDERR);
my @old = @PgHaTwoSites::old;
my @new = @PgHaTwoSites::new;
my $site = PgHaTwoSites->new(limit => 1500);
$site->{retry} = 0.02;
my $major = $site->major;

# `change` gets the hosts of the active site and those of the other one. Returns the median pause, and a text.
sub measure {
    my ($change, $settle) = @_;
    my ($active, $other, @pauses) = (\@old, \@new);
    unlink "$ENV{PG_HA_TMP}/writes";
    $site->start_writers;
    for my $round (1 .. $rounds) {
        $site->wait_writes('before the change', @$active);
        sleep 3;
        $change->($active, $other);
        $site->wait_writes('after the change', @$other);
        push @pauses, PgHaTwoSites::last_pause();
        is($site->missing($other->[0]), 0, 'no acknowledged row is lost');
        ($active, $other) = ($other, $active);
        $settle->($active, $other) if $round < $rounds;
    }
    $site->stop_writers;
    @pauses = sort { $a <=> $b } @pauses;
    return ($pauses[ $#pauses / 2 ], sprintf '%.2f (%.2f to %.2f)', @pauses[ $#pauses / 2, 0, -1 ]);
}

sub patroni_list { my ($host, @rest) = @_; return $site->wait_for($host, $site->patronictl('list'), @rest); }

sub is_standby_cluster {
    return patroni_list($_[0], qr/(?=.*Standby Leader)(.*streaming){3}/s, 'a standby cluster streams');
}

$site->build_site(4);
$site->sql('db4', 'ALTER SUBSCRIPTION reader DISABLE');
$site->type('db1', $site->patronictl('edit-config --force -s loop_wait=1 -s slots= -s synchronous_mode_strict=false'));
$site->build_hosts(@new);
my $standby_cluster = '{ host: "db1,db2,db3", port: 5432, create_replica_methods: [ pg_clonecluster ] }';
for my $host (@new) {
    $site->install_patroni($host);
    $site->type($host, q{sed -i 's,^namespace: .*,namespace: /second/,; s/loop_wait: 2/loop_wait: 1/; /archive_/d;}
        . " s/^    slots: .*/    standby_cluster: $standby_cluster/' /etc/patroni/*-main.yml;"
        . " systemctl start patroni\@$major-main");
    patroni_list($host, qr/Standby Leader/, 'the standby cluster has a leader');
}
is_standby_cluster('db5');

# Patroni's manual: stop the source, and then remove the section standby_cluster. Only the primary is stopped here, and
# patronictl starts on the other host at once.
my ($of_patroni, $patroni_text) = measure(
    sub {
        my ($active, $other) = @_;
        my ($leader) = patroni_list($active->[0], qr/\| Leader/, 'there is a leader') =~ /(db\d) [^\n]*\| Leader/;
        $site->type($leader, $site->patronictl('pause --wait'));
        $site->sql($leader, 'CHECKPOINT');
        $site->type($leader, "runuser -u postgres -- /usr/lib/postgresql/$major/bin/pg_ctl -s stop -D " . $site->data
            . " && ssh $other->[0] " . $site->patronictl('edit-config --force -q -s standby_cluster='));
    },
    sub {
        my ($active, $other) = @_;
        $site->type($other->[0], $site->patronictl('edit-config --force -s standby_cluster.port=5432'
            . ' -s standby_cluster.host=' . join ',', @$active));
        $site->type($other->[0], $site->patronictl('resume'));
        is_standby_cluster($other->[0]);
    });
my ($version) = $site->type('db1', 'patroni --version') =~ /([\d.]+)/;

$site->power_off('db4');
$site->build_hosts(@old, @new);
$site->type('db1', 'pg_hactl create');
$site->type($_, 'pg_hactl join db1') for qw(db2 db3);
$site->create_login('db1');
$site->type('db1', q{pg_hactl config set --hba 'hostssl replication,postgres copier samenet scram-sha-256'});
$site->sql('db1', 'CREATE TABLE ledger (client text, id int)');
$site->follow(\@old, \@new);
my ($of_pg_ha, $pg_ha_text) = measure(sub { $site->type($_[1][0], 'pg_hactl promote --switchover') },
    sub { $site->wait_following('the other site follows', @{ $_[1] }) });

print "| tool | pause of writes, s |\n|---|---|\n| pg_ha | $pg_ha_text |\n| Patroni $version | $patroni_text |\n";
printf "\nThe ratio is %.2f.\n", $of_pg_ha / $of_patroni;
done_testing();
