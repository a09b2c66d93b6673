// One gesture does one thing. An action often puts another button under the pointer, or moves the focus to one.

/** @param {Event} event */
function drop(event) {
  event.preventDefault();
  event.stopImmediatePropagation();
}

/** Drops the later clicks of a double click, and the repetitions of a held Enter, Space or Escape. */
export function ignoreRepeatedGestures() {
  addEventListener('click', (event) => {
    if (event.detail > 1 && event.target.closest('button, a, summary, label')) drop(event);
  }, { capture: true });
  addEventListener('keydown', (event) => {
    const { key, target, repeat } = event;
    const acts = key === 'Escape' || (key === 'Enter' && !target.matches('textarea')) || (key === ' ' && target.matches('button'));
    if (repeat && acts) drop(event);
  }, { capture: true });
}
