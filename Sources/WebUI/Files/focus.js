// Keeps the focus when the page replaces or removes the element that has it.
//
// The focus goes to the element that stands for the same thing. Until there is one, it waits at the nearest
// ancestor that is left, so that the Tab key continues from there.

const focusable = 'a, button, summary, input, select, textarea, [tabindex]';

/** @type {{element: HTMLElement, name: string, ancestors: HTMLElement[], address: string} | null} */
let last = null;

/**
 * Equal for an element and its replacement. A list whose items have the same buttons tells them apart by
 * `data-item`, so that Enter never acts on another item.
 * @param {HTMLElement} element
 * @returns {string}
 */
function nameOf(element) {
  const own = element.id || element.dataset.action || element.getAttribute('aria-label') ||
    element.getAttribute('href') || element.textContent;
  return JSON.stringify([element.closest('[data-item]')?.dataset.item, element.tagName, own]);
}

/** Whether the focus is on no control. */
export const isFocusIdle = () => document.activeElement.matches('body, [data-holds-focus]');

/** @param {FocusEvent} event */
function remember({ target: element }) {
  if (element.matches('[data-holds-focus], dialog, dialog *')) return;
  const ancestors = [];
  for (let node = element.parentElement; node?.closest('main'); node = node.parentElement) ancestors.push(node);
  last = { element, name: nameOf(element), ancestors, address: location.hash };
}

function restore() {
  if (!last || last.element.isConnected || !isFocusIdle() || document.querySelector('dialog[open]')) return;
  const holder = last.ancestors.find((node) => node.checkVisibility());
  if (!holder) return;
  const candidates = last.address === location.hash ? [...holder.querySelectorAll(focusable)] : [];
  const twins = candidates.filter((element) => nameOf(element) === last.name);
  if (twins.length === 1) twins[0].focus({ preventScroll: true });
  if (document.activeElement !== document.body) return;
  holder.tabIndex = -1;
  holder.dataset.holdsFocus = '';
  holder.focus({ preventScroll: true });
}

/** @param {FocusEvent} event */
function release({ target }) {
  // A browser reports the removal of an element before it is complete.
  setTimeout(() => {
    const isLeftOnPurpose = target === last?.element && target.isConnected && document.activeElement === document.body;
    if (isLeftOnPurpose) last = null;
  });
}

export function keepFocus() {
  addEventListener('focusin', remember);
  addEventListener('focusout', release);
  new MutationObserver(restore).observe(document.body, { childList: true, subtree: true });
}
