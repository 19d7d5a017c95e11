// SPDX-License-Identifier: PostgreSQL
//
// Builds and updates elements. Strings only ever become text nodes or attribute values, never markup.

/** @typedef {Node | string} Content */
/** @typedef {Record<string, string | number>} Attributes */

/** @type {(id: string) => HTMLElement} */
export function byId(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}

/** @type {<E extends Element>(element: E, attributes: Attributes, children: Content[]) => E} */
function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    element.setAttribute(name, String(value));
  }
  element.append(...children.filter(child => child !== ''));
  return element;
}

/** @type {(tag: string, attributes?: Attributes, ...children: Content[]) => HTMLElement} */
export function html(tag, attributes = {}, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

/** @type {(tag: string, attributes: Attributes, ...children: Content[]) => SVGElement} */
export function svg(tag, attributes, ...children) {
  return fill(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes, children);
}

/**
 * Replaces the children of `parent`, but keeps the nodes that have not changed. A selection or a click in progress
 * then survives the update.
 * @type {(parent: Node, content: Content[]) => void}
 */
export function update(parent, content) {
  const wanted = content.map(child => typeof child === 'string' ? document.createTextNode(child) : child);
  const present = [...parent.childNodes];
  wanted.forEach((node, index) => {
    const old = present[index];
    if (!old) {
      parent.appendChild(node);
    } else if (old.cloneNode().isEqualNode(node.cloneNode())) {
      update(old, [...node.childNodes]);
    } else {
      old.replaceWith(node);
    }
  });
  present.slice(wanted.length).forEach(node => node.remove());
}
