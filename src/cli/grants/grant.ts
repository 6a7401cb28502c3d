// grant list|add|revoke: shows, gives and ends the access of services to machines.
import type { Command } from '@commander-js/extra-typings';
import { count } from '#model/core/count.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ListedGrant } from '#ops/grants/grants.ts';
import { describeHostAccess } from '#plan/grants/describe-access.ts';
import { idArgument, yesFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { allowFlag, confirm, type GrantFlags, laterFlag, withConsent } from '#cli/output/host-access.ts';
import { recordTable } from '#cli/output/columns.ts';
import { enforcementFlag, finishRevocation } from '#cli/output/enforcement.ts';
import { printText } from '#cli/output/result.ts';
import type { Tone } from '#platform/terminal.ts';
import { renderTable } from '#cli/output/table.ts';
import { exitCodeOf, printDeleted, printWritten } from '#cli/output/written.ts';
import { idOf } from '#ops/store/kinds.ts';
import { viewOf } from '#cli/output/view.ts';

/** Adds the commands below `grant`. */
export function addGrantCommands(cluster: Command): void {
  const grant = cluster.command('grant');
  grant.command('list').run((context) => list(context));
  grant
    .command('add')
    .argument('<services...>')
    .addOption(allowFlag())
    .addOption(laterFlag())
    .run((context, services, flags) => add(context, services, flags));
  grant
    .command('revoke')
    .addArgument(idArgument('grant', '<grant>'))
    .addOption(yesFlag())
    .addOption(enforcementFlag())
    .run((context, service, { wait, yes }) => revoke(context, service, yes, wait));
}

const toneOf = { covers: 'good', outdated: 'warn', unused: 'dim', invalid: 'bad' } as const satisfies Record<
  ListedGrant['state'],
  Tone
>;

/** Prints a table of the grants, each with its instances and its state. */
async function list(context: Context): Promise<void> {
  printText(context, await context.ops.listGrants(), (grants) => {
    const records = grants.map((record) => ({ id: record.service, valid: true, record }));
    const isWide = false;
    const { header, rows } = recordTable('grant', records, viewOf(context.clock.now()), isWide);
    const extendedRows = grants.map(({ instances, lacks, state }, index) => [
      ...(rows[index] ?? []),
      String(instances.length),
      { text: lacks === undefined ? state : `${state}: other ${lacks}`, tone: toneOf[state] },
    ]);
    return renderTable([...header, 'INSTANCES', 'STATE'], extendedRows, context.terminal.colour);
  });
}

/** Grants services the access to the machine that they ask for, with the user's consent, and returns the exit code. */
async function add(context: Context, names: string[], flags: GrantFlags): Promise<number> {
  const services = names.map((name) => idOf('service', name));
  const written = await withConsent(context, { ...flags, isUnreviewed: true }, (consent) =>
    context.ops.addGrant({ services, ...consent }),
  );
  const changed = written.filter(({ action }) => action !== 'unchanged');
  if (changed.length === 0)
    for (const service of services) context.terminal.err(`service/${service} asks for no access that is not granted\n`);
  printWritten(context, changed);
  return exitCodeOf(written);
}

/**
 * Shows what a service would lose, asks for confirmation unless `isConfirmed`, and revokes its grant. If that succeeds,
 * waits for the effect. Returns the exit code.
 */
async function revoke(context: Context, service: string, isConfirmed: boolean, timeoutMs: number): Promise<number> {
  const { terminal } = context;
  const { access, instances } = await context.ops.readForRevocation({ service });
  const lines = [
    `service/${service} loses this access to the machine:`,
    ...access.map((access) => `  - ${describeHostAccess(access)}`),
    instances.length === 0 ? 'No instance uses it.' : `This stops ${count(instances.length, 'instance')}:`,
    ...instances.map(({ instance_id: id, node_id: node }) => `  - ${id} on ${node}`),
  ];
  terminal.err(`${lines.join('\n')}\n`);
  if (!isConfirmed && !(await confirm(terminal, 'Revoke this grant?')))
    throw new PhotonError('invalid_argument', 'the revocation is not confirmed; nothing was deleted', {
      next: 'To revoke it, add --yes',
    });
  const deleted = await context.ops.revokeGrant({ service });
  printDeleted(context, deleted);
  return exitCodeOf(deleted) || finishRevocation(context, deleted, timeoutMs);
}
