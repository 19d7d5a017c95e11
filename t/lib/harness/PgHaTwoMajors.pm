# SPDX-License-Identifier: PostgreSQL
#
# Gives a test two major versions of PostgreSQL, the older in PG_HA_OLD_BINDIR and the newer in PG_HA_BINDIR, or skips
# it. Load it before the other modules. scripts/test writes the variables for such tests to the file PG_HA_UPGRADE.
package PgHaTwoMajors;

use strict;
use warnings;

# A test that runs itself again in new namespaces keeps the variables that it has changed since.
if (my $file = delete $ENV{PG_HA_UPGRADE}) {
    open my $in, '<', $file or die "$file: $!\n";
    my %variables = map {/^(\w+)=(.*)/} <$in>;
    close $in;
    @ENV{ keys %variables } = values %variables;    ## no critic (RequireLocalizedPunctuationVars)
}
if (!$ENV{PG_HA_OLD_BINDIR}) {
    print "1..0 # SKIP needs a second major version of PostgreSQL\n";
    exit 0;
}

1;
