# SPDX-License-Identifier: PostgreSQL
#
# The versions of the programs that pg_ha is compared with. It asks the program that the benchmark runs.
package Versions;

use strict;
use warnings;
use Exporter 'import';
use PgHaCluster;
use PgHaHaproxy;

our @EXPORT = qw(versions);

my %command = (
    etcd => [qw(etcd --version)],
    HAProxy => [ $PgHaHaproxy::program, '-v' ],
    Patroni => [qw(patroni --version)],
    PgBouncer => [qw(pgbouncer --version)],
    'Pgpool-II' => [qw(pgpool --version)],
);

sub version_of {
    my ($name) = @_;
    my (undef, $out, $err) = PgHaCluster::run_command(60, @{ $command{$name} });
    return "$out$err" =~ /\A.*?(\d+(?:[.]\d+)+)/ ? $1 : die "$name prints no version: $out$err\n";
}

# Returns a text such as "Patroni 4.0.7, etcd 3.4.23".
sub versions { my (@names) = @_; return join ', ', map { "$_ " . version_of($_) } @names; }

1;
