# SPDX-License-Identifier: PostgreSQL
#
# A page in headless Chromium, steered through the pipe that Chromium has for that.  Whatever reaches the browser's console is kept:
# a page in order writes nothing there.
package PgHaBrowser;

use strict;
use warnings;
use IO::Select;
use JSON::PP;
use MIME::Base64 qw(decode_base64);
use PgHaCluster;
use POSIX ();
use Time::HiRes qw(sleep time);

my $limit = 60;    # seconds for an answer

# Its profile lies in this directory.
sub new {
    my ($class, $dir) = @_;
    pipe(my $orders, my $to) or die "pipe: $!";
    pipe(my $from, my $answers) or die "pipe: $!";
    my $pid = fork() // die "fork: $!";
    if (!$pid) {
        open STDIN, '<', '/dev/null';
        open STDOUT, '>>', "$dir/chromium.log";
        open STDERR, '>&', \*STDOUT;
        POSIX::dup2(fileno $orders, 100);    # first out of the way: either may be 3 or 4 already
        POSIX::dup2(fileno $answers, 101);
        POSIX::dup2(@$_) for [ 100, 3 ], [ 101, 4 ];
        POSIX::close($_) for 100, 101;
        exec 'chromium', qw(--headless --remote-debugging-pipe --disable-gpu --disable-quic --no-first-run --disable-background-networking
            --disable-component-update --disable-sync --hide-scrollbars), "--user-data-dir=$dir/chromium" or POSIX::_exit(127);
    }
    my $self = bless { pid => $pid, to => $to, from => $from, unread => '', console => [] }, $class;
    my $target = $self->order('Target.createTarget', url => 'about:blank')->{targetId};
    $self->{session} = $self->order('Target.attachToTarget', targetId => $target, flatten => JSON::PP::true)->{sessionId};
    $self->order("$_.enable") for qw(Page Runtime Log);
    return $self;
}

# With all that it has started, so that its profile can be removed.
sub leave {
    my ($self) = @_;
    my @all = PgHaCluster::family($self->{pid});
    kill 'KILL', @all;
    my $end = time + 10;
    sleep 0.02 while time < $end && grep { PgHaCluster::is_running($_) } @all;
}

# Messages end with a zero byte.
sub message {
    my ($self) = @_;
    my ($end, $select) = (time + $limit, IO::Select->new($self->{from}));
    while (index($self->{unread}, "\0") < 0) {
        die "Chromium says nothing\n" unless $select->can_read($end - time);
        sysread $self->{from}, $self->{unread}, 1 << 20, length $self->{unread} or die "Chromium has ended\n";
    }
    (my $text, $self->{unread}) = split /\0/, $self->{unread}, 2;
    return decode_json($text);
}

sub order {
    my ($self, $method, %parameters) = @_;
    my $id = ++$self->{orders};
    syswrite $self->{to}, encode_json({ id => $id, method => $method, params => \%parameters,
        $self->{session} ? (sessionId => $self->{session}) : () }) . "\0" or die "Chromium has ended\n";
    while (my $message = $self->message) {
        push @{ $self->{console} }, encode_json($message->{params})
            if ($message->{method} // '') =~ /^(Runtime\.consoleAPICalled|Runtime\.exceptionThrown|Log\.entryAdded)$/;
        next if ($message->{id} // 0) != $id;
        die "$method: $message->{error}{message}\n" if $message->{error};
        return $message->{result};
    }
}

# What an expression is worth on the page, once it is known.
sub value {
    my ($self, $expression) = @_;
    my $result = $self->order('Runtime.evaluate', expression => $expression, returnByValue => JSON::PP::true, awaitPromise => JSON::PP::true);
    die "$expression: " . encode_json($result->{exceptionDetails}) . "\n" if $result->{exceptionDetails};
    return $result->{result}{value};
}

# theme: light or dark.
sub open_page {
    my ($self, $url, $width, $theme) = @_;
    $self->order('Emulation.setDeviceMetricsOverride', width => $width, height => 800, deviceScaleFactor => 1, mobile => JSON::PP::false);
    $self->order('Emulation.setEmulatedMedia', features => [ { name => 'prefers-color-scheme', value => $theme } ]);
    $self->order('Page.navigate', url => $url);
}

# The page above this element, in few colours: a quarter of the size.
sub picture {
    my ($self, $path, $end) = @_;
    my ($width, $height) = @{ $self->value("[innerWidth, Math.floor($end.getBoundingClientRect().top)]") };
    my $shot = $self->order('Page.captureScreenshot', captureBeyondViewport => JSON::PP::true,
        clip => { x => 0, y => 0, width => $width, height => $height, scale => 1 });
    PgHaCluster::write_file($path, decode_base64($shot->{data}));
    my ($status, undef, $error) = PgHaCluster::run_command(30, qw(pngquant --force --speed 1 --strip --ext .png 48), $path);
    die "pngquant: $error\n" if $status != 0;
}

# What the console has got since the last time.
sub console {
    my ($self) = @_;
    $self->value('0');    # all of before has come by then
    return splice @{ $self->{console} };
}

1;
