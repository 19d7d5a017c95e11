# SPDX-License-Identifier: PostgreSQL
#
# The dashboard in Chromium. It shows the server's verdict, never shows old data as current, and finds a repaired
# cluster. For what three servers of this release cannot show, the test edits their answers inside the browser.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaBrowser;
use PgHaCluster;
use PgHaTimeouts qw(scaled);
use Test::More;

plan skip_all => 'there is no chromium' if !grep { -x "$_/chromium" } split /:/, $ENV{PATH};

my $cluster = PgHaCluster->new(http => 1, nodes => [qw(db1 db2 db3)], limit => 600);
$cluster->start_all;
my $browser = PgHaBrowser->new($cluster->dir);
my $healthy = 'Clients can write. The cluster is healthy.';

# An expression fails while the page loads or moves, so an error only means "not yet".
sub page_until {
    my ($condition, $what) = @_;
    my $error;
    my $check = sub { my $holds = eval { $browser->value($condition) }; $error = $@; return $holds; };
    return pass($what) if $cluster->keep_checking(scaled(60), $check);
    my $text = eval { $browser->value('location.href + "\n" + document.body.innerText') } // $@;
    return $cluster->give_up("waited in vain: $what\n$condition\n$error\n" . $text =~ s/[^\n -~]/ /gr);
}

sub text_of { my ($id) = @_; return "document.getElementById('$id').textContent"; }

sub shows {
    my ($id, $text) = @_;
    return page_until(text_of($id) . ".includes('$text')", "#$id shows: $text");
}

sub banner_tone { return $browser->value(q{document.getElementById('verdict').classList[1]}); }

sub open_on {
    my ($name) = @_;
    my $node = $cluster->node($name);
    $browser->open_page("http://$node->{host}:$node->{http_port}/ui", 1360, 'light');
    shows(subtitle => "as $name sees it");
    return shows(verdict => $healthy);
}

# The member has only these settings of its own from now on.
sub configure {
    my ($name, %settings) = @_;
    $cluster->write_node_settings($name, %settings);
    return kill 'HUP', $cluster->postmaster($name);
}

# The statements change `doc`, each answer for this path, until the next call or the next page.
sub edit_answers {
    my ($path, $statements) = @_;
    return $browser->value(<<~"END");
        window.realFetch ??= window.fetch;
        window.fetch = async (url, options) => {
            const answer = await window.realFetch(url, options);
            if (!url.startsWith('$path')) return answer;
            const doc = await answer.json();
            $statements;
            return new Response(JSON.stringify(doc));
        }; 0
        END
}

# The number of elements that have green text, a green line or a meter, and that no filter turns gray.
sub green_elements {
    return $browser->value(<<~'END');
        (() => {
            const isGray = e => e && (getComputedStyle(e).filter === 'grayscale(1)' || isGray(e.parentElement));
            return [...document.querySelectorAll('.good, #topology path, meter')].filter(e => !isGray(e)).length;
        })()
        END
}

# -- the verdict is the server's
open_on('db1');
is(banner_tone(), 'good', 'the banner of a healthy cluster is green');
for my $names ([qw(db2 db3)], [qw(db3 db2)]) {
    my ($low, $high) = @$names;
    configure($low, 'pg_ha.failover_priority' => 50);
    configure($high);
    shows(verdict => "If db1 failed now, $high would take over");
}
configure('db3');

configure('db1', default_transaction_read_only => 'on');
shows(verdict => 'Clients cannot write');
is(banner_tone(), 'bad', 'the banner is red if the primary is read-only');
configure('db1');
shows(verdict => 'Clients can write');

configure('db2', recovery_min_apply_delay => "'2s'");
shows(members => 'delayed by 2 s');
configure('db2');
page_until('!' . text_of('members') . q{.includes('delayed')}, 'the mark goes with the delay');

edit_answers('/pg_ha', q{doc.health = 'degraded'; doc.members.find(m => m.name === 'db2').problem = 'has <i>x</i>'});
shows(problems => 'db2: has <i>x</i>');
shows(verdict => 'Clients can write. The cluster is degraded.');
is(banner_tone(), 'warn', 'the banner of a degraded cluster is not green');
is($browser->value(q{document.querySelectorAll('i').length}), 0, 'markup in a problem stays text');

edit_answers('/pg_ha',
    'delete doc.health; delete doc.writable; delete doc.successor; doc.members.forEach(m => delete m.problem)');
shows(title => 'Health unknown');
is($browser->value(q{document.querySelectorAll('#verdict.good, #members .good, #topology .good').length}), 0,
    'with the document of release 1.6, no member is green');
unlike($browser->value(q{document.body.innerText.replace(document.getElementById('events').innerText, '')}),
    qr/undefined|is healthy|can write/, 'and the page claims nothing, apart from its dated events');

# -- the charts, with 15 members
edit_answers('/samples', <<~'END');
    window.refreshes = (window.refreshes ?? 0) + 1;
    for (const sample of doc.samples)
        for (let n = 1; n <= 12; n++) sample.members[`<i>replica_in_another_zone_${n}</i>`] = doc.series.map(() => n)
    END
shows(legend => '<i>replica_in_another_zone_12</i>');
is($browser->value(q{document.querySelectorAll('figure:first-child .key').length}), 15, 'a chart lists all members');
is($browser->value(<<~'END'), 0, 'no entry of a legend is cut off');
    [...document.querySelectorAll('.key')].filter(key => {
        const [inner, outer] = [key, key.parentElement].map(element => element.getBoundingClientRect());
        return inner.right > outer.right + 1 || inner.bottom > outer.bottom + 1 || key.scrollWidth > inner.width + 1;
    }).length
    END
for my $theme (qw(dark light)) {
    $browser->order('Emulation.setEmulatedMedia', features => [ { name => 'prefers-color-scheme', value => $theme } ]);
    page_until("matchMedia('(prefers-color-scheme: $theme)').matches", "the page is $theme");
    cmp_ok($browser->value(<<~'END'), '>=', 4.5, "the legends have enough contrast in $theme mode");
        Math.min(...[...document.querySelectorAll('.key, #legend span')].map(key => {
            const linear = value => value <= 0.04045 ? value / 12.92 : ((value + 0.055) / 1.055) ** 2.4;
            const [a, b] = [getComputedStyle(key).color, getComputedStyle(key.closest('figure, body')).backgroundColor]
                .map(color => color.match(/\d+/g).map(value => linear(value / 255)))
                .map(([red, green, blue]) => 0.2126 * red + 0.7152 * green + 0.0722 * blue + 0.05);
            return Math.max(a / b, b / a);
        }))
        END
}

my $caption = q{document.querySelector('figcaption').textContent};
my $pointed = $browser->value(<<~"END");
    for (const canvas of document.querySelectorAll('figure:first-child canvas')) {
        const box = canvas.getBoundingClientRect();
        canvas.dispatchEvent(new MouseEvent('mousemove', { clientX: box.right - 14, clientY: box.top + 40 }));
    }
    window.refreshes = 0;
    $caption
    END
like($pointed, qr/\d\d:\d\d:\d\d/, 'a chart shows the time under the pointer');
page_until('window.refreshes >= 2', 'the charts are refreshed');
is($browser->value($caption), $pointed, 'the time and the values under the pointer stay');
is(join("\n", $browser->console), '', "the browser's console is empty");

# -- a switchover
open_on('db3');
$cluster->switch_over('db1', 'db3');
shows(title => 'db3 is the primary');
shows(failover => 'Last switchover: db1 to db3');

# -- a total outage
open_on($cluster->wait_whole(120));
cmp_ok(green_elements(), '>', 0, 'the page has green elements before the outage');
$cluster->power_off;
shows(verdict => 'This server does not answer');
unlike($browser->value('document.title + ' . text_of('title')), qr/db\d/, 'the tab and the heading name no primary');
is(green_elements(), 0, 'nothing is green');
page_until(text_of('subtitle') . '.match(/is from (\d+) s ago/)[1] >= 4', 'the age of the data grows');
$cluster->launch($_) for $cluster->names;
my $primary = $cluster->wait_whole(120);
shows(verdict => $healthy);

# -- the members that were unreachable in the last answer repair the cluster
open_on($primary);
$browser->value(<<~'END');
    document.getElementById('range').value = '300';
    document.getElementById('range').dispatchEvent(new Event('change'))
    END
my @standbys = grep { $_ ne $primary } $cluster->names;
$cluster->power_off(@standbys);
page_until(q{[...document.querySelectorAll('[data-label=Role]')].filter(c => c.textContent === 'unreachable').length}
    . ' === 2', 'both standbys are unreachable');
shows(verdict => 'Clients cannot write');
$cluster->power_off($primary);
shows(verdict => 'This server does not answer');
$cluster->launch($_) for @standbys;
shows(title => $cluster->wait_primary(@standbys) . ' is the primary');
shows(verdict => 'Clients can write. The cluster is degraded.');
shows(problems => "$primary: ");
is($browser->value(q{document.getElementById('range').value}), 300, 'the range of the charts has survived the move');
is(join("\n", grep {/exceptionDetails/} $browser->console), '', 'no script has failed');

$browser->leave;
done_testing();
