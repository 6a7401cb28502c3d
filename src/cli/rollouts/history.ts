// rollout history: lists the revisions of a service, or the deployments of a stack.
import { age } from '#model/core/duration.ts';
import { listed } from '#model/core/phrases.ts';
import type { ServiceRevision } from '#model/core/generated.ts';
import type { Context } from '#cli/core/context.ts';
import { ageOf, programOf } from '#cli/output/columns.ts';
import { printTable } from '#cli/output/result.ts';

const currentNote = ({ requested_again_at: at }: ServiceRevision, nowMs: number): string =>
  at === undefined ? 'current' : `current, rolled back to ${ageOf(at, nowMs)} ago`;

/** Prints a table with the revisions of a service. One that follows a tag shows the beginning of its image's digest. */
export async function printRevisions(context: Context, service: string): Promise<void> {
  const wide = context.output === 'wide';
  const header = ['NUMBER', 'REVISION', 'RUNS', 'RESTART', 'AGE', ...(wide ? ['DIGEST'] : []), 'NOTE'];
  printTable(context, await context.ops.rolloutHistory({ service }), header, (record) => [
    String(record.number ?? ''),
    record.revision,
    programOf(record.spec.run) +
      (record.followed ? ` (${record.image_digest?.split('@sha256:')[1]?.slice(0, 12)})` : ''),
    String(record.spec.restart ?? ''),
    ageOf(record.created_at, context.clock.now()),
    ...(wide ? [record.image_digest ?? ''] : []),
    record.failed ? { text: 'failed', tone: 'bad' } : record.current ? currentNote(record, context.clock.now()) : '',
  ]);
}

/** Prints the history of a stack's deployments as a table. */
export async function printDeployments(context: Context, stack: string): Promise<void> {
  printTable(
    context,
    await context.ops.stackHistory({ stack }),
    ['NUMBER', 'AGE', 'BY', 'STATE', 'TOOK', 'FROM', 'CHANGED'],
    (deployment) => [
      String(deployment.number),
      ageOf(deployment.created_at, context.clock.now()),
      deployment.created_by,
      [
        deployment.state,
        ...(deployment.is_current ? ['current'] : []),
        ...(deployment.version === undefined ? ['not kept'] : []),
      ].join(', '),
      deployment.duration_s === undefined ? '-' : age(1000 * deployment.duration_s),
      deployment.description,
      listed((deployment.changed ?? []).map((name) => name.replace(`${stack}-`, ''))),
    ],
  );
}
