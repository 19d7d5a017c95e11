# SPDX-License-Identifier: PostgreSQL
#
# The scripts that dpkg and rpm run before an update refuse to replace a release before 1.6 under a running server.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use File::Path qw(make_path);
use PgHaCluster;
use Test::More;

my ($preinst, $spec) = map { PgHaCluster::read_file("$FindBin::Bin/../../$_") }
    qw(debian/extension/preinst rpm/pg_ha.spec);
my $cluster = PgHaCluster->new(nodes => ['london']);

# Any process that has a file mapped stands for the server, so the servers of other tests do not count.
my $installed = "$cluster->{dir}/installed";
make_path("$installed/lib", "$installed/share/extension");
$cluster->must_run('cp', '/bin/sleep', "$installed/lib/pg_ha.so");
$preinst =~ s{/usr/lib/postgresql/\@VERSION\@}{$installed};
my ($pre) = $spec =~ s/%\{pginstdir\}/$installed/gr =~ /^%pre\n(.*?)\n\n/ms;

sub update_from {
    my ($release) = @_;
    PgHaCluster::write_file("$installed/share/extension/pg_ha.control", "default_version = '$release'\n");
    my @arguments = (qw(sh upgrade), $release);
    return map { join ' ', (PgHaCluster::run_command(60, qw(sh -c), "exec 2>&1; $_", @arguments))[0, 1] }
        $preinst, $pre;
}

like($_, qr/\A0 \z/, 'without a running server, 1.5 is replaced') for update_from('1.5');
my $server = $cluster->start_program('server', "$installed/lib/pg_ha.so", 600);
$cluster->until_true(60, 'the library is mapped', sub { PgHaCluster::read_file("/proc/$server/maps") =~ /pg_ha[.]so/ });
like($_, qr/\A[1-9]\d* .* runs pg_ha 1[.]5, and pg_ha 2[.]0 works only beside 1[.]6.*\nHINT:/, 'with one, it stays')
    for update_from('1.5');
like($_, qr/\A0 \z/, '1.6 is replaced under a running server') for update_from('1.6');
kill 'TERM', $server;
done_testing();
