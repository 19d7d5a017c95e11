# SPDX-License-Identifier: PostgreSQL
#
# The cases of interrupted.pl, with a power loss of all members.
use strict;
use warnings;
use FindBin;

local $ENV{PG_HA_POWER} = 1;
exec $^X, "$FindBin::Bin/interrupted.pl" or die "exec: $!\n";
