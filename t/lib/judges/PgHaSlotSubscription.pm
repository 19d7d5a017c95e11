# SPDX-License-Identifier: PostgreSQL
#
# A default subscription to one side of a PgHaSlotSite, in a database of its own. A trigger records each change that it
# applies. PgHaSlotFeed.pm has the same methods.
package PgHaSlotSubscription;

use strict;
use warnings;

# Takes the `site`, the `side`, the `slot`, and `is_routed`. Without a key, the table takes a row twice.
sub new {
    my ($class, %given) = @_;
    my $self = bless { %given, database => "$given{slot}_$given{side}" }, $class;
    $self->{site}->cluster->sql('subscriber', "CREATE DATABASE $self->{database}");
    $self->on_subscriber(<<'END');
CREATE TABLE items (id bigint, session int, note text);
ALTER TABLE items REPLICA IDENTITY FULL;
CREATE TABLE journal (number serial, change text);
CREATE FUNCTION note_change() RETURNS trigger LANGUAGE plpgsql AS
    $$BEGIN INSERT INTO public.journal (change) VALUES (concat(TG_OP, ' ', OLD, NEW)); RETURN NULL; END$$;
CREATE TRIGGER note_change AFTER INSERT OR UPDATE OR DELETE ON items FOR EACH ROW EXECUTE FUNCTION note_change();
ALTER TABLE items ENABLE ALWAYS TRIGGER note_change;
END
    return $self;
}

# It keeps its position with its rows.
sub may_repeat { return 0; }

sub on_subscriber {
    my ($self, @statements) = @_;
    return $self->{site}->rows('subscriber', $self->{database}, @statements);
}

sub create {
    my ($self) = @_;
    my $source = $self->{site}->source(@$self{qw(side is_routed)});
    my $option = $self->{site}->wants_failover_option($self->{side}) ? 'WITH (failover = true)' : '';
    return $self->on_subscriber('TRUNCATE items',
        "CREATE SUBSCRIPTION $self->{slot} CONNECTION '$source' PUBLICATION news $option");
}

# The initial copy has its rows in their physical order, so it is left out of the journal.
sub is_ready {
    my ($self) = @_;
    return 0 if !$self->on_subscriber(q{SELECT 1 FROM pg_subscription_rel WHERE srsubstate IN ('s', 'r')});
    $self->on_subscriber('DELETE FROM journal');
    return 1;
}

sub pause { return $_[0]->on_subscriber("ALTER SUBSCRIPTION $_[0]{slot} DISABLE"); }
sub resume { return $_[0]->on_subscriber("ALTER SUBSCRIPTION $_[0]{slot} ENABLE"); }
sub drop { return $_[0]->on_subscriber("DROP SUBSCRIPTION $_[0]{slot}"); }

# After the loss of its slot.
sub abandon {
    my ($self) = @_;
    $self->pause;
    $self->on_subscriber("ALTER SUBSCRIPTION $self->{slot} SET (slot_name = NONE)");
    return $self->drop;
}

# Returns a text for each change since the last call.
sub take {
    my ($self) = @_;
    return $self->on_subscriber('WITH t AS (DELETE FROM journal RETURNING *) SELECT change FROM t ORDER BY number');
}

1;
