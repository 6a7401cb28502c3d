// Parts of sentences and of advice that the reasons of several subjects use.
import { type Advice, commandFor } from './advice.ts';
import { type About, unnamed } from './reason-row.ts';

export const memoryKeys =
  'mem_limit or deploy.resources.limits.memory in a compose file, resources.memory_bytes in a record';

export const cpuKeys = 'cpus or deploy.resources.limits.cpus in a compose file, resources.cpu_millicores in a record';

export const editMeta = commandFor('readForEdit', { kind: 'cluster' });

const maxNamed = 8;

/** Returns the command that prints the output of a node's agent, sidecars and Caddy. */
export function nodeLogsCommand({ node }: Pick<About, 'node'>): Advice {
  return commandFor('readLogs', { subjects: [`node/${node}`] });
}

/** Returns the advice for a node that needs a controller to sign its certificate. */
export function signerAdvice({ node, signers }: About): string {
  if (signers?.length === 0)
    return 'start a controller with the CA directory (--ca-dir): none that runs signs certificates';
  const which = signers
    ? `a controller that signs: ${signers.slice(0, maxNamed).join(', ')}`
    : 'a controller with a CA directory';
  return `check that ${node === unnamed.node ? 'the node' : node} reaches ${which}`;
}

/** Joins names for a sentence: the first few, and how many more there are. */
export function listed(names: readonly string[]): string {
  const maxNames = 4;
  const more = names.length - maxNames;
  return names.slice(0, maxNames).join(', ') + (more > 0 ? ` and ${more} more` : '');
}

export function because(problem: string | undefined): string {
  return problem === undefined ? '' : `: ${problem}`;
}

export const phaseTexts: Readonly<Record<string, string>> = {
  pending: 'waiting for a controller',
  repairing: 'waiting for any repair of the repository',
  fencing: 'the data is ready, and waits until the lost machine must have stopped the app',
  preparing: 'checking the space and pulling the images',
  checking: 'checking the copy there',
  stopping: 'stopping its services',
  finishing: 'copying the rest and comparing',
  starting: 'starting its services',
};

/** Describes why an instance can't leave its node: the operator placed it there, or its data is there. */
export function tieText(volume: string | undefined): string {
  return volume === undefined ? 'it was placed by hand' : `the data of ${volume} is there`;
}

/** Says that a file system is running out of `space` or `inodes`. */
export const shortageText = (resource: string | undefined): string =>
  resource === 'inodes' ? 'has almost no free inodes' : 'is almost full';
