// why KIND/ID, why SERVICE: prints the explanation of a record, and the last output of its failed instances.
import type { Command } from '@commander-js/extra-typings';
import { age } from '#model/core/duration.ts';
import type { Event, ServiceInstance } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { hasFailed } from '#plan/logs/select-instances.ts';
import { recordOfDocument } from '#ops/store/read.ts';
import type { Explanation, Obstacle } from '#plan/explain/why/parts.ts';
import type { Context } from '#cli/core/context.ts';
import { completeSubject } from '#cli/core/service-or-stack.ts';
import { readCanaryCalls } from '#cli/output/canary.ts';
import { ageOf } from '#cli/output/columns.ts';
import { printResult } from '#cli/output/result.ts';
import { paint, visible } from '#platform/terminal.ts';
import { printLastOutput } from '#cli/logs/last-output.ts';
import { severityTones } from './problems.ts';

/** Adds `why`. */
export function addWhyCommand(program: Command): void {
  program
    .command('why <subject...>')
    .run(async (context, words) => why(context, await completeSubject(context, words.join('/'), { orNode: true })));
}

async function why(context: Context, subject: string): Promise<void> {
  const { has_canaries: hasCanaries, ...found } = await context.ops.explainSubject({ subject });
  const { lines = [] } = hasCanaries ? await readCanaryCalls(context, found.id) : {};
  await printResult(context, { ...found, actual: [...found.actual, ...lines] }, async (explanation) => {
    context.terminal.out(textOf(context, explanation));
    await printLastOutput(context, await failedInstances(context, explanation));
  });
}

async function failedInstances(context: Context, { kind, id }: Explanation): Promise<ServiceInstance[]> {
  if (kind !== 'service' && kind !== 'instance') return [];
  // The explanation is complete without their output.
  const instances = await context.ops.listRecords({ kind: 'instance', ids: [`instance/${id}`] }).catch(() => []);
  return instances
    .flatMap(({ valid, record }) => (valid ? [recordOfDocument('instance', record)] : []))
    .filter(hasFailed);
}

const margin = 10;

/** Renders an explanation, with the title of each section in the margin. */
function textOf(context: Context, { kind, id, desired, actual, blocked, next, history }: Explanation): string {
  const { colour } = context.terminal;
  const nowMs = context.clock.now();
  const sections = {
    desired: desired.map(visible),
    actual: actual.map(visible),
    blocked: blocked.flatMap((obstacle) => obstacleLines(obstacle, nowMs, colour)),
    next: next.map(({ action, when }) => visible(`${whenText(when, nowMs)}: ${action}`)),
    history: history.map((event) => visible(eventText(event, kind, id, nowMs))),
  };
  const lines = Object.entries(sections).flatMap(([title, texts]) =>
    texts.map((text, at) => (at === 0 ? title : '').padEnd(margin) + text),
  );
  return `${[`${kind}/${id}`, ...lines].join('\n')}\n`;
}

/** Renders an obstacle as two lines: its cause, and its advice. */
function obstacleLines(
  { subject, reason, severity, message, since, retry_at: retryAt, advice }: Obstacle,
  nowMs: number,
  colour: boolean,
): string[] {
  const sinceText = since === undefined ? '' : `, for ${ageOf(since, nowMs)}`;
  const retryText = retryAt === undefined ? '' : `; retried ${whenText(retryAt, nowMs)}`;
  return [
    `${visible(subject)}: ${paint(visible(reason), severityTones[severity], colour)}${sinceText}: ${visible(message)}${retryText}`,
    `  do: ${visible(advice)}`,
  ];
}

/** Formats a timestamp as `in 12s`, and returns other texts unchanged. */
function whenText(when: string, nowMs: number): string {
  const at = parseTimestamp(when);
  if (at === undefined) return when;
  return at > nowMs ? `in ${age(at - nowMs)}` : 'now';
}

/** Formats an event as one line. It names the event's record only if that is not the explained one (`kind`, `id`). */
function eventText(event: Event, kind: string, id: string, nowMs: number): string {
  const isAboutSubject = event.kind === kind && id.replace('/', '.').endsWith(event.id);
  // The count covers all events with this reason; the message is that of the latest one.
  const count = event.count > 1 ? ` (${event.count} times), the last` : '';
  const cause = event.cause === undefined ? '' : ` [${event.cause}]`;
  return `${ageOf(event.last_at, nowMs)} ago  ${isAboutSubject ? '' : `${event.kind}/${event.id} `}${event.reason}${count}: ${event.message}${cause}`;
}
