# SPDX-License-Identifier: PostgreSQL
#
# The cases of t/router/replay.pl in a pool, where a replay can get a backend that has served other clients.
use strict;
use warnings;
use FindBin;

our @router_options = qw(--pool-mode transaction --pool-size 70);
do("$FindBin::Bin/../router/replay.pl") // die $@ || $!;
