# SPDX-License-Identifier: PostgreSQL
#
# What gets installed runs on a host without the toolchain: it needs no C++ library of the host, and no newer libgcc
# than that of Debian 12. A machine that builds pg_ha has newer ones, so no other test would notice.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use File::Basename qw(basename);
use PgHaCluster;
use Test::More;

sub too_new {
    my ($headers) = @_;
    return join ' ', grep { !/^GCC_(\d+)/ || $1 > 12 } $headers =~ /\b((?:GCC|GLIBCXX|CXXABI)_[\d.]+)/g;
}

my $bindir = PgHaCluster::default_bindir();
my @programs = map {"$bindir/$_"} qw(pg_hactl pg_ha_rejoin pg_ha_webhook);
my ($module) = grep {-e} map {"$bindir/../$_/pg_ha.so"} qw(lib lib/postgresql);
for my $file (@programs, $module, map { PgHaCluster::tree("build/pg_ha_$_") } qw(router witness)) {
    my ($status, $headers) = PgHaCluster::run_command(60, 'objdump', '-p', $file);
    like($headers, qr/GLIBC_2/, basename($file) . ' lists the versions that it needs');
    is(too_new($headers), '', '... which Debian 12 has');
}
is(too_new("GCC_3.0 GCC_12.0.0 GCC_13.0.0 GLIBCXX_3.4"), 'GCC_13.0.0 GLIBCXX_3.4', 'control: newer ones are found');
done_testing();
