// Aligns the lines of two texts, in bounded time.

/** The most removed and added lines. Memory grows with its square. */
const maxEdits = 2000;
/** Only texts that repeat a few lines very often need this many. */
const maxComparisons = 20000000;

/** @typedef {{start: number, end: number, lines: string[]}} Hunk Replaces the old lines `start..<end`. */
/** @typedef {{old: number, now: number, count: number}} Run Lines that both texts have, from these indexes on. */

/**
 * The better of the two edits that lead to a cell, and the old line that follows it.
 * @param {Int32Array[]} reach
 * @param {number} edits
 * @param {number} removals
 * @returns {{start: number, isRemoval: boolean}}
 */
function lastEdit(reach, edits, removals) {
  const byAddition = removals < edits ? reach[edits - 1][removals] : 0;
  const byRemoval = removals > 0 ? reach[edits - 1][removals - 1] + 1 : 0;
  return { start: Math.max(byAddition, byRemoval), isRemoval: byRemoval > byAddition };
}

/**
 * Follows the edits back from a cell of the last row.
 * @param {Int32Array[]} reach
 * @param {number} allRemovals
 * @returns {Run[]}
 */
function runsTo(reach, allRemovals) {
  const runs = [];
  let removals = allRemovals;
  for (let edits = reach.length - 1; edits >= 0; edits -= 1) {
    const { start, isRemoval } = lastEdit(reach, edits, removals);
    const count = reach[edits][removals] - start;
    if (count > 0) runs.push({ old: start, now: start + edits - 2 * removals, count });
    if (isRemoval) removals -= 1;
  }
  return runs.reverse();
}

/**
 * A longest common subsequence, by Myers's greedy algorithm. Empty beyond the limits.
 * @param {string[]} old
 * @param {string[]} now
 * @returns {Run[]}
 */
function commonRuns(old, now) {
  // `reach[edits][removals]` is how far so many edits can get in the old text.
  const reach = [];
  let comparisons = 0;
  for (let edits = 0; edits <= maxEdits; edits += 1) {
    reach.push(new Int32Array(edits + 1));
    for (let removals = 0; removals <= edits; removals += 1) {
      const shift = edits - 2 * removals;
      let end = lastEdit(reach, edits, removals).start;
      while (end < old.length && old[end] === now[end + shift]) {
        end += 1;
        comparisons += 1;
      }
      reach[edits][removals] = end;
      if (end === old.length && end + shift === now.length) return runsTo(reach, removals);
      if (comparisons > maxComparisons) return [];
    }
  }
  return [];
}

/**
 * If the texts differ too much, one hunk reaches from the first change to the last.
 * @param {string[]} old
 * @param {string[]} now
 * @returns {Hunk[]}
 */
export function hunksOf(old, now) {
  const shorter = Math.min(old.length, now.length);
  let head = 0;
  while (head < shorter && old[head] === now[head]) head += 1;
  let tail = 0;
  while (head + tail < shorter && old.at(-1 - tail) === now.at(-1 - tail)) tail += 1;
  const [oldPart, newPart] = [old, now].map((lines) => lines.slice(head, lines.length - tail));
  const runs = [{ old: 0, now: 0, count: 0 }, ...commonRuns(oldPart, newPart)];
  return runs.map((run, index) => {
    const next = runs[index + 1] ?? { old: oldPart.length, now: newPart.length };
    return { start: head + run.old + run.count, end: head + next.old, lines: newPart.slice(run.now + run.count, next.now) };
  }).filter(({ start, end, lines }) => start < end || lines.length > 0);
}
