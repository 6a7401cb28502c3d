// Command line definitions of `node` and `audit`.
import { type Command, InvalidArgumentError } from 'commander';
import { parseDuration } from '#model/duration.ts';
import { newNodeOptions } from './join-target.ts';
import { about, type Run, waitMs, waitOption } from '#cli/command.ts';
import { listAudit, verifyAudit } from '#cli/commands/audit/index.ts';
import { get } from '#cli/commands/get.ts';
import { deleteNode, leaveNode } from './delete.ts';
import { approveMachine, listPending, rejectMachine } from './approve.ts';
import { cordonNode, drainNode, uncordonNode } from './cordon.ts';
import { createToken, revokeToken } from './token.ts';

/** `join`: runs photoncloud-agent join. */
export function addNodeVerbs(program: Command, run: Run, join: () => Promise<void>): void {
  const node = program.command('node').description('add, drain and remove machines');
  node
    .command('list')
    .description('list the nodes')
    .option('--pending [machine]', 'list the machines that wait for an approval instead, or find one by its host name, key, id or address')
    .action(
      run((context, _args, { pending }) =>
        pending === undefined ? get(context, 'node', []) : listPending(context, typeof pending === 'string' ? pending : undefined),
      ),
    );
  addTokenVerbs(node, run);
  node
    .command('join [arguments...]')
    .description('join this machine to the cluster, with the arguments of photoncloud-agent join')
    .helpOption(false)
    .allowUnknownOption()
    .action(join);
  grantOptions(node.command('approve <machine>').description('approve a machine that asks to join without a token')).action(
    run(about('waiting-machine', (context, machine, options) => approveMachine(context, machine, newNodeOptions(options)))),
  );
  node
    .command('reject <machine>')
    .description('reject a machine that asks to join')
    .action(run(about('waiting-machine', (context, machine) => rejectMachine(context, machine))));
  node
    .command('cordon <node>')
    .description('keep new instances away from a node; running ones stay')
    .action(run(about('node', (context, name) => cordonNode(context, name))));
  node
    .command('uncordon <node>')
    .description('end a cordon or a drain')
    .action(run(about('node', (context, name) => uncordonNode(context, name))));
  node
    .command('drain <node>')
    .description('move the instances of a node elsewhere; replacements start first')
    .addOption(waitOption())
    .action(run(about('node', (context, name, { wait }) => drainNode(context, name, waitMs(wait)))));
  node
    .command('leave <node>')
    .description('drain a node, wait until it is empty, revoke its certificates, and delete it')
    .option('--wait <timeout>', 'how long to wait until it is empty', '5m')
    .action(run(about('node', (context, name, { wait }) => leaveNode(context, name, { waitMs: parseDuration(String(wait), '--wait') }))));
  node
    .command('delete <node>')
    .description('revoke the certificates of a node, and delete it')
    .option('--force', 'even if its agent is running, or it has instances or data', false)
    .action(run(about('node', (context, name, { force }) => deleteNode(context, name, { force: force === true }))));
}

/** Adds the options for the node that a machine becomes. */
function grantOptions(command: Command): Command {
  return command
    .option('--node <id>', 'id of the new node')
    .option('--roles <roles>', 'roles of the new node, separated by commas')
    .option('--labels <labels>', 'labels of the new node, such as zone=a,disk=ssd')
    .option('--replace', 'replace a node that joined before and is not running', false);
}

function positive(value: string): number {
  if (!/^[1-9][0-9]{0,8}$/.test(value)) throw new InvalidArgumentError('Expected a whole number from 1.');
  return Number(value);
}

function addTokenVerbs(node: Command, run: Run): void {
  const token = node.command('token').description('manage join tokens');
  grantOptions(token.command('create').description('create a token, and print the command to run on the new machine'))
    .option('--ttl <duration>', 'how long the token is valid', '1h')
    .option('--uses <number>', 'how many machines can join with the token', positive, 1)
    .action(
      run((context, _args, { ttl, uses, ...options }) =>
        createToken(context, { ...newNodeOptions(options), ttlMs: parseDuration(String(ttl), '--ttl'), uses: Number(uses) }),
      ),
    );
  token
    .command('list')
    .description('list the tokens, without their secrets')
    .action(run((context) => get(context, 'join-token', [])));
  token
    .command('revoke <token>')
    .description('revoke a token, so that no more machines can join with it')
    .action(run(about('join-token', (context, id) => revokeToken(context, id))));
}

export function addAuditVerbs(program: Command, run: Run): void {
  const audit = program.command('audit').description('read and verify the audit of all changes by operators and machines');
  audit
    .command('list')
    .description('list audit records, oldest first')
    .option('--since <time>', 'only records from this time on, or of the last duration, such as 1h')
    .option('--actor <actor>', 'only records of this actor, such as operator-anna@prod, token/ID or a node id')
    .option('--subject <subject>', 'only records about this subject: service/web, token/ID, a node id, …')
    .option('--action <action>', 'only this action, such as record_updated or node_joined')
    .option('--limit <number>', 'at most this many records, the newest ones', positive)
    .action(run((context, _args, options) => listAudit(context, options)));
  audit
    .command('verify')
    .description('check that no record was removed, changed or reordered; exit code 1 if one was')
    .action(run((context) => verifyAudit(context)));
}
