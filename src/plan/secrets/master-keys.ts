// Decides the life of the master key: which controller needs which key, the steps of a rotation, and what the operator
// must know. Pure.
// Guarantees: a key encrypts only after all live controllers have it. A controller deletes only keys that the record
// lists as retired, and only if it has the current one. A sealed key is never saved in plaintext.
import type { Controller, MasterKeys } from '#model/core/generated.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';

/**
 * What an operator asks a controller. `split` only returns the shares of a new key; `rotate` with them seals the
 * cluster. `replace-own` replaces the cluster's own keys.
 */
export interface KeyRequest {
  action: 'split' | 'rotate' | 'replace-own' | 'unseal';
  shares?: string[];
  /** Replace a sealed key by one on disk. */
  to_disk?: boolean;
  /** Continue without the values of keys that no live controller has. */
  is_lost?: boolean;
}

export interface KeyAnswer {
  key_id?: string;
  shares?: string[];
  /** Until this controller can decrypt all values. */
  shares_needed?: number;
}

/** The keys of one controller. */
export interface OwnKeys {
  inMemory: readonly string[];
  onDisk: readonly string[];
}

export type KeyAction =
  | { type: 'fetch'; id: string; apis: string[] }
  | { type: 'save' | 'remove'; id: string }
  | { type: 'switch'; record: MasterKeys }
  /** Encrypt the values of the key `id` again, then write the record. */
  | { type: 'retire'; id: string; record: MasterKeys };

/** The limit of the schema. */
const maxRetired = 32;

/** Returns the ids of the keys that values are encrypted with. */
export const keysInUse = ({ current, previous }: MasterKeys): string[] => [current, previous ?? []].flat();
export const neededKeys = (record: MasterKeys): string[] => [keysInUse(record), record.next ?? []].flat();
export const isSealed = ({ sealed = [] }: MasterKeys, id: string): boolean => sealed.includes(id);
/** Checks whether the record has a copy of this key that tang can decrypt. */
export const isBound = ({ bound = [] }: MasterKeys, id: string): boolean => bound.some((key) => key.id === id);

export type BoundKey = NonNullable<MasterKeys['bound']>[number];

/**
 * Returns the keys that a login must get from tang to unseal a controller. Returns none if the controller is not
 * sealed, or if it would still need shares.
 */
export function keysToRecover(record: MasterKeys, own: readonly string[]): BoundKey[] {
  const lacking = keysInUse(record).filter((id) => isSealed(record, id) && !own.includes(id));
  const bound = (record.bound ?? []).filter(({ id }) => lacking.includes(id));
  return bound.length === lacking.length ? bound : [];
}

/** Returns the details of the reason `sealed`. */
export function sealedDetails(key: string, unsealsByLogin: boolean): { key: string; method?: string } {
  return unsealsByLogin ? { key, method: 'sso' } : { key };
}

const holds = ({ master_key_ids: ids }: Controller, id: string): boolean => ids.includes(id);
const nameOf = ({ controller_id: id, name = id }: Controller): string => name;
/** Selects the controllers with an API. One without a CA directory has none, and needs no key. */
const withApi = (controllers: readonly Controller[]): Controller[] => controllers.filter(({ api }) => api.length > 0);

/**
 * Returns the keys that a controller reports. A key that belongs on disk counts only once it is there: a power cut
 * could lose it.
 */
export function reportedKeys(record: MasterKeys | undefined, { inMemory, onDisk }: OwnKeys): string[] {
  const unsaved = record ? neededKeys(record).filter((id) => !isSealed(record, id) && !onDisk.includes(id)) : [];
  return inMemory.filter((id) => !unsaved.includes(id)).slice(-maxRetired);
}

/**
 * Plans which master keys a controller fetches, saves, removes, retires or switches to. If it distrusts its store, it
 * only gets keys.
 */
export function planKeys(
  record: MasterKeys,
  own: OwnKeys,
  controllers: readonly Controller[],
  isTrusted: boolean,
): KeyAction[] {
  const { current, next, previous, retired = [] } = record;
  const needed = neededKeys(record);
  const actions = needed.flatMap((id): KeyAction[] => {
    if (own.inMemory.includes(id)) return isSealed(record, id) || own.onDisk.includes(id) ? [] : [{ type: 'save', id }];
    const apis = controllers.flatMap((controller) => (holds(controller, id) ? controller.api : []));
    return apis.length > 0 ? [{ type: 'fetch', id, apis }] : [];
  });
  const reported = reportedKeys(record, own);
  if (!isTrusted || !reported.includes(current)) return actions;
  for (const id of retired)
    if (!needed.includes(id) && [...own.inMemory, ...own.onDisk].includes(id)) actions.push({ type: 'remove', id });
  if (previous !== undefined) {
    if (reported.includes(previous))
      actions.push({ type: 'retire', id: previous, record: recordWithKeys(record, { current, next }, previous) });
  } else if (
    next !== undefined &&
    reported.includes(next) &&
    withApi(controllers).every((controller) => holds(controller, next))
  )
    actions.push({ type: 'switch', record: recordWithKeys(record, { current: next, previous: current }) });
  return actions;
}

/** Returns the record with these keys. It keeps the seals of those still needed, and adds `retiring` to the retired. */
function recordWithKeys(
  { retired: before = [], sealed: all = [], bound: allBound = [] }: Partial<MasterKeys>,
  { current, next, previous }: { current: string; next?: string | undefined; previous?: string | undefined },
  retiring?: string,
): MasterKeys {
  const keys = { current, ...(next !== undefined && { next }), ...(previous !== undefined && { previous }) };
  const sealed = all.filter((id) => neededKeys(keys).includes(id));
  const bound = allBound.filter(({ id }) => sealed.includes(id));
  const retired = [before, retiring ?? []].flat().slice(-maxRetired);
  return {
    ...keys,
    ...(sealed.length > 0 && { sealed }),
    ...(bound.length > 0 && { bound }),
    ...(retired.length > 0 && { retired }),
  };
}

/** Returns the keys in use that neither this controller nor a live one has. */
export function lostKeys(record: MasterKeys, own: readonly string[], controllers: readonly Controller[]): string[] {
  return keysInUse(record).filter(
    (id) => !own.includes(id) && !controllers.some((controller) => holds(controller, id)),
  );
}

/**
 * Returns the record that starts a rotation. It replaces a next key, which has encrypted nothing. Lost keys are not
 * retired: a controller that returns with one keeps it.
 */
export function startRotation(
  record: MasterKeys | undefined,
  key: { id: string; isSealed: boolean; jwe?: string | undefined },
  lost: readonly string[],
): MasterKeys {
  const sealed = [record?.sealed ?? [], key.isSealed ? key.id : []].flat();
  const bound = [record?.bound ?? [], key.jwe === undefined ? [] : { id: key.id, jwe: key.jwe }].flat();
  const before = { ...record, sealed, bound };
  if (record && lost.length === 0) return recordWithKeys(before, { ...record, next: key.id }, record.next);
  const previous = record && keysInUse(record).find((id) => !lost.includes(id));
  return recordWithKeys(before, { current: key.id, previous }, record?.next);
}

/** Lists the problems that keep controllers from using secrets, or from finishing a rotation. */
export function keyProblems(record: MasterKeys | undefined, all: readonly Controller[]): Reason[] {
  const controllers = withApi(all);
  if (!record || controllers.length === 0) return [];
  const unsealsByLogin = controllers.some((controller) => controller.unseals_by_login);
  return neededKeys(record).flatMap((key): Reason[] => {
    const lacking = controllers.filter((controller) => !holds(controller, key));
    if (lacking.length < controllers.length)
      return lacking.map((controller) =>
        reasonOf('master_key_missing', { controller: nameOf(controller), key, problem: controller.master_key_problem }),
      );
    if (key === record.next) return [reasonOf('key_rotation_interrupted', { key })];
    return [
      isSealed(record, key)
        ? reasonOf('sealed', sealedDetails(key, unsealsByLogin))
        : reasonOf('master_key_lost', { controllers: lacking.map(nameOf), key }),
    ];
  });
}

/** Describes what the rotation to the key `id` waits for; undefined when it is complete. */
export function rotationStep(record: MasterKeys, id: string, all: readonly Controller[]): string | undefined {
  if (withApi(all).length === 0) return 'waiting for a controller';
  const namesWhere = (isLate: (controller: Controller) => boolean): string =>
    withApi(all).filter(isLate).map(nameOf).join(', ');
  const lacking = namesWhere((controller) => !holds(controller, id));
  if (lacking !== '') return `waiting until these controllers have the new key: ${lacking}`;
  if (record.current !== id || record.previous !== undefined) return 'encrypting the secrets again';
  const keeping = namesWhere((controller) => (record.retired ?? []).some((keyId) => holds(controller, keyId)));
  return keeping === '' ? undefined : `waiting until these controllers have deleted the previous key: ${keeping}`;
}
