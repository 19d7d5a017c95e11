# SPDX-License-Identifier: PostgreSQL
#
# The role "app", which must log in with SCRAM.
package ScramUser;

use strict;
use warnings;
use PgHaCluster;

our $password = 'router';

# For start_all(), so that the standbys copy the rule.
sub create {
    my ($cluster) = @_;
    my ($first) = $cluster->names;
    my $hba = $cluster->data($first) . '/pg_hba.conf';
    PgHaCluster::write_file($hba, "host all app all scram-sha-256\n" . PgHaCluster::read_file($hba));
    $cluster->sql($first, "CREATE ROLE app LOGIN PASSWORD '$password'; SELECT pg_reload_conf()");
    return;
}

1;
