# SPDX-License-Identifier: PostgreSQL
#
# The programs of real earlier releases. PG_HA_RELEASES is a directory in which 1.N/bin is a staged release. A file
# names those that it needs in the line that loads this module, where scripts/test finds them, and is skipped without.
package PgHaReleases;

use strict;
use warnings;
use parent 'Exporter';
use Cwd qw(abs_path);
use PgHaCluster;
use Test::More;

our @EXPORT = qw(need_releases bindir_of stage_of run_release restart_with);

sub import {
    my ($class, @releases) = @_;
    need_releases(@releases);
    return $class->export_to_level(1);
}

sub need_releases {
    my (@releases) = @_;
    my @missing = grep { !$ENV{PG_HA_RELEASES} || !-x "$ENV{PG_HA_RELEASES}/$_/bin/pg_hactl" } @releases;
    plan(skip_all => "needs release @missing in PG_HA_RELEASES") if @missing;
    return;
}

# The release "new" is this tree.
sub bindir_of {
    my ($release) = @_;
    return $release eq 'new' ? PgHaCluster::default_bindir() : abs_path("$ENV{PG_HA_RELEASES}/$release/bin");
}

# Returns the directory that stands for "/" in a release's installation, and the rest of its bindir.
sub stage_of {
    my ($release) = @_;
    my @parts = bindir_of($release) =~ m{(.*)(/usr/.*)} or plan(skip_all => "needs Debian's PostgreSQL");
    return @parts;
}

# The member runs that release from its next start on.
sub run_release {
    my ($cluster, $name, $release) = @_;
    $cluster->node($name)->{command} = [ bindir_of($release) . '/postgres', '-D', $cluster->data($name) ];
    return;
}

sub restart_with {
    my ($cluster, $name, $release) = @_;
    $cluster->stop($name);
    run_release($cluster, $name, $release);
    return $cluster->start($name);
}

1;
