// Command line definitions of `node`, and the commands that drain and remove nodes.
import { type Command, Option } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { count } from '#model/core/count.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import type { NodeDeleted, NodeLeft } from '#ops/nodes/delete.ts';
import type { DrainStarted } from '#ops/nodes/intent.ts';
import type { InputOf } from '#ops/types.ts';
import type { WaitEvent } from '#ops/store/wait-rows.ts';
import { timeoutFlag, idArgument, waitFlag } from '#cli/core/command.ts';
import { get } from '#cli/records/get.ts';
import { bandwidthFlag, deleteAfterFlag, moveInputOf, pathsFlag } from '#cli/moves/volume-move.ts';
import type { Context } from '#cli/core/context.ts';
import type { Environment } from '#cli/core/options.ts';
import { enforcementFlag, warnIfUnenforced } from '#cli/output/enforcement.ts';
import { printChange, printText, printWarnings, progressContext } from '#cli/output/result.ts';
import { followWait } from '#cli/output/wait.ts';
import { addJoinCommands, listPending } from './join.ts';
import { addReplaceCommand } from './replace.ts';
import { addRebootCommand, addUpdateOsCommand } from '#cli/reboots/reboot.ts';
import { showActivity } from '#cli/activities/show.ts';

/** Adds the commands below `node`. `join` runs photoncloud-agent join. */
export function addNodeCommands(parent: Command, env: Environment, join: () => Promise<void>): void {
  parent
    .command('list')
    .option(
      '--pending [machine]',
      'list the machines that wait for an approval instead, or find one by its host name, key, id or address',
    )
    .run((context, { pending }) =>
      pending === undefined
        ? get(context, { kind: 'node' })
        : listPending(context, pending === true ? undefined : pending),
    );
  addJoinCommands(parent, env, join);
  const command = (name: string) => parent.command(name).addArgument(idArgument('node', '<node>'));
  command('label')
    .argument('<labels...>')
    .run((context, node, words) => label(context, node, words));
  command('cordon').run(async (context, node) => {
    printChange(context, await context.ops.cordonNode({ node }), {
      done: 'cordoned: it gets no new instances',
      already: 'is cordoned already',
    });
  });
  command('uncordon').run(async (context, node) => {
    printChange(context, await context.ops.uncordonNode({ node }), {
      done: 'active again',
      already: 'is active already',
    });
  });
  command('resume').run(async (context, node) => {
    printChange(context, await context.ops.resumeNode({ node }), {
      done: 'resumed: it may write again',
      already: 'is not suspended',
    });
  });
  command('drain')
    .addOption(waitFlag())
    .option('--force', 'even if many nodes are lost', false)
    .addOption(
      new Option('--leave-data', 'move no data: instances with data stay').conflicts([
        'withPaths',
        'bandwidth',
        'deleteAfter',
      ]),
    )
    .addOption(pathsFlag())
    .addOption(bandwidthFlag())
    .addOption(deleteAfterFlag())
    .run((context, node, { force, leaveData, wait, ...flags }) =>
      drain(context, { node, force, leaveData, ...moveInputOf(flags) }, wait),
    );
  addRebootCommand(parent);
  addUpdateOsCommand(parent);
  addReplaceCommand(parent, env);
  command('leave')
    .addOption(timeoutFlag('how long to wait until it is empty', '5m'))
    .run((context, node, { wait }) => leave(context, node, wait));
  command('delete')
    .option('--force', 'even if its agent is running, or it has instances, data or the only controller', false)
    .addOption(enforcementFlag())
    .run(async (context, node, { force, wait }) =>
      finishDeletion(context, await context.ops.deleteNode({ node, force }), wait),
    );
}

/** Sets the labels `NAME=VALUE` of a node, and removes those given as `NAME-`. */
async function label(context: Context, node: string, words: readonly string[]): Promise<void> {
  const set = words.filter((word) => word.includes('=')).map((word) => word.split(/=(.*)/s, 2) as [string, string]);
  const removals = words.filter((word) => !word.includes('='));
  const invalidWord = removals.find((word) => !word.endsWith('-'));
  if (invalidWord !== undefined)
    throw new PhotonError('invalid_argument', `${JSON.stringify(invalidWord)} is no label`, {
      expected: 'NAME=VALUE, or NAME- to remove it',
    });
  const result = await context.ops.labelNode({
    node,
    set: Object.fromEntries(set),
    remove: removals.map((word) => word.slice(0, -1)),
  });
  printChange(context, result, { done: 'labelled', already: 'has these labels already' });
}

const drainText = ({ id, changed }: DrainStarted): string =>
  `node/${id} ${changed ? 'draining' : 'is draining already'}\n`;

async function drain(context: Context, input: InputOf<'drainNode'>, timeoutMs: number | undefined): Promise<number> {
  const started = await context.ops.drainNode(input);
  printText(context, started, () => drainText(started));
  printWarnings(context, started);
  return timeoutMs === undefined
    ? exitCodes.done
    : showActivity(context, { kind: 'drain', name: started.id }, timeoutMs);
}

/** Drains a node and deletes it, shows the progress, and returns the exit code. */
async function leave(context: Context, node: string, timeoutMs: number): Promise<number> {
  const leaving = context.ops.leaveNode({ node, timeoutMs });
  async function* wait(): AsyncGenerator<WaitEvent, NodeLeft> {
    for (let next = await leaving.next(); ; next = await leaving.next()) {
      if (next.done) return next.value;
      if (next.value.type === 'draining') {
        progressContext(context).terminal.out(drainText(next.value));
        printWarnings(context, next.value);
      } else yield next.value;
    }
  }
  const { code, ...waited } = await followWait(context, wait(), timeoutMs);
  if (waited.outcome === 'done') return finishDeletion(context, waited);
  context.terminal.err(`node/${node} was not deleted; to continue: ${commandLine('leaveNode', { node })}\n`);
  return code;
}

function finishDeletion(context: Context, result: NodeDeleted, timeoutMs?: number): Promise<number> {
  printText(context, result, ({ id, revoked }) => `node/${id} deleted, ${count(revoked, 'certificate')} revoked\n`);
  printWarnings(context, result);
  return warnIfUnenforced(context, [result], timeoutMs);
}
