// Builds and updates elements. A string always becomes a text node, never markup.

/** @typedef {Node | string | false | null | undefined} Leaf */
/** @typedef {Leaf | Leaf[]} Child */
/** @typedef {Record<string, string | number | boolean | undefined | ((event: Event) => unknown)>} Attributes */
/** @template Tag @typedef {Tag extends keyof HTMLElementTagNameMap ? HTMLElementTagNameMap[Tag] : never} ElementOf */

/** @template {Element} E @param {E} element @param {string[]} classes @param {(Child | Attributes)[]} parts */
function fill(element, classes, parts) {
  element.classList.add(...classes.filter(Boolean));
  for (const part of parts.flat()) {
    if (!part) continue;
    if (typeof part === "string" || part instanceof Node) {
      element.append(part);
      continue;
    }
    for (const [name, value] of Object.entries(part)) {
      if (typeof value === "function") Object.assign(element, { [name]: value });
      else if (value !== undefined && value !== false) element.setAttribute(name, value === true ? "" : `${value}`);
    }
  }
  return element;
}

/**
 * An HTML element, such as `h("a.button", { href }, "Next")`.
 *
 * @template {string} Selector
 * @param {Selector} selector A tag, followed by classes.
 * @param {...(Child | Attributes)} parts
 * @returns {ElementOf<Selector extends `${infer Tag}.${string}` ? Tag : Selector>}
 */
export function h(selector, ...parts) {
  const [tag, ...classes] = selector.split(".");
  return /** @type {never} */ (fill(document.createElement(tag), classes, parts));
}

/** An SVG element. @param {string} selector @param {...(Child | Attributes)} parts */
export function svg(selector, ...parts) {
  const [tag, ...classes] = selector.split(".");
  return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), classes, parts);
}

/** Replaces the children. @param {Element} parent @param {...Child} children */
export function show(parent, ...children) {
  parent.replaceChildren(...h("div", ...children).childNodes);
}

/**
 * Changes the children only where they differ, which preserves focus, selection and scroll positions.
 * Old elements stay in place of the given ones, so a caller must not keep references to those.
 * An element with the attribute `data-self-updating` is the exception: it replaces the old one.
 *
 * @param {Element} parent @param {...Child} children
 */
export function patch(parent, ...children) {
  patchChildren(parent, h("div", ...children));
}

/** @param {Node} node */
const isSelfUpdating = (node) => node instanceof Element && node.hasAttribute("data-self-updating");

/** @param {Element} parent @param {Element} model */
function patchChildren(parent, model) {
  const wanted = [...model.childNodes];
  for (const extra of [...parent.childNodes].slice(wanted.length)) extra.remove();
  wanted.forEach((next, index) => {
    const node = parent.childNodes[index];
    if (!node) parent.append(next);
    else if (node.nodeName !== next.nodeName || [node, next].some(isSelfUpdating)) node.replaceWith(next);
    else if (node instanceof Element && next instanceof Element) patchElement(node, next);
    else if (node.nodeValue !== next.nodeValue) node.nodeValue = next.nodeValue;
  });
}

/** @param {Element} element @param {Element} model */
function patchElement(element, model) {
  for (const name of element.getAttributeNames()) if (!model.hasAttribute(name)) element.removeAttribute(name);
  for (const { name, value } of model.attributes) {
    if (element.getAttribute(name) !== value) element.setAttribute(name, value);
  }
  if (element instanceof HTMLElement && model instanceof HTMLElement) element.onclick = model.onclick;
  patchChildren(element, model);
}
