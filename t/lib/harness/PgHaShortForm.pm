# SPDX-License-Identifier: PostgreSQL
#
# The basic tier of scripts/test runs only a part of each expensive file, with one real case of its guarantee. That
# short form must never contain a check that the whole file lacks, because the other tiers run only the whole file.
package PgHaShortForm;

use strict;
use warnings;
use Exporter qw(import);
use Test::More;

our @EXPORT_OK = qw(is_short_form end_short_form long_subtest);

sub is_short_form { return $ENV{PG_HA_SHORT_FORM} ? 1 : 0; }

# Ends the file, if only its short form runs.
sub end_short_form {
    return if !is_short_form();
    done_testing();
    exit 0;
}

# A subtest that the short form leaves out.
sub long_subtest {
    my ($name, $code) = @_;
    return is_short_form() || subtest($name, $code);
}

1;
