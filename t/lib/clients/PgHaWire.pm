# SPDX-License-Identifier: PostgreSQL
#
# A client that speaks PostgreSQL's protocol itself, so a test sees each message and can leave a request in flight.
# It never reconnects. An answer is returned as one line, such as "7; SELECT 1; ready I" or "FATAL 57P01; closed".
package PgHaWire;

use strict;
use warnings;
use feature 'state';
use Digest::SHA qw(hmac_sha256 sha256);
use Exporter qw(import);
use IO::Socket::INET;
use MIME::Base64 qw(decode_base64 encode_base64);
use PgHaTimeouts qw(scaled);

our @EXPORT_OK = qw(message own_address startup_packet router_greeting simple parse run_prepared extended sync);

$SIG{PIPE} = 'IGNORE';    ## no critic (RequireLocalizedPunctuationVars)

# ---- messages ----

sub message { return $_[0] . pack('N', 4 + length($_[1] // '')) . ($_[1] // ''); }

sub startup_packet {
    my %parameters = (user => 'postgres', database => 'postgres', @_);
    return message('', pack('N', 3 << 16) . join('', map { "$_\0$parameters{$_}\0" } sort keys %parameters) . "\0");
}

# The startup packet and the Hello of a router of release 1.6. Takes the fields of a Request in
# src/routing/messages.hpp, and then a `proof` and startup parameters.
sub router_greeting {
    my ($request, %given) = @_;
    my $hello = pack 'a N/a* N/a* Q>', 'H', $request, delete $given{proof} // '', 0x7d3;
    return startup_packet(%given, '_pq_.pg_ha_router' => '') . message('h', $hello);
}

sub simple { return message('Q', "$_[0]\0"); }
sub sync { return message('S'); }
sub parse { return message('P', pack 'Z* Z* n', $_[0], $_[1], 0); }

# Bind, Describe and Execute.
sub run_prepared {
    my ($name, @values) = @_;
    return message('B', pack('Z* Z* n n/(N/a*)', '', $name, 0, @values) . pack('n', 0))
        . message('D', "P\0") . message('E', pack 'Z* N', '', 0);
}
sub extended { return parse('', shift) . run_prepared('', @_); }

# ---- the connection ----

# A router ends all sessions of a client that loses a lock. This returns the address of a client with that number, or of
# a further client.
sub own_address {
    my ($number) = @_;
    state $count = 0;
    $number //= ++$count;
    return '127.1.' . ($number >> 8 & 255) . '.' . ($number & 255);
}

# Sends nothing.
sub dial {
    my ($class, $port, $host, $from) = @_;
    $host //= '127.0.0.1';
    my $socket = IO::Socket::INET->new(PeerAddr => "$host:$port", LocalAddr => $from)
        or die "could not connect to $host:$port: $!\n";
    return bless { socket => $socket, port => $port, input => '', timeout => scaled(60) }, $class;
}

# Takes host, the address `from`, password and startup parameters. login() has the answer, which is "ready I" after a
# success.
sub new {
    my ($class, $port, %given) = @_;
    my $self = $class->dial($port, delete $given{host}, delete $given{from});
    $self->{password} = delete $given{password};
    $self->{login} = $self->request(startup_packet(%given));
    return $self;
}
sub login { return $_[0]{login}; }
sub without_timeout { delete $_[0]{timeout}; return $_[0]; }

sub put {
    my ($self, @messages) = @_;
    print { $self->{socket} } join '', @messages;
    return $self;
}

# IO::Select would loop over all lower descriptors, of which a test can have thousands.
sub is_readable {
    my ($self, $seconds) = @_;
    vec(my $socket = '', fileno $self->{socket}, 1) = 1;
    return select($socket, undef, undef, $seconds) > 0;
}

sub has_input { return $_[0]{input} ne '' || $_[0]->is_readable($_[1]); }

# Returns the type and the body, or 'closed' or 'timeout'.
sub next_message {
    my ($self) = @_;
    my $input = \$self->{input};
    while (length $$input < 5 || length $$input <= unpack 'N', substr $$input, 1, 4) {
        return 'timeout' unless $self->is_readable($self->{timeout});
        return 'closed' unless sysread $self->{socket}, my $bytes, 1 << 18;
        $$input .= $bytes;
    }
    my ($type, $size) = unpack 'a N', substr $$input, 0, 5, '';
    return ($type, substr $$input, 0, $size - 4, '');
}

sub row_text {
    my ($body) = @_;
    my ($at, @values) = (2);
    while ($at < length $body) {
        my $size = unpack 'l>', substr $body, $at, 4;
        push @values, $size < 0 ? 'NULL' : $size > 1000 ? "$size bytes" : substr $body, $at + 4, $size;
        $at += 4 + ($size < 0 ? 0 : $size);
    }
    return join '|', @values;
}

# Answers a request for the plain password, or a step of SCRAM. It does not check the server's signature.
sub authenticate {
    my ($self, $method, $challenge) = @_;
    my $first = 'n=,r=nonce';
    return $self->put(message('p', "$self->{password}\0")) if $method == 3;
    return $self->put(message('p', pack 'Z* N/a*', 'SCRAM-SHA-256', "n,,$first")) if $method == 10;
    my ($nonce, $salt, $iterations) = $challenge =~ /^r=(.*),s=(.*),i=(\d+)\z/ or return;
    my $salted = my $round = hmac_sha256(decode_base64($salt) . pack('N', 1), $self->{password});
    $salted ^= $round = hmac_sha256($round, $self->{password}) for 2 .. $iterations;
    my ($key, $final) = (hmac_sha256('Client Key', $salted), "c=biws,r=$nonce");
    my $proof = $key ^ hmac_sha256("$first,$challenge,$final", sha256($key));
    return $self->put(message('p', "$final,p=" . encode_base64($proof, '')));
}

# What the message adds to the line of an answer.
sub describe {
    my ($self, $type, $body) = @_;
    return row_text($body) if $type eq 'D';
    return $body =~ s/[\0\n]\z//r if $type eq 'C' || $type eq 'd';
    return "ready $body" if $type eq 'Z';
    return 'copy' if $type eq 'G' || $type eq 'W';
    if ($type eq 'E') {
        $self->{error} = { map { (substr($_, 0, 1), substr $_, 1) } split /\0/, $body };
        return "$self->{error}{S} $self->{error}{C}";
    }
    $self->{parameters}{$1} = $2 if $type eq 'S' && $body =~ /^(.*?)\0(.*)\0/s;
    push @{ $self->{notifications} }, (unpack 'N Z* Z*', $body)[2] if $type eq 'A';
    $self->{notifier} = unpack 'N', $body if $type eq 'A';
    $self->{key} = $body if $type eq 'K';
    if ($type eq 'R' && (my $method = unpack 'N', $body)) {
        return "authentication $method" unless $method =~ /^(?:3|10|11|12)\z/ && defined $self->{password};
        $self->authenticate($method, substr $body, 4);
    }
    return $type =~ /^[123AcHKnNRStT]\z/ ? () : $type;
}

# Reads until it is the client's turn, or the connection closes.
sub answer {
    my ($self) = @_;
    my @parts;
    @$self{qw(types error)} = ('', {});
    until (@parts && $parts[-1] =~ /^(?:ready .|copy|authentication \d+|closed|timeout)\z/) {
        my ($type, $body) = $self->next_message;
        $self->{types} .= $type if defined $body && $type ne 'S';
        push @parts, $self->describe($type, $body);
    }
    return join '; ', @parts;
}

# Like answer(), but returns nothing if the answer is not complete yet. The next call then continues it.
sub poll_answer {
    my ($self) = @_;
    while ($self->has_input(0)) {
        my ($type, $body) = $self->next_message;
        push @{ $self->{parts} }, $self->describe($type, $body);
        return join '; ', splice @{ $self->{parts} } if $type eq 'Z' || !defined $body;
    }
    return;
}

# Of the last answer: the types of its messages but ParameterStatus, and a field of its error (M, D or H).
sub types { return $_[0]{types}; }
sub error { return $_[0]{error}{ $_[1] } // ''; }

# The last value that a ParameterStatus has reported.
sub parameter { return $_[0]{parameters}{ $_[1] }; }

# Waits for this many notifications, and returns the payloads of all that have arrived since the last call.
sub notifications {
    my ($self, $count) = @_;
    while (@{ $self->{notifications} //= [] } < $count) {
        push @{ $self->{notifications} }, $self->describe($self->next_message);
    }
    return join ' ', splice @{ $self->{notifications} };
}

# True if the last notification has the process ID that this client got at its login.
sub was_own_notification { return $_[0]{notifier} == unpack 'N', $_[0]{key}; }

sub request { return shift->put(@_)->answer; }
sub query { return $_[0]->request(simple($_[1])); }

# The rows of a query, or the whole answer if it fails.
sub value { return $_[0]->query($_[1]) =~ s/; (?:SELECT \d+|SHOW); ready [IT]\z//r; }

# Dies unless each statement succeeds.
sub must {
    my ($self, @statements) = @_;
    for my $sql (@statements) {
        my $answer = $self->query($sql);
        die "$sql: $answer " . $self->error('M') . "\n" if $self->error('C') || $answer !~ /ready [IT]\z/;
    }
    return $self;
}

sub member { return $_[0]->value('SHOW pg_ha.node_name'); }

# Sends a cancel request to this port, by default the session's own, and waits until it has been read.
sub cancel {
    my ($self, $port, $key) = @_;
    my $packet = message('', pack('N', 80877102) . ($key // $self->{key}));
    return PgHaWire->dial($port // $self->{port})->request($packet);
}

1;
