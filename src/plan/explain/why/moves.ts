// Explains moves of data, and the steps of a rebalance.
import type { Move } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { describeStep, isOpen, type RebalanceStep } from '#plan/volumes/rebalance-step.ts';
import { explainMove, hasEnded, isBeforeSwitch, movesOf, slotName, usesOldCopy } from '#plan/volumes/move-record.ts';
import type { Why } from './parts.ts';

/** Adds the unfinished moves of data that `isSelected` accepts to an explanation, with their next steps. */
export function explainMoves(why: Why, isSelected: (move: Move) => boolean): void {
  const { answer, tables } = why;
  const moves = movesOf(tables).map(({ record }) => record);
  for (const move of moves.filter((move) => isSelected(move) && !hasEnded(move))) {
    const slots = (move.slots ?? [move]).map(slotName).join(', ');
    answer.actual.push(explainMove(tables, move).message);
    if (usesOldCopy(move) || move.copy_as !== undefined || move.restore?.path) continue;
    if (move.stopped_at === undefined)
      why.follow(`the controller stops ${slots} for the last pass`, 'when the difference is small');
    if (isBeforeSwitch(move))
      why.follow(`the controller starts ${slots} on node ${move.to}`, 'when the copies are equal');
  }
}

/** As long as the records of moves stay. */
const failureShownMs = 86_400_000;

/** Adds the selected steps of a rebalance to an explanation: unfinished ones as next steps, and recent failures. */
export function explainRebalance(why: Why, isSelected: (step: RebalanceStep) => boolean): void {
  for (const step of why.tables.rebalance?.record.steps.filter(isSelected) ?? []) {
    const isRecent = why.snapshot.nowMs - (parseTimestamp(step.since ?? '') ?? 0) < failureShownMs;
    if (isOpen(step)) why.follow(describeStep(step), step.state === 'moving' ? why.soon : 'when its turn comes');
    else if (step.state === 'failed' && isRecent) why.answer.actual.push(describeStep(step));
  }
}
