// The commands that the advice of several subjects names.
import { type Advice, advise, commandFor } from './advice.ts';
import type { CommandInput } from './command-table.ts';
import type { ServiceInstance, Stack } from './generated.ts';
import { type Kind, kinds } from './kinds.ts';

/** Returns the command that edits a record. */
export function editCommand(kind: Kind, ...ids: string[]): Advice {
  const id = ids.length > 0 ? ids.join('/') : undefined;
  return commandFor('readForEdit', { kind, id, force: !kinds[kind].operator });
}

/**
 * Returns the command that lets an instance leave its node: it deletes an instance that was pinned or registered by
 * hand (without a slot), and otherwise releases the data of its slot.
 */
export function releaseCommand({ instance_id: id, pinned, service, slot }: ServiceInstance): Advice {
  return pinned || slot === undefined ? deleteCommand(`${service}/${id}`) : releaseVolumeCommand(`${service}/${slot}`);
}

/**
 * Describes where an operator reads an instance's output. An instance without a slot was started by another program.
 */
export function outputPlace({ instance_id: id, node_id: node, slot }: ServiceInstance): Advice {
  return slot === undefined
    ? advise`the app's own log on ${node}`
    : advise`its output: ${commandFor('readLogs', { subjects: [id] })}`;
}

/** Returns the command that deletes an instance, given as `SERVICE/INSTANCE_ID`. */
export function deleteCommand(instance: string): Advice {
  return commandFor('deleteRecords', { kind: 'instance', ids: [instance] });
}

/** Returns the command that releases the data of slots, each given as `SERVICE/SLOT`. */
export function releaseVolumeCommand(...slots: string[]): Advice {
  return commandFor('releaseVolumes', { slots });
}

/** Returns the command that restores a backup of `SERVICE` or `SERVICE/SLOT`. */
export function restoreCommand(slot: string, options: Omit<CommandInput<'restoreBackup'>, 'slots'> = {}): Advice {
  return commandFor('restoreBackup', { slots: slot, ...options });
}

/** Returns the command that makes the outdated copy on a node current again. */
export function revertCommand(slot: string, node: string): Advice {
  return commandFor('moveVolume', { name: slot, to: node, machineIsOff: true });
}

export function uncordonCommand(node: string): Advice {
  return commandFor('uncordonNode', { node });
}

export function pushCommand(image: string, node: string): Advice {
  return commandFor('pushLocalImage', { image, node });
}

/** Returns the command that builds the images of a stack again. */
export function rebuildCommand({ source, stack }: Stack): Advice {
  return source?.git ? commandFor('resumeStack', { stack }) : commandFor('deployFiles', { stack, build: true });
}

export function loginCommand(registry: string, stack?: string): Advice {
  return commandFor('loginRegistry', { registry, username: 'USER', stack });
}

/** Returns the command that restores a database server to a time. `slot` is `SERVICE` or `SERVICE/SLOT`. */
export function restoreToTimeCommand(slot: string, at: string, options: { isMachineOff?: true } = {}): Advice {
  return commandFor('startDatabaseRestore', { server: slot.split('/')[0] ?? slot, at, ...options });
}

/** Returns the advice on a faulty revision of a service that belongs to a stack, and has a previous revision. */
export function rollbackAdvice(stack: string): Advice {
  return advise`deploy a fix, or undo the last deployment: ${commandFor('rollbackStack', { stack })}`;
}

/** Returns the sentences on a machine that does not return. `node delete` refuses a member of the control plane. */
export function lostMachineAdvice(node: string): Advice {
  return advise`If it is lost permanently, replace it, or omit HOST to only remove it: ${commandFor('replaceNode', { node, host: 'HOST' })}. A node outside the control plane can also be deleted: ${commandFor('deleteNode', { node, force: true })}`;
}
