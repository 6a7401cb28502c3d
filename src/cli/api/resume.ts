// How a wait or a stream continues at another controller, and what it returns after an interrupt.
// Guarantees: a stream that continues does not repeat what it has yielded.
import { PhotonError } from '#model/core/errors.ts';
import { timestamp } from '#model/core/time.ts';
import { parseTime } from '#ops/core/time-options.ts';
import { newOutput } from '#plan/jobs/progress.ts';
import type { RecordChange } from '#ops/records/watch.ts';
import type { InputOf, OperationName, ProgressOf, ResultOf } from '#ops/types.ts';
import type { Context } from '#cli/core/context.ts';
import { countDone } from '#ops/store/wait-rows.ts';

/** The state of one call. */
export interface Resumption<Input, Progress, Result> {
  /** Replaces the input of the first request. */
  input?: Input;
  interrupted(): Result;
  /**
   * With it, the call waits for a controller. Without it, the call ends if its controller stops after the first event.
   */
  again?(): Promise<{ input: Input; missed?: Progress[] } | { result: Result }>;
  /** What the caller gets of an event. */
  pass?(event: Progress): Progress | undefined;
}

type Outside = Pick<Context, 'clock' | 'ops'>;
type Resume<N extends OperationName> = (
  input: InputOf<N>,
  outside: Outside,
) => Resumption<InputOf<N>, ProgressOf<N>, ResultOf<N>>;

/** Returns the resumption of an operation that is never resumed, and that throws `aborted` after an interrupt. */
export function once(): Pick<Resumption<never, never, never>, 'interrupted'> {
  return {
    interrupted: () => {
      throw new PhotonError('aborted', 'interrupted; the controller finishes a change that it has begun');
    },
  };
}

/** Returns the resumption of a wait: it continues with the time that is left, or ends as `timed_out`. */
function wait<Input extends { timeoutMs?: number | undefined }>(input: Input, { clock }: Outside) {
  const untilMs = clock.monotonic() + (input.timeoutMs ?? Infinity);
  return {
    interrupted: () => ({ outcome: 'interrupted' as const }),
    again: () => {
      const timeoutMs = Math.floor(untilMs - clock.monotonic());
      if (timeoutMs <= 0) return Promise.resolve({ result: { outcome: 'timed_out' as const } });
      return Promise.resolve({ input: timeoutMs === Infinity ? input : { ...input, timeoutMs } });
    },
  };
}

const endless = <Input>(input: Input) => ({ interrupted: () => undefined, again: () => Promise.resolve({ input }) });

/** Resumes a watch of records after a lost connection, and reports only what has changed or was deleted meanwhile. */
const watchRecords: Resume<'watchRecords'> = (input, { ops }) => {
  const known = new Map<string, RecordChange>();
  const contentOf = (change: RecordChange): string => JSON.stringify([change.record, change.status]);
  let isResumed = false;
  return {
    interrupted: () => undefined,
    again: async () => {
      isResumed = known.size > 0;
      const present = new Set((await ops.listRecords({ kind: input.kind, ids: input.ids })).map(({ key }) => key));
      const deletedMeanwhile = [...known.values()].filter(({ key }) => !present.has(key));
      return { input, missed: deletedMeanwhile.map(({ id, key, kind }) => ({ type: 'deleted', kind, id, key })) };
    },
    pass: (event) => {
      if (event.type === 'store') return event;
      const before = known.get(event.key);
      if (event.type === 'deleted') known.delete(event.key);
      else known.set(event.key, event);
      // A resumed watch lists all records as `present` again: pass on only those that differ.
      if (event.type !== 'present' || !isResumed) return event;
      return before && contentOf(before) === contentOf(event)
        ? undefined
        : { ...event, type: before ? 'changed' : 'created' };
    },
  };
};

/** Resumes a stream of events after a lost connection, and skips those that were already shown. */
const followEvents: Resume<'followEvents'> = (input) => {
  let revision = 0;
  return {
    ...endless(input),
    pass: (batch) => {
      if (batch.type === 'store') return batch;
      const events = batch.events.filter((event) => event.mod_revision > revision);
      for (const event of events) revision = Math.max(revision, event.mod_revision);
      return events.length === 0 ? undefined : { ...batch, events };
    },
  };
};

/** Resumes the output of a job after a lost connection: it follows the same run, and skips what was already shown. */
const followJobOutput: Resume<'followJobOutput'> = (input) => {
  /** By task and attempt. */
  const shownByAttempt = new Map<string, string>();
  let run = undefined as string | undefined;
  let attemptsToDeduplicate = new Set<string>();
  return {
    interrupted: () => undefined,
    again: () => {
      attemptsToDeduplicate = new Set(shownByAttempt.keys());
      return Promise.resolve({ input: { ...input, run: run ?? input.run } });
    },
    pass: (event) => {
      if (event.type === 'store') return event;
      if (event.type === 'run') {
        if (run !== undefined) return undefined;
        run = `${event.run.service}/${event.run.run_id}`;
        return event;
      }
      const attemptKey = `${event.task}/${event.attempt}`;
      const before = shownByAttempt.get(attemptKey) ?? '';
      // After a reconnect, the first event of an attempt may repeat output that was shown.
      const unseen = attemptsToDeduplicate.delete(attemptKey) ? { ...event, ...newOutput(before, event.text) } : event;
      shownByAttempt.set(attemptKey, (before + unseen.text).slice(-65_536));
      return unseen;
    },
  };
};

/** Resumes a followed log after a lost connection, at the last line of each instance. */
const readLogs: Resume<'readLogs'> = (input, { clock }) => {
  const interrupted = () => ({ failed: false });
  if (!input.follow) return { interrupted };
  const after: Record<string, string> = {};
  // For an instance without a line so far, a tail would cut what it has written meanwhile.
  const withoutTail = { tail: undefined, since: timestamp(clock.now()) };
  // A duration would count from the time of the next attempt.
  const resumableInput = {
    ...input,
    after,
    ...(input.since !== undefined && { since: timestamp(parseTime(input.since, clock.now())) }),
  };
  return {
    interrupted,
    input: resumableInput,
    again: () => {
      const dropsTail = input.tail === 0 || (input.tail !== undefined && Object.keys(after).length > 0);
      return Promise.resolve({ input: { ...resumableInput, ...(dropsTail && withoutTail) } });
    },
    pass: (event) => {
      if (event.type !== 'line') return event;
      const { at, ...line } = event;
      if (at !== undefined) after[line.instance_id] = at;
      return line;
    },
  };
};

/**
 * Resumes the wait for an activity after a lost connection. An activity has a row for each part, such as each machine
 * of a reboot. The timeout holds for each row, so it starts again when a row is done.
 */
const followActivity: Resume<'followActivity'> = (input, outside) => {
  let rowWait = wait(input, outside);
  let rowCount = 0;
  let doneCount = 0;
  return {
    interrupted: rowWait.interrupted,
    again: async () => {
      const next = await rowWait.again();
      // The time that is left for this row would be too short for the later ones.
      return 'input' in next && rowCount > 1 ? { input } : next;
    },
    pass: (event) => {
      if (event.type === 'store') return event;
      if (countDone(event.rows) > doneCount) rowWait = wait(input, outside);
      rowCount = event.rows.length;
      doneCount = countDone(event.rows);
      return event;
    },
  };
};

const runOnce = () => ({ interrupted: () => undefined });

/** An operation without a row runs `once`. */
export const resumptions: { [N in OperationName as [ProgressOf<N>] extends [never] ? never : N]?: Resume<N> } = {
  watchRecords,
  followActivity,
  followEvents,
  followJobOutput,
  readLogs,
  runOnce,
  restoreRevision: () => ({ interrupted: () => ({ outcome: 'interrupted' }) }),
  restoreStack: () => ({ interrupted: () => ({ outcome: 'interrupted' }) }),
  watchUsage: endless,
  listUsage: () => ({ interrupted: () => [] }),
  leaveNode: wait,
  waitCommit: wait,
  waitConnected: wait,
  waitDeployed: wait,
  waitDnsCertificate: wait,
  waitEnforced: wait,
  waitGone: wait,
  waitRun: wait,
  waitServices: wait,
};
