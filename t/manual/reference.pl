# SPDX-License-Identifier: PostgreSQL
#
# The generated parts of docs/reference say what the programs and the catalogs say, and each object and column of the
# extension has a comment. scripts/reference sets PG_HA_REWRITE_REFERENCE, with which this file rewrites the pages.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaGeneratedPages;
use PgHaHttp;
use PgHaRouter;
use Test::More;

# The servers' user may be unable to open the files of this clone.
my $tree = "$FindBin::Bin/../..";
my %source = map { $_ => PgHaCluster::read_file("$tree/$_") } @PgHaGeneratedPages::sources;
my %page = map { $_ => PgHaCluster::read_file("$tree/docs/reference/$_.md") } qw(http pg_hactl router settings sql);
my %writable;
for my $name ($ENV{PG_HA_REWRITE_REFERENCE} ? keys %page : ()) {
    open $writable{$name}, '+<', "$tree/docs/reference/$name.md" or die "$name.md: $!\n";
}

# A repository has metrics once its setting names it. Nothing is scheduled, so it need not exist.
my $cluster = PgHaCluster->new(nodes => ['london'], http => 1, settings => <<'END');
pg_ha.backup_repository = 'main-1700000000-000000000000000000000000'
pg_ha.backup_second_repository = 'main-1700000000-2_0000000000000000000000'
pg_ha.backup_interval = 0
pg_ha.backup_verify_interval = 0
END
$cluster->start_first;
my $metrics;
$cluster->until_true(60, 'the server has all kinds of metrics', sub {
    (undef, $metrics) = PgHaHttp::ask($cluster, 'london', '/metrics');
    return !grep { $metrics !~ /^# HELP pg_ha_$_ /m } qw(member_alive commit_wait_seconds backup_age_seconds
        second_backup_age_seconds);
});
my $router = PgHaRouter->new($cluster);

sub parts {
    return PgHaGeneratedPages::parts(source => \%source, metrics => $metrics, router_metrics => $router->metrics,
        sql => sub { $cluster->sql('london', @_) },
        help => sub { $cluster->must_run("$cluster->{bindir}/" . shift, @_, '--help') });
}

# Returns what is out of date in the page, as a diff.
sub differences {
    my ($name, $parts) = @_;
    my @files = map { $cluster->dir . "/$name.$_" } qw(old new);
    PgHaCluster::write_file($files[0], $page{$name});
    PgHaCluster::write_file($files[1], PgHaGeneratedPages::with_parts($page{$name}, $parts->{$name}));
    my ($status, $diff, $error) = PgHaCluster::run_command(60, qw(diff -u), @files);
    return $status == 0 ? '' : "$diff${error}Run scripts/reference to rewrite docs/reference/$name.md.\n";
}

my $parts = parts();
for my $name (keys %writable) {
    $page{$name} = PgHaGeneratedPages::with_parts($page{$name}, $parts->{$name});
    print { $writable{$name} } $page{$name};
    truncate $writable{$name}, length $page{$name} and close $writable{$name} or die "$name.md: $!\n";
}
for my $name (sort keys %page) {
    my $differences = differences($name, $parts);
    ok($differences eq '', "$name.md is up to date") or diag($differences);
}

$cluster->sql('london', q{COMMENT ON FUNCTION ha_pause() IS 'Another text'});
like(differences('sql', parts()), qr{^[+]Another text[.]\n.*scripts/reference}ms, 'control: a new comment is found');
$page{pg_hactl} =~ s/^### drill$/### thrill/m;
like(differences('pg_hactl', $parts), qr/^-### thrill$/m, 'control: an edit of a generated part is found');
for my $object ('COLUMN ha_links.rtt', 'VIEW ha_cluster', 'FUNCTION ha_flush_wal') {
    $cluster->sql('london', "COMMENT ON $object IS NULL");
    my (undef, $name) = split / /, $object;
    like(eval { parts() } // $@, qr/^$name has no comment/, "control: $name needs a comment");
}
done_testing();
