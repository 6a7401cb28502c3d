// Reads the output of instances, which their agents send.
// Guarantees: with `follow`, no line is lost or doubled, even after lost connections, and new instances join in.
import { invalidParameterOf, type LogQuery, maxGrepLength, maxTail } from '#api/agent-protocol.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { parseTime } from '#ops/core/time-options.ts';
import { type AgentsContext, whenAborted, withAgents } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import { findKind, parseIds } from '#ops/store/kinds.ts';
import { checkExists, readOne } from '#ops/store/read.ts';
import { withMirror } from '#ops/core/stream.ts';
import type { LogSubject } from '#plan/logs/select-instances.ts';
import { type LogEvent, LogMerger } from './merger.ts';
import { LogReader } from './reader.ts';

/** Selects the instances and the lines. With `grep`, `since` or `until`, removed instances are read too. */
export interface LogsInput {
  /** Each is SERVICE, INSTANCE, stack/NAME, job-run/JOB/RUN or node/ID. */
  subjects: readonly string[];
  /** Also new output, until the instances are deleted; for a service or a stack, until the signal fires. */
  follow?: boolean | undefined;
  /** Instances that are gone, instead of those that exist. */
  previous?: boolean | undefined;
  /** Only lines with this text. */
  grep?: string | undefined;
  /** Only lines from this time on: a time, or a duration before now. */
  since?: string | undefined;
  /** Only lines up to this time, in the same form. Not with `follow`. */
  until?: string | undefined;
  /** Only so many of the last lines of each instance. */
  tail?: number | undefined;
  /**
   * With it, each line has its position as `at`. The output of the instances with these ids continues after these
   * positions.
   */
  after?: Readonly<Record<string, string>> | undefined;
}

/**
 * Yields lines merged by time, and reads them no faster than the caller iterates. `failed`: an event has reported
 * missing output.
 * Throws `invalid_argument`, `not_found` and `api_denied`; for a node, all errors of `Agents`.
 * @role viewer for stacks
 */
export async function* readLogs(
  context: AgentsContext,
  input: LogsInput,
): AsyncGenerator<LogEvent, { failed: boolean }> {
  const query = queryOf(input, context.clock.now());
  if (input.subjects.length === 0)
    throw new PhotonError('invalid_argument', 'no subject is given', { expected: subjectForms });
  const subjects = await Promise.all([...new Set(input.subjects)].map((text) => subjectOf(context, text)));
  // Reads once first: an unreachable store fails at once.
  await checkExists(context);
  const stop = new AbortController();
  const signal = AbortSignal.any([context.signal, stop.signal]);
  const merger = new LogMerger();
  const reading = withMirror(
    context,
    prefixesOf(context.clusterId, subjects),
    (event) => merger.report(event),
    async (mirror) => {
      await Promise.race([mirror.ready, whenAborted(signal)]);
      // The result says whether no output is missing.
      if (signal.aborted) return true;
      const options = {
        context: { ...context, signal },
        mirror,
        merger,
        subjects,
        query,
        previous: input.previous === true,
      };
      return withAgents(context, (agents) => new LogReader({ ...options, agents, after: input.after }).run());
    },
  );
  const ended = Promise.allSettled([reading]).then(() => merger.end());
  try {
    yield* merger.events();
    return { failed: !(await reading) };
  } finally {
    stop.abort();
    await ended;
  }
}

const subjectForms = 'SERVICE, INSTANCE, stack/NAME, job-run/JOB/RUN or node/ID';

const validForms: Readonly<Record<string, string>> = {
  until: 'a time after since, and no follow',
  grep: `at most ${maxGrepLength} characters`,
  tail: `a whole number up to ${maxTail}`,
};

/** Converts the input of `logs` to a query for the agents. Throws `invalid_argument`. */
function queryOf({ after = {}, follow, grep, since, tail, until }: LogsInput, nowMs: number): LogQuery {
  if (Object.values(after).some((at) => invalidParameterOf({ follow: false, after: at })))
    throw new PhotonError('invalid_argument', 'after is invalid', { expected: 'the at of a line for each instance' });
  const msOf = (text: string, where: string): number => Math.max(0, Math.round(parseTime(text, nowMs, where)));
  const query = {
    follow: follow === true,
    ...(grep !== undefined && { grep }),
    ...(since !== undefined && { sinceMs: msOf(since, '--since') }),
    ...(until !== undefined && { untilMs: msOf(until, '--until') }),
    ...(tail !== undefined && { tail }),
  };
  const invalid = invalidParameterOf(query);
  if (invalid === undefined) return query;
  throw new PhotonError('invalid_argument', `${invalid} is invalid`, {
    expected: validForms[invalid] ?? 'a time after 1970',
  });
}

/**
 * Parses `web`, `service/web`, `stack/shop`, `web/web-0-k3f9x2`, `instance/web-0-k3f9x2` and `job-run/backup/nightly`.
 */
async function subjectOf(context: OpContext, text: string): Promise<LogSubject> {
  const [first = '', ...rest] = text.split('/');
  const kind = rest.length === 0 ? undefined : findKind(first);
  if (rest.length === 0) return { kind: (await readOne(context, 'service', [text])) ? 'service' : 'any', name: text };
  const name = rest.at(-1) ?? '';
  if ((kind === 'service' || kind === 'stack' || kind === 'node') && rest.length === 1) return { kind, name };
  if (kind === 'instance') return { kind, name: parseIds(kind, rest.join('/')).at(-1) ?? '' };
  if (kind === undefined && rest.length === 1) return { kind: 'instance', name };
  if (kind === 'job-run' && rest.length === 2) return { kind, service: rest[0] ?? '', run: name };
  throw new PhotonError('invalid_argument', `${JSON.stringify(text)} has no output`, { expected: subjectForms });
}

function prefixesOf(clusterId: string, subjects: readonly LogSubject[]): string[] {
  const prefixes = subjects.map((subject) => prefixFor(clusterId, subject));
  if (subjects.some(({ kind }) => kind === 'stack')) prefixes.push(prefixOf(clusterId, 'service'));
  return prefixes;
}

function prefixFor(clusterId: string, subject: LogSubject): string {
  if (subject.kind === 'node') return keyOf(clusterId, 'node', subject.name);
  if (subject.kind === 'job-run') return prefixOf(clusterId, 'instance', subject.service);
  return subject.kind === 'service' ? prefixOf(clusterId, 'instance', subject.name) : prefixOf(clusterId, 'instance');
}
