# SPDX-License-Identifier: PostgreSQL
#
# t/manual/month.pl on the newer major version. Only the tests of this folder get Debian hosts that have it.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaTwoMajors;

exec $^X, "$FindBin::Bin/../manual/month.pl" or die "$^X: $!\n";
