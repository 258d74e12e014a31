"""A preprocessor for mdBook, which otherwise cannot link to anything outside docs/.

Pages such as COMPAT.md move into the site. A link to a file that is not in the site becomes plain text.
"""

import json
import re
import sys
from collections.abc import Iterator
from os.path import dirname, join, normpath, relpath
from pathlib import Path
from typing import TypedDict

LINK = re.compile(r"\[([^\[\]]*)\]\(([^)#:]+)(#[^)]*)?\)")


class Chapter(TypedDict):
    """A page, as mdBook passes it in JSON."""

    name: str
    content: str
    path: str
    source_path: str
    number: list[int] | None
    sub_items: list[Item]
    parent_names: list[str]


# The other items of a book are separators and the titles of parts.
Item = dict[str, Chapter] | dict[str, str] | str


def chapters(items: list[Item]) -> Iterator[Chapter]:
    for item in items:
        if isinstance(item, dict) and isinstance(chapter := item.get("Chapter"), dict):
            yield chapter
            yield from chapters(chapter["sub_items"])


def decisions(docs: Path, parent: Chapter) -> Iterator[Item]:
    """The decisions have their own index, so SUMMARY.md does not list them."""
    for file in sorted((docs / "decisions").glob("*.md")):
        if file.name != "README.md":
            text, path = file.read_text(encoding="utf-8"), f"decisions/{file.name}"
            page = Chapter(
                name=text.splitlines()[0].removeprefix("# "),
                content=text,
                path=path,
                source_path=path,
                number=None,
                sub_items=[],
                parent_names=[parent["name"]],
            )
            yield {"Chapter": page}


def place(source: str) -> str:
    """The path in the site of a page whose source is relative to docs/."""
    return source.replace("../", "project/").replace("README.md", "index.md")


def relink(source: str, text: str, sources: set[str]) -> str:
    def replace(link: re.Match[str]) -> str:
        target = normpath(join("docs", dirname(source), link[2]))
        target = relpath(target, "docs")
        if target not in sources and not target.startswith("images/"):
            return link[1]
        return f"[{link[1]}]({relpath(place(target), dirname(place(source)) or '.')}{link[3] or ''})"

    # Every second piece is a code block.
    pieces = text.split("```")
    pieces[::2] = [LINK.sub(replace, piece) for piece in pieces[::2]]
    return "```".join(pieces)


def main() -> None:
    context, book = json.load(sys.stdin)
    for chapter in list(chapters(book["items"])):
        if chapter["path"] == "decisions/README.md":
            chapter["sub_items"] = list(decisions(Path(context["root"], "docs"), chapter))
    sources = {chapter["path"] for chapter in chapters(book["items"])}
    for chapter in chapters(book["items"]):
        chapter["content"] = relink(chapter["path"], chapter["content"], sources)
        chapter["path"] = place(chapter["path"])
    json.dump(book, sys.stdout)


# mdBook first asks with arguments whether a renderer is supported.
if len(sys.argv) == 1:
    main()
