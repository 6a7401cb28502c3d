// Commands that an operator is advised to run. Each exists; a test calls the help of all of them.
import type { ServiceInstance, Stack } from './generated.ts';
import { type Kind, kinds } from './kinds.ts';

/** Returns the command that edits a record. */
export function editCommand(kind: Kind, ...ids: string[]): string {
  const info = kinds[kind];
  return [
    'photoncloud-ctl edit',
    kind,
    ...(ids.length > 0 ? [ids.join('/')] : []),
    ...(info.operator ? [] : ['--force']),
  ].join(' ');
}

/**
 * Returns the command that lets an instance leave the node that it is bound to. An instance without a slot was
 * registered by hand.
 */
export function releaseCommand({ instance_id: id, pinned, service, slot }: ServiceInstance): string {
  return pinned || slot === undefined ? deleteCommand(`${service}/${id}`) : releaseVolumeCommand(`${service}/${slot}`);
}

/**
 * Describes where an operator reads an instance's output. An instance without a slot was started by another program.
 */
export function outputPlace({ instance_id: id, node_id: node, slot }: ServiceInstance): string {
  return slot === undefined ? `the app's own log on ${node}` : `its output: photoncloud-ctl logs ${id}`;
}

/** Returns the command that deletes an instance, given as `SERVICE/INSTANCE_ID`. */
export function deleteCommand(instance: string): string {
  return `photoncloud-ctl delete instance ${instance}`;
}

/** Returns the command that releases the data of slots, each given as `SERVICE/SLOT`. */
export function releaseVolumeCommand(...slots: string[]): string {
  return `photoncloud-ctl volume release ${slots.join(' ')}`;
}

/** Returns the command that restores a backup of `SERVICE` or `SERVICE/SLOT`. */
export function restoreCommand(slot: string): string {
  return `photoncloud-ctl backup restore ${slot}`;
}

/** Returns the command that makes the outdated copy on a node current again. */
export function revertCommand(slot: string, node: string): string {
  return `photoncloud-ctl volume move ${slot} --to ${node} --machine-is-off`;
}

export function uncordonCommand(node: string): string {
  return `photoncloud-ctl node uncordon ${node}`;
}

export function pushCommand(image: string, node: string): string {
  return `photoncloud-ctl image push ${image} --node ${node}`;
}

/** Returns the command that builds the images of a stack again. */
export function rebuildCommand({ source, stack }: Stack): string {
  return source?.git ? `photoncloud-ctl stack resume ${stack}` : `photoncloud-ctl stack deploy ${stack} --build`;
}

export function loginCommand(registry: string, stack?: string): string {
  return `photoncloud-ctl registry login ${registry} --user USER${stack === undefined ? '' : ` --stack ${stack}`}`;
}

/** Returns the command that restores a database server to a time. `slot` is `SERVICE` or `SERVICE/SLOT`. */
export function restoreToTimeCommand(slot: string, at: string): string {
  return `photoncloud-ctl db restore ${slot.split('/')[0]} --at ${at}`;
}

/** Returns the advice on a faulty revision of a service that belongs to a stack, and has a previous revision. */
export function rollbackAdvice(stack: string): string {
  return `deploy a fix, or undo the last deployment: photoncloud-ctl stack rollback ${stack}`;
}
