# SPDX-License-Identifier: PostgreSQL
#
# Steps of a user who sets up Debian hosts with postgresql.conf and psql. `use PgHaHost` first.
package PgHaSqlHosts;

use strict;
use warnings;
use Exporter 'import';
use PgHaDebianHosts;
use PgHaTimeouts qw(scaled);
use Test::More;
use Time::HiRes qw(sleep time);

our @EXPORT = qw(start_hosts psql log_of wait_until wait_for wait_until_whole configuration_file append_to restart);

my ($hosts, $major);

sub start_hosts {
    $hosts = PgHaDebianHosts->new(limit => 900);
    ($major) = $hosts->majors;
    return $hosts;
}

sub psql {
    my ($host, $text, $options) = @_;
    PgHaCluster::write_file($hosts->path($host, '/mnt/typed.sql'), "$text\n");
    my $psql = 'env -C / runuser -u postgres -- psql -X ' . ($options // '-Atq');
    return $hosts->run($host, "$psql </mnt/typed.sql")->{text};
}

sub log_of { return $hosts->run($_[0], "cat /var/log/postgresql/postgresql-$major-main.log")->{text}; }

# Ends the test with the host's log unless `ask` comes to return the expected text.
sub wait_until {
    my ($host, $ask, $expected, $what) = @_;
    my ($deadline, $found) = (time + scaled(90));
    sleep 0.2 while ($found = $ask->()) !~ $expected && time < $deadline;
    return like($found, $expected, $what) || die log_of($host) . "\n";
}

sub wait_for {
    my ($host, $query, $expected, $what) = @_;
    return wait_until($host, sub { psql($host, $query) }, $expected, $what);
}

sub wait_until_whole {
    my ($what) = @_;
    return wait_for('db1', 'SELECT failover_possible AND voters = 3 AND (SELECT bool_and(in_sync_set AND lag_bytes = 0'
        . ' AND problem IS NULL) FROM ha_members) FROM ha_cluster', qr/\At$/, $what);
}

sub configuration_file { return $hosts->path($_[0], "/etc/postgresql/$major/main/$_[1]"); }
sub append_to { return PgHaCluster::append(configuration_file(@_), "$_[2]\n"); }

sub restart {
    my ($host) = @_;
    return $hosts->run($host, "systemctl restart postgresql\@$major-main")->{status} == 0 || die log_of($host) . "\n";
}

1;
