# SPDX-License-Identifier: PostgreSQL
#
# Loads the data directory that every tool's servers are copied from.  Its settings stay those of initdb.
package Template;

use strict;
use warnings;
use parent 'Cluster';

my $big_rows_per_scale = 50_000;

# The load writes its WAL, and keeps about as much of it as a busy server does.
sub services {
    my ($self, $node) = @_;
    return ['postgres', "$self->{bindir}/postgres", '-D', $node->{data}, '-p', $node->{port}, '-k', $self->{dir},
        map { ('-c', $_) } qw(listen_addresses=127.0.0.1 fsync=off wal_log_hints=on maintenance_work_mem=256MB
            max_wal_size=2GB min_wal_size=1GB wal_keep_size=1GB)];
}

# Returns the data directory, cleanly shut down. It has pgbench's tables, and the result of the statements.
sub load_accounts {
    my ($self, $scale, @statements) = @_;
    my $node = $self->node('n1');
    my @server = (qw(-h 127.0.0.1 -U postgres -p), $node->{port});
    $self->order($node, 60, "$self->{bindir}/initdb", '-D', $node->{data},
        qw(-U postgres -A trust --no-locale -E UTF8 --no-sync));
    $self->boot('n1');
    $self->order($node, 3600, "$self->{bindir}/pgbench", @server, qw(-i -q -s), $scale, 'postgres');
    $self->order($node, 3600, "$self->{bindir}/psql", @server, qw(-Xq -v ON_ERROR_STOP=1), map { ('-c', $_) }
        @statements, 'CREATE EXTENSION pg_prewarm');
    $self->order($node, 600, "$self->{bindir}/pg_ctl", qw(stop -m fast -t 600 -D), $node->{data});
    return $node->{data};
}

# The same with the tables of the ledger's application.
sub load {
    my ($self, $scale) = @_;
    my $rows = $scale * $big_rows_per_scale;
    return $self->load_accounts($scale,
        "CREATE TABLE big AS SELECT n::bigint AS id, hashint4(n) AS key, rpad(md5(n::text), 48, '.') AS payload
            FROM generate_series(1, $rows) n",
        'ALTER TABLE big ADD PRIMARY KEY (id)', 'CREATE INDEX ON big (key)', 'VACUUM (ANALYZE) big',
        'CREATE TABLE ledger (id bigint PRIMARY KEY, port int)', 'CREATE EXTENSION pg_buffercache');
}

1;
