# SPDX-License-Identifier: PostgreSQL
#
# Scripts, migration tools and other programs that work on tables of their user.
package Software::Tools;

use strict;
use warnings;
use Instance;
use PgHaWire;

# A script that is run as most are, without ON_ERROR_STOP. Its user believes the exit status.
package Software::psql {
    use parent -norequire, 'Instance';
    my $orders = 10;

    sub held_table { return 'invoices'; }
    sub done_query { return 'TABLE orders UNION ALL TABLE archive'; }
    sub half_stored_query { return 'TABLE archive EXCEPT TABLE invoices UNION (TABLE invoices EXCEPT TABLE archive)'; }
    sub install { return $_[0]->psql(map { ('-c', "CREATE TABLE $_ (number int)") } qw(orders archive invoices)); }

    sub start {
        my ($self) = @_;
        return $self->submit_every(0.5, sub {
            my ($first, $last) = map { $_[0] * $orders + $_ } 1, $orders;
            $self->try_run(qw(psql -Xq), "--set=first=$first", "--set=last=$last", '-f', $self->source('archive.sql'));
            return $first .. $last;
        });
    }
}

# A pool of three connections, whose transactions are idle between a debit and a credit.
package Software::postgres_js {
    use parent -norequire, 'Instance';

    sub done_query { return 'TABLE debits'; }
    sub half_stored_query { return 'TABLE debits EXCEPT TABLE credits UNION (TABLE credits EXCEPT TABLE debits)'; }
    sub install { return $_[0]->psql(map { ('-c', "CREATE TABLE $_ (number int)") } qw(debits credits)); }
    sub start { my ($self) = @_; return $self->submit_through(0.2, $self->node('transfers.js')); }
}

# The work is that of clients who write to the table meanwhile. There are more of them than a pool may have backends.
package Software::pg_repack {
    use parent -norequire, 'Instance';
    my ($clients, $timeout) = (50, 15);

    # The clients can exhaust the pool only with this limit. The default would take the other paths' connections first.
    sub pool_options { return qw(--max-backends 40); }

    # Each request is one short statement, so there is no point in it to choose.
    sub can_hold { return 0; }

    sub done_query { return 'SELECT number FROM work'; }

    sub install {
        my ($self) = @_;
        return $self->psql('-U', 'postgres', '-c', "ALTER ROLE $self->{name} SUPERUSER", '-c',
            'CREATE EXTENSION pg_repack; CREATE TABLE work (id serial PRIMARY KEY, number int)');
    }

    sub start {
        my ($self) = @_;
        my @ports = map { $self->{cluster}->node($_)->{port} } $self->{cluster}->names;
        $self->supervise('sh', $self->source('repack.sh'), join ',', @ports);
        return $self->submit_every(0.03, sub { $self->insert(@_) });
    }

    sub insert {
        my ($self, $number) = @_;
        my $client = delete $self->{clients}{ $number % $clients } // $self->session;
        $client->put(PgHaWire::simple("INSERT INTO work (number) VALUES ($number)"));
        if (!$client->has_input($timeout)) {
            print "stalled $number\n";
            return;
        }
        my $answer = $client->answer;
        $answer eq 'INSERT 0 1; ready I' or die "$answer\n";
        $self->{clients}{ $number % $clients } = $client;
        return $number;
    }
}

# ---- migration tools ----

# The user deploys each migration until the tool reports success, and only then writes the next.
package Software::migrations {
    use parent -norequire, 'Instance';

    sub start {
        my ($self) = @_;
        my $pending;
        return $self->submit_every(3, sub {
            $self->add_migration($pending = $_[0]) if !defined $pending;
            $self->try_run($self->deploy_command);
            (my $deployed, $pending) = ($pending, undef);
            return $deployed;
        });
    }
}

# It holds its locks and writes its registry on one connection, while psql runs the script on another. Each script is
# one statement without BEGIN.
package Software::sqitch {
    use parent -norequire, 'Software::migrations';

    sub held_table { return 'work'; }
    sub done_query { return 'TABLE work'; }
    sub deploy_command { return (qw(sqitch --quiet deploy), $_[0]->uri =~ s/^postgresql/db:pg/r); }

    sub install {
        my ($self) = @_;
        $self->run(qw(mkdir deploy revert));
        $self->write_file('sqitch.conf', "[core]\nengine = pg\n[user]\nname = Ann\nemail = ann\@example.org\n");
        $self->write_file('sqitch.plan', "%project=work\n\n");
        return $self->psql('-c', 'CREATE TABLE work (number int)');
    }

    sub add_migration {
        my ($self, $number) = @_;
        $self->write_file("deploy/change$number.sql", "INSERT INTO work VALUES ($number);\n");
        $self->write_file("revert/change$number.sql", "DELETE FROM work WHERE number = $number;\n");
        return PgHaCluster::append("$self->{dir}/sqitch.plan",
            "change$number 2020-01-01T00:00:00Z Ann <ann\@example.org>\n");
    }
}

# It locks a row of its own table, and runs the migration in the same transaction.
package Software::knex {
    use parent -norequire, 'Software::migrations';

    sub held_table { return 'work'; }
    sub done_query { return 'TABLE work'; }
    sub deploy_command { return ($_[0]->node_program('knex'), 'migrate:latest'); }

    sub half_stored_query {
        return q{SELECT 1 FROM work FULL JOIN (SELECT tablename FROM pg_tables WHERE tablename ~ '^added') added
            ON tablename = 'added' || number WHERE number IS NULL OR tablename IS NULL};
    }

    sub install {
        my ($self) = @_;
        $self->run(qw(mkdir migrations));
        $self->run(qw(ln -s), "$self->{software}/node/node_modules");
        $self->write_file('knexfile.js', "module.exports = { client: 'pg', connection: process.env.DATABASE_URL };\n");
        return $self->psql('-c', 'CREATE TABLE work (number int)');
    }

    sub add_migration {
        my ($self, $number) = @_;
        return $self->write_file(sprintf('migrations/%06d_add.js', $number), <<"END");
exports.up = async (knex) => {
    await knex.schema.createTable('added$number', (table) => table.integer('value'));
    await knex('work').insert({ number: $number });
};
exports.down = async (knex) => {
    await knex('work').where({ number: $number }).delete();
    await knex.schema.dropTable('added$number');
};
END
    }
}

1;
