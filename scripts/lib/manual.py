# SPDX-License-Identifier: PostgreSQL
#
# The hooks of MkDocs for scripts/manual. The site has the layout of the repository, so each link works in both. The
# pages stay in GitHub's Markdown, and docs/README.md is the only list of them.
import posixpath
import re
import sys
from html.parser import HTMLParser
from pathlib import Path
from typing import Any, Iterator, Optional
from urllib.parse import unquote, urlsplit

from mkdocs.structure.files import File, Files

ROOT = Path(__file__).resolve().parents[2]
INDEX = "docs/README.md"
LINK = re.compile(r"\[([^]]+)\]\(([^)\s]+)\)")


def target_of(page: str, link: str) -> str:
    """Returns the path, from the top of the tree or the site, at which a relative link of this page points."""
    path = unquote(urlsplit(link).path)
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), path)) if path else page


def navigation() -> list[dict[str, Any]]:
    """Returns a section for each subject of the index, after the pages that it recommends first."""
    first = [{"Overview": "README.md"}, {"All pages": INDEX}]
    sections: list[dict[str, Any]] = []
    for row in re.findall(r"^\| (.*) \|$", (ROOT / INDEX).read_text("utf-8"), re.M):
        subject = row.split(" | ")[0]
        pages = [{title: target_of(INDEX, link)} for title, link in LINK.findall(row) if "#" not in link]
        if LINK.match(subject):
            first += pages
        elif pages:
            sections.append({subject: pages})
    return [{"Start here": first}, *sections]


def github_anchor(heading: str, _separator: str) -> str:
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


def on_config(config: Any) -> None:
    config["nav"] = navigation()
    config["mdx_configs"]["toc"]["slugify"] = github_anchor


def on_files(files: Files, config: Any) -> Files:
    """Returns the theme's files, the pages of the navigation, and each file that they link to."""
    sections = [pages for section in config["nav"] for pages in section.values()]
    paths = {path for pages in sections for page in pages for path in page.values()}
    unlisted = sorted({page.relative_to(ROOT).as_posix() for page in ROOT.glob("docs/**/*.md")} - paths)
    if unlisted:
        sys.exit(f"{INDEX} does not list {', '.join(unlisted)}")
    for page in list(paths):
        paths.update(target_of(page, link) for _, link in LINK.findall((ROOT / page).read_text("utf-8")))
    theme = [file for file in files if not Path(file.abs_src_path or "").is_relative_to(ROOT)]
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
    errors = list(broken_links(site))
    if errors:
        sys.exit("\n".join(errors))
