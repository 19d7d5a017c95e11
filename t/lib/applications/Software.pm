# SPDX-License-Identifier: PostgreSQL
#
# The applications, each a subclass of Instance that installs and drives it. No application is patched, and each keeps
# its own defaults for errors and reconnects, unless its class says why not. The files in programs/ are what a user of
# a library has to write.
package Software;

use strict;
use warnings;
use Software::Loggers;
use Software::Queues;
use Software::Servers;
use Software::Tools;

sub class_of { return "Software::$_[0]"; }

1;
