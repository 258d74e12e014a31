"""A preprocessor for mdBook, which otherwise cannot link to anything outside docs/.

Pages such as COMPAT.md move into the site. A link to a file that is not in the site becomes plain text.
"""

import json
import re
import sys
from os.path import dirname, join, normpath, relpath
from pathlib import Path

LINK = re.compile(r"\[([^\[\]]*)\]\(([^)#:]+)(#[^)]*)?\)")


def chapters(items):
    for item in items:
        if "Chapter" in item:
            yield item["Chapter"]
            yield from chapters(item["Chapter"]["sub_items"])


def decisions(docs, parent):
    """The decisions have their own index, so SUMMARY.md does not list them."""
    for file in sorted((docs / "decisions").glob("*.md")):
        if file.name != "README.md":
            text, path = file.read_text(encoding="utf-8"), f"decisions/{file.name}"
            page = {"name": text.splitlines()[0].removeprefix("# "), "content": text, "path": path, "source_path": path}
            yield {"Chapter": page | {"number": None, "sub_items": [], "parent_names": [parent["name"]]}}


def place(source):
    """The path in the site of a page whose source is relative to docs/."""
    return source.replace("../", "project/").replace("README.md", "index.md")


def relink(source, text, sources):
    def replace(link):
        target = normpath(join("docs", dirname(source), link[2]))
        target = relpath(target, "docs")
        if target not in sources and not target.startswith("images/"):
            return link[1]
        return f"[{link[1]}]({relpath(place(target), dirname(place(source)) or '.')}{link[3] or ''})"

    # Every second piece is a code block.
    pieces = text.split("```")
    pieces[::2] = [LINK.sub(replace, piece) for piece in pieces[::2]]
    return "```".join(pieces)


def main():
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
