# SPDX-License-Identifier: PostgreSQL
#
# Job queues. A job waits while the file `hold` exists, and then reports that it is done.
package Software::Queues;

use strict;
use warnings;
use Instance;

# Its program takes the argument install, worker or user.
package Software::queue {
    use parent -norequire, 'Instance';

    sub install { my ($self) = @_; return $self->run($self->program, 'install'); }

    sub start {
        my ($self) = @_;
        $self->supervise($self->program, 'worker');
        return $self->submit_through(0.5, $self->program, 'user');
    }
}

package Software::minion {
    use parent -norequire, 'Software::queue';
    sub program { return ($^X, $_[0]->source('minion.pl')); }
}

package Software::delayed_job {
    use parent -norequire, 'Software::queue';
    sub program { return ('ruby', $_[0]->source('delayed_job.rb')); }

    # A worker whose connection was closed exits after ten failed polls, which take 5 s.
    sub aftermath_seconds { return 12; }
}

package Software::messenger {
    use parent -norequire, 'Software::queue';
    sub program { return ('php', $_[0]->source('messenger.php')); }
}

package Software::quartz {
    use parent -norequire, 'Software::queue';

    sub program {
        my ($self) = @_;
        my @jars = map {"/usr/share/java/$_.jar"} qw(quartz2 HikariCP postgresql slf4j-api slf4j-simple);
        return (qw(java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp), join(':', "$self->{software}/quartz", @jars),
            'Schedule');
    }
}

package Software::pg_boss {
    use parent -norequire, 'Software::queue';
    sub program { return $_[0]->node('pg_boss.js'); }
}

package Software::graphile_worker {
    use parent -norequire, 'Instance';

    sub install {
        my ($self) = @_;
        $self->run(qw(mkdir tasks));
        $self->run(qw(ln -s), $self->source('graphile_task.js'), 'tasks/work.js');
        return $self->run($self->node_program('graphile-worker'), '--schema-only');
    }

    sub start {
        my ($self) = @_;
        $self->supervise($self->node_program('graphile-worker'), qw(--jobs 5));
        return $self->submit_through(0.5, $self->node('graphile_user.js'));
    }
}

1;
