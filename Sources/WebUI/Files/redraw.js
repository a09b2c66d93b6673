// Updates a list in place. An unchanged item keeps its element, and with it what is open, selected or scrolled.

/** @type {WeakMap<Element, string>} */
const states = new WeakMap();

/**
 * Adds an item that `redraw` can keep.
 * @param {HTMLElement} place
 * @param {HTMLElement} node
 * @param {unknown} state
 */
export function append(place, node, state) {
  states.set(node, JSON.stringify(state));
  place.append(node);
}

/**
 * Other children of the place, such as a table's head, stay before the items.
 * @template Item
 * @param {HTMLElement} place
 * @param {Item[]} items
 * @param {(item: Item) => HTMLElement} draw Called in order, for new and changed items.
 * @param {(item: Item) => unknown} stateOf All that the item's element shows or acts on.
 */
export function redraw(place, items, draw, stateOf = (item) => item) {
  const unused = Map.groupBy([...place.children].filter((node) => states.has(node)), (node) => states.get(node));
  const nodes = items.map((item) => {
    const state = JSON.stringify(stateOf(item));
    const node = unused.get(state)?.shift() ?? draw(item);
    states.set(node, state);
    return node;
  });
  for (const node of [...unused.values()].flat()) node.remove();
  const focused = document.activeElement;
  let next = null;
  for (const node of nodes.reverse()) {
    if (node.parentNode !== place || node.nextSibling !== next) place.insertBefore(node, next);
    next = node;
  }
  // Moving an element takes the focus from it.
  if (focused !== document.activeElement) focused.focus({ preventScroll: true });
}
