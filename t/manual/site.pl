# SPDX-License-Identifier: PostgreSQL
#
# The site of scripts/manual in Chromium. Its search finds what an administrator asks for, and each message of the
# troubleshooting page. Commands and tables can be read at a desktop's width and at a phone's.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use File::Basename qw(dirname);
use File::Temp qw(tempdir);
use JSON::PP;
use List::Util qw(any head pairs uniq);
use PgHaBrowser;
use PgHaCluster;
use PgHaManual;
use PgHaProcesses qw(become_subreaper);
use PgHaTimeouts qw(scaled);
use Test::More;
use Time::HiRes qw(sleep time);

plan skip_all => 'there is no chromium' if !grep { -x "$_/chromium" } split /:/, $ENV{PATH};
plan skip_all => 'there is no mkdocs' if !-x '/usr/bin/mkdocs';

my ($desktop, $phone) = (1440, 390);
my $dir = tempdir('pg_ha-site-XXXXXX', DIR => $ENV{PG_HA_TMP} // '/tmp', CLEANUP => 1);
my $site = "$dir/site";
my ($status, undef, $error) = PgHaCluster::run_command(scaled(120), "$FindBin::Bin/../../scripts/manual", $site);
die "scripts/manual: $error\n" if $status != 0;
my $troubleshooting = PgHaCluster::from_tree('docs/troubleshooting.md');
my ($release) = PgHaCluster::read_file("$FindBin::Bin/../../pg_ha.control") =~ /^default_version = '(.+)'/m;

# Chromium refuses root.
PgHaCluster::run_command(scaled(60), qw(chown -R postgres), $site) if $> == 0;
become_subreaper();
PgHaCluster::drop_root($dir);
my $browser = PgHaBrowser->new($dir);
END { local $?; chdir '/'; $browser->leave if $browser; }

sub quoted { my ($text) = @_; return JSON::PP->new->allow_nonref->encode($text); }

# An expression fails while the page loads, so an error only means "not yet".
sub wait_for {
    my ($condition) = @_;
    my $end = time + scaled(60);
    until (eval { $browser->value($condition) }) {
        die "waited in vain for $condition\n$@\n" if time > $end;
        sleep 0.05;
    }
    return;
}

# The window is low, so that there is little to paint.
sub resize {
    my ($width) = @_;
    $browser->order('Emulation.setDeviceMetricsOverride',
        width => $width, height => 100, deviceScaleFactor => 1, mobile => JSON::PP::false);
    return wait_for("innerWidth === $width");
}

sub load_by {
    my ($action) = @_;
    $browser->value('window.isLeft = true');
    $action->();
    return wait_for(q{!window.isLeft && document.readyState === 'complete'});
}

sub visit {
    my ($page, $width) = @_;
    resize($width);
    return load_by(sub { $browser->order('Page.navigate', url => "file://$site/$page") });
}

sub press {
    my ($key) = @_;
    my %event = (key => $key, windowsVirtualKeyCode => { Tab => 9, Enter => 13, '/' => 191 }->{$key});
    $browser->order('Input.dispatchKeyEvent', type => 'keyDown', %event, $key eq 'Enter' ? (text => "\r") : ());
    return $browser->order('Input.dispatchKeyEvent', type => 'keyUp', %event);
}

# ---- the search ----

sub open_search {
    my ($page) = @_;
    visit($page, $desktop);
    press('/');
    return wait_for(q{document.getElementById('search').open && !document.getElementById('search-status').textContent});
}

# Types the query over the previous one. Returns the hits as PAGE#SECTION; an entry's anchor begins with its section's.
sub hits {
    my ($query) = @_;
    $browser->value('document.activeElement.select()');
    $browser->order('Input.insertText', text => $query);
    my $links = $browser->value(q{[...document.querySelectorAll('#hits a')].map(link => link.href)});
    return map { s{^file://\Q$site\E/}{}r =~ s/:.*//r } @$links;
}

# The place is a page, or PAGE#SECTION.
sub is_found {
    my ($query, $place) = @_;
    return any {/^\Q$place\E(?:#|$)/} head 3, hits($query);
}

sub finds {
    my ($query, $place) = @_;
    return ok(is_found($query, $place), qq{"$query" finds $place}) || diag(join "\n", 'hits:', head 5, hits($query));
}

# A message is inline code with several words that is no command, a code of pg_ha in a row's first cell or after
# "defect" or "event", or an SQLSTATE.
sub messages_in {
    my ($section) = @_;
    my $text = $section =~ s/^ *```.*?^ *```//msgr;
    my $command = qr/^(?:pg_hactl|journalctl|systemctl|nc|vacuumdb|[A-Z]{2,}) /;
    my @phrases = grep { / / && !/$command/ } map {s/\s+/ /gr} $text =~ /`([^`]+)`/g;
    my @codes = map {/`([a-z]+_[a-z_]+)`/g} $text =~ /^\| ([^|]*)\|(?!.*\n\|-)/mg, $text =~ /(?:defect|event)\s+(\S+)/g;
    return uniq @phrases, @codes, $text =~ /\b(SQLSTATE \w{5})\b/g;
}

my @messages;
for my $section (pairs PgHaManual::sections($troubleshooting)) {
    my ($heading, $text) = @$section;
    my $anchor = lc($heading) =~ s/[^\w -]//gr =~ tr/ /-/r;
    push @messages, map { [ $_, "docs/troubleshooting.html#$anchor" ] } messages_in("$heading\n$text");
}
cmp_ok(scalar @messages, '>=', 20, 'the troubleshooting page has messages');

open_search('docs/reference/files.html');
finds('point-in-time recovery', 'docs/restore.html');
finds('replication lag', 'docs/monitoring.html');
finds('load balancing', 'docs/router.html');
finds('standby cluster', 'docs/following.html');
finds('pg_hactl failover', 'docs/reference/pg_hactl.html#failover');
finds('force failover', 'docs/failover.html#forced-failover');
finds('pg_ha.lease_dur', 'docs/reference/settings.html');
finds(@$_) for @messages;
my ($message, $place) = @{ $messages[0] };
finds("2027-01-09 06:00:00 UTC [4711] LOG:  pg_ha: $message (london, paris)", $place);
is_deeply([ hits('replication xylophone') ], [], 'a hit has all words of the query');
is_deeply([ grep {m{^(?:CONTRIBUTING|docs/(?:architecture|internals|protocol))}} hits('Raft') ], [],
    'the pages for developers are no hits');

hits('--max-backends');
load_by(sub { press('Enter') });
like($browser->value(q{document.querySelector(':target')?.innerText}), qr/^--max-backends /,
    'Enter goes to the first hit, which is the option itself');

my $index = PgHaCluster::read_file("$site/search-index.js");
unlink "$site/search-index.js" or die "unlink: $!\n";
PgHaCluster::write_file("$site/search-index.js", $index =~ s/\Q$message\E/another text/gr);
open_search('index.html');
ok(!is_found($message, $place), 'control: a message that the index lacks is not found');

# ---- the layout ----

# Returns what makes the page hard to read. A word is broken if its characters lie on more than one line.
my $layout_problems = <<'END';
(() => {
    const problems = [];
    const isCut = element => element.scrollWidth > element.clientWidth + 1;
    const start = element => element.textContent.trim().replace(/\s+/g, ' ').slice(0, 60);
    if (isCut(document.documentElement)) problems.push('the page scrolls sideways');
    for (const table of document.querySelectorAll('article table')) {
        if (isCut(table) || isCut(table.closest('.md-typeset__scrollwrap') ?? table))
            problems.push(`a table is wider than the column: ${start(table)}`);
    }
    for (const command of document.querySelectorAll('article pre:not(.output)')) {
        if (isCut(command)) problems.push(`a command is wider than the column: ${start(command)}`);
    }
    for (const code of document.querySelectorAll('article table code')) {
        const texts = document.createTreeWalker(code, NodeFilter.SHOW_TEXT);
        for (let text; (text = texts.nextNode());) {
            for (const word of text.data.matchAll(/[\w.-]+/g)) {
                const range = new Range();
                range.setStart(text, word.index);
                range.setEnd(text, word.index + word[0].length);
                const lines = new Set([...range.getClientRects()].filter(box => box.width).map(box => box.top));
                if (lines.size > 1) problems.push(`a name breaks: ${word[0]}`);
            }
        }
    }
    return problems;
})()
END

sub layout_problems { return join "\n", @{ $browser->value($layout_problems) }; }

sub add_style {
    my ($rules) = @_;
    my $style = q{document.head.appendChild(document.createElement('style'))};
    return $browser->value("$style.append(" . quoted($rules) . ')');
}

# To load each page would take 20 s of CPU time. The pages differ only in their article, so this puts a page's article
# into the open page, and wraps its tables as the theme's script does.
sub show_article {
    my ($page) = @_;
    my ($article) = PgHaCluster::read_file("$site/$page") =~ m{<article[^>]*>(.*)</article>}s or die "$page is empty\n";
    utf8::decode($article);
    $article =~ s{(?=<table>)}{<div class="md-typeset__scrollwrap"><div class="md-typeset__table">}g;
    $article =~ s{</table>\K}{</div></div>}g;
    my $directory = dirname("$site/$page");
    $article =~ s{<img [^>]*src="\K}{file://$directory/}g;
    $browser->value(q{void (document.querySelector('article').innerHTML = } . quoted($article) . ')');
    return $browser->value(q{Promise.all([...document.images].map(image => image.decode()))});
}

my @pages = map {s{^\Q$site\E/}{}r} glob "$site/{,docs/,docs/*/}*.html";
cmp_ok(scalar @pages, '>=', 40, 'the site has pages');
for my $width ($desktop, $phone) {
    visit('docs/reference/sql.html', $width);
    is(layout_problems(), '', "a page that the browser has loaded can be read at $width px");
    for my $page (@pages) {
        show_article($page);
        is(layout_problems(), '', "$page can be read at $width px");
    }
}
is_deeply([ $browser->console ], [], 'no page has reported an error, or failed to load a file');

show_article('docs/troubleshooting.html');
add_style('article td code { display: inline-block; width: 4ch; overflow-wrap: anywhere !important; }');
like(layout_problems(), qr/a name breaks/, 'control: a name in a narrow column breaks');
add_style('article :is(pre, td) { white-space: pre !important; }');
like(layout_problems(), qr/$_/, "control: without wrapping, $_") for 'the page scrolls', 'a table is', 'a command is';

# ---- the buttons ----

sub tab_to {
    my ($selector) = @_;
    for (1 .. 100) {
        press('Tab');
        return 1 if $browser->value('document.activeElement.matches(' . quoted($selector) . ')');
    }
    return 0;
}

show_article('docs/reference/pg_hactl.html');
is($browser->value(q{document.querySelectorAll('.copy[data-clipboard-text*="[OPTION]"]').length}), 0,
    'a synopsis is not for copying');

visit('docs/install.html', $phone);
like($browser->value(q{document.querySelector('header').innerText}), qr/\Qpg_ha $release/,
    'the header has the release');
my $parts = $browser->value(q{[...document.querySelectorAll('.part')]
    .map(part => ({ shown: part.lastChild.textContent, copied: part.firstChild.dataset.clipboardText }))});
my ($create) = grep { $_->{shown} =~ /^# on db1.*\npg_hactl create$/ } @$parts;
is($create->{copied}, 'pg_hactl create', 'a command has its host above it, and a button of its own');
ok(tab_to('#open-menu'), 'Tab reaches the button of the menu');
press('Enter');
ok(tab_to('.md-sidebar--primary .md-nav__link'), 'and then the menu');

visit('docs/install.html', $desktop);
ok(tab_to('label[for=__nav_2]'), 'Tab reaches a section of the menu');
press('Enter');
ok(tab_to('#__nav_2 ~ nav a'), 'and after Enter, its pages');
$browser->value(q{document.querySelector('h1 .headerlink').focus()});    # as the link "Skip to content" does
ok(tab_to('.copy'), 'Tab reaches a copy button');
$browser->value(q{addEventListener('copy', ({ target }) => { window.copied = target.value; })});
press('Enter');
is($browser->value('window.copied'), $parts->[0]{copied}, 'which copies its commands');
done_testing();
