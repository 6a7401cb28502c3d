// Decides which files and built images of stacks the controller recreates from their stored inputs. Pure.
// Guarantees: a node gets only the files of a service that is placed on it. Initial files never take the place of data
// that an app has written. An image counts as lost only if no node that may return has it.
import { desiredOf } from '#model/apps/defaults.ts';
import type { Run, Service, ServiceStatus, StackStatus } from '#model/core/generated.ts';
import type { Kind } from '#model/core/kinds.ts';
import { dataVolumes } from '#model/volumes/mounts.ts';
import { statusOfStep } from '#model/volumes/orders.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';
import type { BackoffRule } from '#plan/core/backoff.ts';
import { type ClusterTables, entriesOf } from '#plan/core/cluster/snapshot.ts';
import { copiesOf } from '#plan/volumes/copy-ids.ts';
import { builtImagesOf, hasLostImage } from './built-images.ts';

/** It applies even after a success, so a node that keeps reporting a loss causes little work, and few deployments. */
export const recreationBackoff: BackoffRule = { firstMs: 2000, capMs: 1_800_000, factor: 3, forgetAfterMs: 3_600_000 };

/** The files that one node needs for one service. */
export interface MissingFiles {
  stack: string;
  service: string;
  node: string;
  /** The SHA-256 of each archive, by volume. The agent refuses those whose volume it has. */
  archives: Map<string, string>;
  /** The changes that the node may have missed, by volume. The agent refuses those whose volume it lacks. */
  changes: Map<string, { previous: string; content: string }>;
}

/** A slot of a service on a node. */
interface Place {
  service: Service;
  slot: number;
  node: string;
}

type Mount = NonNullable<Run['volumes']>[number];

/** Returns the files that instances wait for, and those that a running restore needs for the app's container. */
export function findMissingFiles(tables: ClusterTables): MissingFiles[] {
  const forInstances = entriesOf(tables.instances).flatMap(({ record }) => {
    if (record.reason_code !== 'files_missing' || desiredOf(record) !== 'running') return [];
    const service = tables.services.get(record.service)?.record;
    if (!service) return [];
    return filesFor(tables, { service, slot: record.slot ?? 0, node: record.node_id }, service.run?.volumes ?? []);
  });

  const forRestores = entriesOf(tables.orders).flatMap(({ record: order }) => {
    const { app, node_id: node, task } = order;
    const isRunning = (statusOfStep(order)?.state ?? 'running') === 'running';
    if (!app || !['restore', 'replay', 'replace'].includes(task) || !isRunning) return [];
    const service = tables.services.get(app.service)?.record;
    if (!service) return [];
    const readOnly = (app.run.volumes ?? []).filter((mount) => mount.read_only);
    return filesFor(tables, { service, slot: app.slot, node }, readOnly);
  });

  return [...forInstances, ...forRestores];
}

function filesFor(tables: ClusterTables, place: Place, mounts: readonly Mount[]): MissingFiles[] {
  const { name, stack } = place.service;
  const archives = new Map<string, string>();
  const changes: MissingFiles['changes'] = new Map();
  for (const { content, previous_content: previous, source } of mounts) {
    if (content === undefined) continue;
    if (!mayHaveData(tables, place, source)) archives.set(source, content);
    if (previous !== undefined) changes.set(source, { previous, content });
  }

  if (stack === undefined || archives.size + changes.size === 0) return [];
  return [{ stack, service: name, node: place.node, archives, changes }];
}

/** Checks whether an app may have written to the copy of a volume that belongs in this place. */
function mayHaveData(tables: ClusterTables, { node, service, slot }: Place, source: string): boolean {
  const writers = [...tables.services.values()]
    .map(({ record }) => record)
    .filter(({ run }) => dataVolumes(run).some((mount) => mount.source === source));
  // No record shows where a job has written.
  if (writers.some(({ kind }) => kind === 'job')) return true;
  if (writers.length > 0 && hasInvalid(tables, 'volume')) return true;

  return entriesOf(tables.volumes).some(({ record }) => {
    // Replicas on different nodes each begin with the initial files.
    const isOtherReplica = record.service === service.name && Number(record.slot) !== slot && record.node_id !== node;
    return !isOtherReplica && copiesOf(record).has(source);
  });
}

const hasInvalid = ({ invalid }: ClusterTables, kind: Kind): boolean =>
  [...invalid.values()].some((record) => record.kind === kind);

/** Returns the services that run a lost image, and whose stack has a repository to build it from. */
export function servicesWithLostImage(tables: ClusterTables): Service[] {
  const { liveness, nodes, services, stacks } = tables;
  if (hasInvalid(tables, 'node')) return [];

  const remaining = [...nodes.values()]
    .map(({ record }) => record)
    .filter((node) => node.state !== 'failed' || liveness.has(node.node_id));
  return [...services.values()]
    .map(({ record }) => record)
    .filter((service) => stacks.get(service.stack ?? '')?.record.source?.git)
    .filter((service) => !service.stopped && hasLostImage(service, remaining));
}

/** The id of each lost image of a stack, by its name. */
export type LostImages = ReadonlyMap<string, string>;

/** Returns, by stack, the lost images of services that lack an instance. */
export function findRebuilds(tables: ClusterTables): Map<string, LostImages> {
  const waiting = servicesWithLostImage(tables).filter(({ name }) => isWaiting(tables.statuses.get(name)?.record));
  const byStack = Map.groupBy(waiting, (service) => service.stack ?? '');
  return new Map([...byStack].map(([stack, services]) => [stack, builtImagesOf(services)]));
}

function isWaiting(status: ServiceStatus | undefined): boolean {
  if (!status) return false;
  return status.blocked.length > 0 || status.ready + (status.completed ?? 0) < status.desired;
}

/** Returns how far the controller is with the lost images of a stack, for a wait. */
export function rebuildProgress(tables: ClusterTables, stack: string, status: StackStatus | undefined): Progress {
  const isUnseen = [...tables.services.values()].some(
    ({ modRevision, record }) =>
      record.stack === stack && (tables.statuses.get(record.name)?.record.observed_mod_revision ?? 0) < modRevision,
  );
  if (isUnseen) return { state: 'waiting', text: 'waiting for a controller' };
  if (!findRebuilds(tables).has(stack)) return { state: 'done', text: 'it has its images' };

  const request = tables.stacks.get(stack)?.record.source?.git?.request;
  const lastFailure = [status?.rebuild, status?.attempt?.retry].find(
    (failure) => failure && failure.request === request,
  );
  if (!lastFailure) return { state: 'waiting', text: 'building its images again' };
  if (lastFailure.is_lasting) return { state: 'failed', text: lastFailure.message };
  return { state: 'waiting', text: `retrying: ${lastFailure.message}` };
}
