# SPDX-License-Identifier: PostgreSQL
#
# The hooks of MkDocs for scripts/manual. The site has the layout of the repository, so each link works in both. The
# pages stay in GitHub's Markdown, and docs/README.md is the only list of them.
import json
import posixpath
import re
import sys
from html import escape, unescape
from html.parser import HTMLParser
from itertools import cycle
from pathlib import Path
from typing import Any, Iterator, Optional
from urllib.parse import unquote, urlsplit

from mkdocs.structure.files import File, Files

ROOT = Path(__file__).resolve().parents[2]
THEME = Path(__file__).resolve().parent / "theme"
INDEX = "docs/README.md"
FOR_DEVELOPERS = "For developers"  # a heading of the index
LINK = re.compile(r"\[([^]]+)\]\(([^)\s]+)\)")
HEADING = re.compile(r'<h([1-6]) id="([^"]*)">(.*?)</h\1>', re.S)
COMMENT = re.compile(r'<span class="c1?">[^<]*</span>$')  # as Pygments marks it, at the end of a line

search_index: list[dict[str, Any]] = []  # theme/search.js describes its entries


def target_of(page: str, link: str) -> str:
    """Returns the path, from the top of the tree or the site, at which a relative link of this page points."""
    path = unquote(urlsplit(link).path)
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), path)) if path else page


def pages_in(text: str) -> list[dict[str, str]]:
    return [{title: target_of(INDEX, link)} for title, link in LINK.findall(text) if "#" not in link]


def navigation() -> list[dict[str, Any]]:
    """Returns the pages that the index recommends first, a section for each subject, and one for developers."""
    for_users, _, for_developers = (ROOT / INDEX).read_text("utf-8").partition(f"## {FOR_DEVELOPERS}\n")
    first = [{"Overview": "README.md"}, {"All pages": INDEX}]
    sections: list[dict[str, Any]] = []
    for row in re.findall(r"^\| (.*) \|$", for_users, re.M):
        subject = row.split(" | ")[0]
        if LINK.match(subject):
            first += pages_in(row)
        elif pages_in(row):
            sections.append({subject: pages_in(row)})
    return [{"Start here": first}, *sections, {FOR_DEVELOPERS: pages_in(for_developers)}]


def github_anchor(heading: str, _separator: str) -> str:
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


def on_config(config: Any) -> None:
    release = re.findall(r"^default_version = '(.+)'", (ROOT / "pg_ha.control").read_text("utf-8"), re.M)[0]
    config["site_name"] += f" {release}"
    config["nav"] = navigation()
    config["mdx_configs"]["toc"]["slugify"] = github_anchor


def is_of_theme(path: Path) -> bool:
    """The theme's own search is not used, so the site needs none of its files."""
    is_for_search = "lunr" in path.parts or "workers" in path.parts
    return path.is_relative_to(THEME) or not (path.is_relative_to(ROOT) or is_for_search)


def on_files(files: Files, config: Any) -> Files:
    """Returns the theme's files, the pages of the navigation, and each file that they link to."""
    sections = [pages for section in config["nav"] for pages in section.values()]
    paths = {path for pages in sections for page in pages for path in page.values()}
    unlisted = sorted({page.relative_to(ROOT).as_posix() for page in ROOT.glob("docs/**/*.md")} - paths)
    if unlisted:
        sys.exit(f"{INDEX} does not list {', '.join(unlisted)}")
    for page in list(paths):
        paths.update(target_of(page, link) for _, link in LINK.findall((ROOT / page).read_text("utf-8")))
    theme = [file for file in files if is_of_theme(Path(file.abs_src_path or ""))]
    own = [File(path, str(ROOT), config["site_dir"], False) for path in sorted(paths) if (ROOT / path).is_file()]
    return Files(theme + own)


def with_wide_lists(lines: list[str]) -> Iterator[str]:
    """Python-Markdown needs four spaces for each level of a list, and an empty line after an item with paragraphs."""
    levels: list[int] = []  # the column at which the text of each open item begins
    is_code = has_paragraphs = False
    for line in lines:
        text = line.lstrip(" ")
        column = len(line) - len(text)
        while text and not is_code and levels and column < levels[-1]:
            levels.pop()
        marker = None if is_code else re.match(r"(-|\d+\.) ", text)
        is_fence = text.startswith("```")
        if (marker and has_paragraphs) or (is_fence and not is_code):
            yield ""
        yield "    " * len(levels) + line[levels[-1] if levels else 0:]
        has_paragraphs = not marker and (has_paragraphs or is_fence or not text)
        is_code ^= is_fence
        if marker:
            levels.append(column + marker.end())


def on_page_markdown(markdown: str, **_: Any) -> str:
    return "\n".join(with_wide_lists(markdown.split("\n")))


def text_of(html: str) -> str:
    return unescape(re.sub(r'<a class="headerlink".*?</a>|<[^>]*>', "", html))


def line_of(html: str) -> str:
    return " ".join(text_of(html).split())


def with_whole_names(html: str) -> str:
    """A browser may break a line after any hyphen, which would turn --pool-size into two options."""
    name = r"<[^>]*>|&#?\w+;|([\w.]*-[\w.-]*)"
    return re.sub(name, lambda found: f'<span class="name">{found[1]}</span>' if found[1] else found[0], html)


def commands_in(lines: list[str], language: str) -> Iterator[list[str]]:
    """Returns the lines of each command. A comment on a line of its own belongs to the command below it."""
    command: list[str] = []
    for line, following in zip(lines, [*lines[1:], ""]):
        command.append(line)
        code = text_of(COMMENT.sub("", line)).strip()
        if language == "sql":
            is_complete = code.endswith(";") and text_of("".join(command)).count("$$") % 2 == 0
        else:
            is_continued = re.match(r"\s|(done|fi|esac|else)\b|[})]", text_of(following))
            is_complete = bool(code) and not code.endswith(("\\", "|", "&&")) and not is_continued
        if is_complete:
            yield command
            command = []
    if command:
        yield command


def with_comment_first(command: list[str]) -> list[str]:
    comment = COMMENT.search(command[-1])
    if not comment or COMMENT.fullmatch(command[-1]):
        return command
    code = re.sub(r'(<span class="w">\s*</span>|\s)+$', "", command[-1][:comment.start()])
    return [comment[0], *command[:-1], code]


def parts_of(lines: list[str], language: str) -> list[list[str]]:
    """Splits a block into the parts that get a copy button each, because a comment often names another host. A comment
    on a line of its own begins a part. Outside such a part, a command with a comment at its end stands alone."""
    parts: list[list[str]] = []
    is_open = is_under_comment = False
    for command in commands_in([line for line in lines if line], language):
        has_comment_above = bool(COMMENT.fullmatch(command[0]))
        is_under_comment |= has_comment_above
        stands_alone = bool(COMMENT.search(command[-1])) and not is_under_comment
        if has_comment_above or stands_alone or not is_open:
            parts.append([])
        parts[-1] += with_comment_first(command)
        is_open = not stands_alone
    return parts


def code_block(block: re.Match[str]) -> str:
    """Lets the lines of commands and settings wrap. A sample of output keeps its columns. Neither that nor a synopsis,
    which lists alternatives, gets a copy button."""
    language, html = block[1], block[2].rstrip("\n")
    if language == "text":
        return f'<div class="highlight"><pre class="output" tabindex="0">{html}</pre></div>'
    lines = html.replace('<span class="w"></span>', "").split("\n")
    is_synopsis = language == "sh" and re.search(r" \[(-|[A-Z]{2})", text_of(html))
    result = ""
    for part in parts_of(lines, language) if language in ("sh", "sql") else [lines]:
        # An interactive zsh takes no comments.
        copied = [line for line in part if language != "sh" or not COMMENT.fullmatch(line)]
        text = escape(text_of("\n".join(copied)).strip("\n"))
        shown = "".join(f'<span class="line">{with_whole_names(line)}\n</span>' for line in part)
        button = f'<button class="copy" type="button" data-clipboard-text="{text}">Copy</button>'
        result += f'<div class="part">{"" if is_synopsis else button}<pre>{shown}</pre></div>'
    return f'<div class="highlight">{result}</div>'


def inline_code(code: re.Match[str]) -> str:
    """A long path or list may break between its names."""
    html = re.sub(r"(?<=\w)([,/=])(?=\w)|(?<=\w)(?=[{(]\w)", r"\1<wbr>", code[1])
    return f"<code>{with_whole_names(html)}</code>"


def with_entry_links(html: str, section: str) -> str:
    """Gives a link of its own to each table row or list item that defines an option, a command or a message."""
    taken: set[str] = set()

    def linked(entry: re.Match[str]) -> str:
        first_name = re.findall(r"<code>(?!-\w<)(.*?)</code>|$", entry["subject"], re.S)[0]  # not a short option
        name = "-".join(re.findall(r"[a-z0-9_.]+", text_of(first_name)) or re.findall(r"\w+", text_of(first_name)))
        if not name or name in taken:
            return entry[0]
        taken.add(name)
        link = f'<a class="headerlink" href="#{section}:{name}" title="Permanent link">&para;</a>'
        return f'<{entry["tag"]} id="{section}:{name}">{entry["start"]}{entry["subject"]}{entry["rest"]}{link}'

    code = r"(?:<a [^>]*>)?<code>[^<]*</code>(?:</a>)?"
    row = rf"<(?P<tag>tr)>(?P<start>\s*<td[^>]*>)(?P<subject>{code})(?P<rest>.*?)(?=</td>)"
    item = rf"<(?P<tag>li)>(?P<start>\s*(?:<p>)?)(?P<subject>{code}(?:,\s{code})*)"
    item += r"(?P<rest>(?::|\s\().*?)(?=</p>|</li>|<[ou]l>)"
    return re.sub(item, linked, re.sub(row, linked, html, flags=re.S), flags=re.S)


def with_column_names(table: re.Match[str]) -> str:
    """A phone shows the cells of a row below each other, each with the name of its column. An empty first cell means
    the same as the one above it, which a phone has to repeat."""
    names = [escape(line_of(name)) for name in re.findall(r"<th\b[^>]*>(.*?)</th>", table[0], re.S)]
    result, *cells = table[0].split("<td")
    subject = ""
    for (column, name), cell in zip(cycle(enumerate(names)), cells):
        text = escape(line_of(f"<td{cell}"))
        if column == 0:
            subject = text or subject
        repeated = f' data-above="{subject}"' if column == 0 and not text else ""
        result += f'<td data-column="{name}"{repeated}{cell}'
    return result


def passages_of(html: str) -> Iterator[dict[str, Any]]:
    """Returns the paragraphs, list items, table rows and code blocks of a section, for the search."""
    html = re.sub(r"<thead>.*?</thead>", "", html, flags=re.S)
    for passage in re.split(r"(?=<(?:p|li|tr|pre)\b)", re.sub(r"(<li[^>]*>)\s*<p>", r"\1", html)):
        anchor = re.match(r'<\w+ id="([^"]*)"', passage)
        subject = re.match(r"<tr.*?</td>|<li id=.*?</code>(?:</a>)?(?=:|\s\()", passage, re.S)
        quotes = [] if passage.startswith("<pre") else re.findall(r"<code>(.*?)</code>", passage, re.S)
        text = line_of(re.sub(r"</td>\s*(?=<td)", " – ", passage))
        if text:
            yield {"text": text, "quotes": [line_of(quote) for quote in quotes],
                   "subject": line_of(subject[0]) if subject else "", "anchor": anchor[1] if anchor else ""}


def on_page_content(html: str, page: Any, **_: Any) -> str:
    """Adds the page's sections to the search, and makes its tables and commands fit a narrow column."""
    is_searched = page.file.src_uri != INDEX and all(section.title != FOR_DEVELOPERS for section in page.ancestors)
    titles: dict[int, str] = {}  # of the open sections, by level
    sections = re.split(r"(?=<h[1-6] id=)", html)
    for number, section in enumerate(sections):
        heading = HEADING.match(section)
        if not heading:
            continue
        level, anchor = int(heading[1]), heading[2]
        titles = {above: title for above, title in titles.items() if above < level} | {level: text_of(heading[3])}
        sections[number] = with_entry_links(section, anchor)
        if is_searched:
            search_index.append({"page": page.url, "anchor": anchor, "titles": list(titles.values()),
                                 "passages": list(passages_of(sections[number][heading.end():]))})
    html = re.sub(r"<table>.*?</table>", with_column_names, "".join(sections), flags=re.S)
    block = r'<div class="(?:language-(\S+) )?highlight"><pre><span></span><code>(.*?)</code></pre></div>'
    return re.sub(r"<code>(.*?)</code>", inline_code, re.sub(block, code_block, html, flags=re.S), flags=re.S)


class References(HTMLParser):
    """What a page of the site defines, links to and loads."""

    def __init__(self, page: Path) -> None:
        super().__init__()
        self.anchors: set[Optional[str]] = {""}
        self.addresses: list[tuple[str, str]] = []  # with their tags
        self.feed(page.read_text("utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, Optional[str]]]) -> None:
        self.anchors.update(value for name, value in attrs if name == "id")
        self.addresses += [(tag, value) for name, value in attrs if name in ("href", "src") and value]


def broken_links(site: Path) -> Iterator[str]:
    pages = {page.relative_to(site).as_posix(): References(page) for page in sorted(site.rglob("*.html"))}
    for page, references in pages.items():
        for tag, address in references.addresses:
            parts = urlsplit(address)
            target = target_of(page, address)
            if parts.scheme or parts.netloc:
                if tag != "a":
                    yield f"{page} loads {address} from another host"
            elif not ((site / target).is_file() or (site / target / "index.html").is_file()):
                yield f"{page} links to {address}, which the site lacks"
            elif target in pages and unquote(parts.fragment) not in pages[target].anchors:
                yield f"{page} links to {address}, but that page has no such heading"


def on_post_build(config: Any) -> None:
    site = Path(config["site_dir"])
    (site / "404.html").unlink()  # its links need the site's address
    # A script, unlike JSON, also loads from a directory without a web server.
    (site / "search-index.js").write_text(f"window.manualSections = {json.dumps(search_index)};\n", "utf-8")
    errors = list(broken_links(site))
    if errors:
        sys.exit("\n".join(errors))
