// node add, node token …, node approve|reject, node list --pending: the commands that let machines join.
import type { Command } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { count } from '#model/core/count.ts';
import { age } from '#model/core/duration.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import type { Labels } from '#model/core/generated.ts';
import type { TokenOptions } from '#ops/nodes/tokens.ts';
import { collect, durationFlag, positiveNumber, yesFlag } from '#cli/core/command.ts';
import { get } from '#cli/records/get.ts';
import type { Context } from '#cli/core/context.ts';
import type { Environment } from '#cli/core/options.ts';
import { printChange, printResult, printWarnings } from '#cli/output/result.ts';
import { printDocuments } from '#cli/output/view.ts';
import { recordOfDocument } from '#ops/store/read.ts';
import { shownMachines } from '#plan/nodes/waiting-machines.ts';
import type { AddedNode } from '#install/installer/add-nodes.ts';

const parseList = (text: string): string[] => text.split(',').map((part) => part.trim());

function parseLabels(text: string): Labels {
  const labels = parseList(text).map((part): [string, string] => {
    const at = part.indexOf('=');
    if (at > 0) return [part.slice(0, at), part.slice(at + 1)];
    throw new PhotonError('invalid_argument', `${JSON.stringify(part)} is not a label`, {
      where: '--labels',
      expected: 'KEY=VALUE, such as zone=a,disk=ssd',
    });
  });
  return Object.fromEntries(labels);
}

/** Adds the options for the node that a machine becomes. */
function newNodeOptions<A extends unknown[]>(command: Command<A>) {
  return command
    .option('--node <id>', 'id of the new node')
    .option(
      '--roles <roles>',
      'roles of the new node, separated by commas: ingress serves domains, builder builds from git',
      parseList,
    )
    .option('--labels <labels>', 'labels of the new node, such as zone=a,disk=ssd', parseLabels)
    .option('--replace', 'replace a node that joined before and is not running', false);
}

/** Adds `add`, `token`, `join`, `approve` and `reject` to `node`. `join` runs photoncloud-agent join. */
export function addJoinCommands(node: Command, env: Environment, join: () => Promise<void>): void {
  newNodeOptions(node.command('add <hosts...>'))
    .option('--release <file>', 'package for machines of another architecture; may be repeated', collect)
    .addOption(yesFlag('install missing packages without asking'))
    .runDirect(async (context, hosts, options) =>
      printAdded(
        context,
        await (await import('#install/installer/add-nodes.ts')).addNodes(context, hosts, { ...options, env }),
      ),
    );
  const token = node.command('token');
  newNodeOptions(token.command('create'))
    .addOption(durationFlag('--ttl <duration>', 'how long the token is valid', '1h'))
    .option('--uses <number>', 'how many machines can join with the token', positiveNumber, 1)
    .run((context, { ttl, ...options }) => create(context, { ...options, ttlMs: ttl }));
  token.command('list').run((context) => get(context, { kind: 'join-token' }));
  token.command('revoke <token>').run(async (context, id) => {
    const texts = { done: 'revoked: no more machines can join with it', already: 'is revoked already' };
    printChange(context, await context.ops.revokeToken({ token: id }), texts);
  });
  node.command('join [arguments...]').helpOption(false).allowUnknownOption().action(join);
  newNodeOptions(node.command('approve <machine>'))
    .option('--key <sha256>', 'only if it has this key, which the machine has printed')
    .run(async (context, machine, options) => {
      const result = await context.ops.approveMachine({ machine, ...options });
      printChange(context, result, { done: `approved: it joins as node/${result.node_id}`, already: '' });
    });
  node.command('reject <machine>').run(async (context, machine) => {
    printChange(context, await context.ops.rejectMachine({ machine }), {
      done: 'rejected',
      already: 'is rejected already',
    });
  });
}

function printAdded(context: Context, results: readonly AddedNode[]): number {
  printResult(context, results, () => {
    for (const { added, node_id: id } of results) if (added) context.terminal.out(`node/${id} is active\n`);
  });
  if (results.every(({ added }) => added)) return exitCodes.done;
  context.terminal.err('To continue, run the same command again.\n');
  return exitCodes.failed;
}

/** Creates a join token, and prints the command and the steps for the new machine. */
async function create(context: Context, options: TokenOptions): Promise<void> {
  const { terminal } = context;
  const result = await context.ops.createToken(options);
  printWarnings(context, result);
  printResult(context, result, ({ command }) => {
    terminal.out(`${command}\n`);
    terminal.err(
      `It works within ${age(options.ttlMs)}, for ${count(options.uses, 'machine')}, and is not shown again. On the new machine, as root:
  1. Install the package of PhotonCloud, such as with: apt install ./photoncloud_*.deb
  2. Run the command above.
  3. Only then run: ${commandLine('install')}
`,
    );
  });
}

/**
 * Prints the machines that can still join. A table without `match` has only the latest machines of a sender with many.
 */
export async function listPending(context: Context, match: string | undefined): Promise<void> {
  await printResult(context, await context.ops.listPendingMachines({ match }), async (documents) => {
    const invalid = documents.filter((document) => document['invalid'] === true);
    const machines = documents
      .filter((document) => !invalid.includes(document))
      .map((document) => recordOfDocument('waiting-machine', document));
    const { shown, hidden } = match === undefined ? shownMachines(machines) : { shown: machines, hidden: [] };
    await printDocuments(context, 'waiting-machine', [...shown, ...invalid]);
    for (const [sender, number] of hidden)
      context.terminal.err(
        `${count(number, 'more machine')} from ${sender}. To find one by its key or host name: ${commandLine('findPendingMachine', { key: 'KEY' })}\n`,
      );
  });
}
