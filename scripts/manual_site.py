"""An mdBook preprocessor that makes links to files outside docs/ work on the site. docs/book.toml runs it.

Each such file becomes a page, so the site needs no URL of the repository, and shows the files of its own commit.
"""

import json
import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
DOCS = ROOT / "docs"
# Code is matched too, so that text in it which looks like a link stays unchanged.
CODE_OR_LINK = re.compile(r"^```.*?^```|`[^`]*`|\]\((?P<path>[^#:)\s]+)(?P<anchor>#[^)]*)?\)", re.M | re.S)
CONTENTS = DOCS / "SUMMARY.md"

Chapter = dict[str, Any]


def main() -> None:
    if sys.argv[1:2] == ["supports"]:
        return
    _context, book = json.load(sys.stdin)
    pages = {(DOCS / chapter["path"]).resolve(): chapter for chapter in chapters(book["items"])}
    # mdBook makes no page of the table of contents, but the README links to it.
    pages[CONTENTS] = new_chapter("Contents", site_path(CONTENTS), CONTENTS.read_text(encoding="utf-8"))

    linked: set[Path] = set()
    for file, chapter in pages.items():
        chapter["path"] = site_path(file)
        chapter["content"] = rewrite_links(file, chapter["content"], linked)

    files = sorted(file for file in linked - pages.keys() if not file.is_relative_to(DOCS))
    book["items"] += [{"Chapter": files_chapter(files)}, {"Chapter": pages[CONTENTS]}]
    json.dump(book, sys.stdout)


def chapters(items: list[Any]) -> Iterator[Chapter]:
    for item in items:
        if isinstance(item, dict) and "Chapter" in item:
            yield item["Chapter"]
            yield from chapters(item["Chapter"]["sub_items"])


def site_path(file: Path) -> str:
    """Returns the path of a file on the site, before mdBook replaces `.md` by `.html`."""
    if file == ROOT / "README.md":
        return "index.md"
    if file.is_relative_to(DOCS):
        return str(file.relative_to(DOCS))
    words = re.findall(r"\w+", str(file.relative_to(ROOT)).removesuffix(".md").lower())
    return f"repository/{'-'.join(words)}.md"


def rewrite_links(page: Path, text: str, linked: set[Path]) -> str:
    """Returns the text with the site's paths in its links, and adds the targets to `linked`."""

    def rewrite(match: re.Match[str]) -> str:
        if match["path"] is None:
            return match[0]
        target = (page.parent / match["path"]).resolve()
        if not target.is_file() or not target.is_relative_to(ROOT):
            sys.exit(f"{page} links to {match['path']}, which is no file of the repository; correct the link")
        linked.add(target)
        path = os.path.relpath(site_path(target), Path(site_path(page)).parent)
        return f"]({path}{match['anchor'] or ''})"

    return CODE_OR_LINK.sub(rewrite, text)


def files_chapter(files: list[Path]) -> Chapter:
    """Returns a chapter that lists the files, with a page for each."""
    chapter = new_chapter("Linked files", "linked-files.md", "# Linked files\n\n")
    for number, file in enumerate(files, 1):
        name = str(file.relative_to(ROOT))
        language = file.suffix.removeprefix(".") or "text"
        text = file.read_text(encoding="utf-8")
        page = new_chapter(name, site_path(file), f"# {name}\n\n`````{language}\n{text}\n`````\n")
        # The sidebar nests and folds chapters by the length of their numbers, which it does not show.
        page["number"] = [1, number]
        chapter["sub_items"].append({"Chapter": page})
        chapter["content"] += f"* [{name}]({site_path(file)})\n"
    return chapter


def new_chapter(name: str, path: str, content: str) -> Chapter:
    return {"name": name, "path": path, "content": content, "number": [1], "sub_items": [], "source_path": None, "parent_names": []}


if __name__ == "__main__":
    main()
