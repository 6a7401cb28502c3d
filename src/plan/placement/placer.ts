// Chooses the node of a new instance.
// Guarantees: the same request in the same cluster gives the same node. Of the nodes that pass all filters
// (filters.ts), it prefers, in this order: no known problem that delays a start; no other process on a fixed port; the
// fewest instances of the service with the same value of the `spread` label; the highest weight of preferences; the
// fewest instances of the service on the node; the node that the slot has now; the least remaining capacity; the fewest
// instances; a hash.
// An instance that is being replaced does not count, so that a rollout keeps replicas spread. Its successor may wait if
// a node that would spread them better is about to have room.
import { routePorts } from '#model/install/installation.ts';
import { addressKindOf, normalizedIp } from '#model/core/address.ts';
import { ingressRole } from '#model/ingress/routes.ts';
import { isAbsent, isFaulty } from '#plan/nodes/node-health.ts';
import { hostPortsOf } from '#model/network/ports.ts';
import { machinePortsOf } from '#model/network/publish.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import type { Resources } from '#model/core/generated.ts';
import { Heap } from '#plan/core/heap.ts';
import { isUnfit } from '#plan/nodes/unfit.ts';
import { filterNames, filters, type PlacementFilter, refusedBy, refusingRule } from './filters.ts';
import { type Fleet, hashText, type NodeUse } from './node-usage.ts';
import type { PlacementRequest } from './request.ts';
import { scoreOf } from './constraints.ts';

/**
 * A node, or why there is none. Without a reason, a better node is about to have room. `lacksPorts`: a node was refused
 * because of its ports.
 */
export type Placement = { ok: true; use: NodeUse } | { ok: false; reason?: Explained<'no_node'>; lacksPorts: boolean };

/** Counts the instances of the service that stay on nodes with the same value of the spread label. */
interface SpreadGroup {
  count: number;
}

/** Counts the instances of the service that stay on one node. */
interface StayingInstances {
  group: SpreadGroup;
  count: number;
}

interface Candidate {
  use: NodeUse;
  /** Of the node; 0: unknown. Sorting reads them often, and the records of nodes lie scattered in memory. */
  cpu: number;
  memory: number;
  isUnfit: boolean;
  /** The weights of the preferences that it meets. */
  score: number;
  staying: StayingInstances;
  /** Instances of the service on the node, including those that end. */
  instancesOnNode: number;
}

/** The sorted candidates for requests with the same needs, whatever their slots. */
interface Order {
  wants: string;
  /** `releases` of the fleet when it was sorted: another number means that nodes may have become better. */
  releases: number;
  /** Candidates by spread group, best first, without refused ones. */
  heaps: Map<SpreadGroup, Heap<Candidate>>;
  /** No node fits, even after instances of the service end. */
  isEmpty: boolean;
}

/** Places the instances of one service. What depends only on the service is evaluated once. */
export class Placer {
  readonly #fleet: Fleet;
  readonly #candidates: Candidate[] = [];
  /** In the order of the fleet: the filter because of which a node can't run any instance of the service. */
  readonly #excluded: (PlacementFilter | undefined)[] = [];
  readonly #seed: number;
  /** Slots differ in their volumes. */
  readonly #hasMarks: boolean;
  /** Only the nodes of slots: a map of all nodes would take longer than the filters. */
  readonly #stayingByNode = new Map<string, StayingInstances>();
  /** Of the request that is being placed. */
  #hasFixedPorts: boolean;
  readonly #slots: Map<number, string> | undefined;
  #order: Order | undefined;
  /**
   * Result of the last call. It returns to its heap with the next call, as the caller counts the instance in between.
   */
  #lastChosen: Candidate | undefined;

  /**
   * Prepares the candidates for a service. `slots`: the node of the instance that stays in each slot; without it, all
   * instances stay.
   */
  constructor(fleet: Fleet, request: PlacementRequest, slots?: ReadonlyMap<number, string>) {
    const { placement, service } = request;
    this.#fleet = fleet;
    this.#slots = slots && new Map(slots);
    this.#hasFixedPorts = hasFixedPorts(request);
    this.#seed = hashText(service);
    this.#hasMarks =
      !!(request.run.volumes ?? request.run.image_volumes) && fleet.uses.some(({ node }) => node.marked_volumes);
    const groups = new Map<string, SpreadGroup>();
    const occupied = new Set(slots?.values());
    for (const use of fleet.uses) {
      const value = placement.spread === undefined ? '' : (use.node.labels?.[placement.spread] ?? '');
      let group = groups.get(value);
      if (!group) {
        group = { count: 0 };
        groups.set(value, group);
      }
      const instancesOnNode = use.instances && (use.byService.get(service) ?? 0);
      const staying: StayingInstances = { group, count: slots ? 0 : instancesOnNode };
      group.count += staying.count;
      if (occupied.size > 0 && occupied.has(use.view.id)) this.#stayingByNode.set(use.view.id, staying);
      const refusal = refusedBy('service', use, request, instancesOnNode);
      this.#excluded.push(refusal);
      if (!refusal)
        this.#candidates.push({
          use,
          cpu: use.node.capacity?.cpu_millicores ?? 0,
          memory: use.node.capacity?.memory_bytes ?? 0,
          isUnfit: isUnfit(use.node),
          score: scoreOf(placement, use.node, use.byService),
          staying,
          instancesOnNode,
        });
    }
    for (const node of slots?.values() ?? []) this.#countStaying(this.#stayingByNode.get(node), 1);
  }

  /**
   * Chooses the node for one instance. The caller must add the instance to the fleet before the next call. A
   * replacement may get no node and no reason: then it waits for a better node that is about to have room.
   */
  place(request: PlacementRequest): Placement {
    this.#hasFixedPorts = hasFixedPorts(request);
    const replaced = this.#stayingByNode.get(this.#slots?.get(request.slot) ?? '');
    if (replaced) this.#discardOrder();
    // The slot's present instance must not count against its own successor. The slot is counted again below.
    this.#countStaying(replaced, -1);
    const { boundTo, isPatient, replaces } = request;
    const best =
      (boundTo === undefined ? this.#currentOrBest(request, replaced) : this.#requiredNode(request, boundTo)) ??
      this.#besideReplaced(request);
    const mayWait = isPatient && boundTo === undefined && replaced !== undefined && replaces.length > 0;
    const waitsForBetterNode = best !== undefined && mayWait && this.#hasBetterSoon(best, request);
    this.#countStaying(waitsForBetterNode ? replaced : (best?.staying ?? replaced), 1);
    if (waitsForBetterNode) {
      this.#discardOrder();
      return { ok: false, lacksPorts: false };
    }
    if (!best) return this.#refused(request);
    this.#slots?.set(request.slot, best.use.view.id);
    this.#stayingByNode.set(best.use.view.id, best.staying);
    best.instancesOnNode++;
    return { ok: true, use: best.use };
  }

  /**
   * Returns the other nodes that fit and suit the service better than `node`, or at least as well, for `leaving` of its
   * instances there; the best first. Empty if `node` takes no instances of the service.
   */
  alternativesTo(node: string, leaving: number, request: PlacementRequest, degree: 'better' | 'as-good'): NodeUse[] {
    const own = this.#candidates.find(({ use }) => use.view.id === node);
    if (!own) return [];
    const isEnough = (order: number): boolean => (degree === 'better' ? order < 0 : order <= 0);
    this.#countStaying(own.staying, -leaving);
    const found = this.#candidates
      .filter(
        (candidate) =>
          candidate !== own &&
          isEnough(this.#compareSpread(candidate, own, request)) &&
          failedFilterOf(candidate, request) === undefined,
      )
      .sort((a, b) => this.#compare(a, b, request));
    this.#countStaying(own.staying, leaving);
    return found.map(({ use }) => use);
  }

  /** Stops counting the instance of a slot that ends without a successor. */
  dropSlot(slot: number): void {
    this.#countStaying(this.#stayingByNode.get(this.#slots?.get(slot) ?? ''), -1);
    this.#slots?.delete(slot);
    this.#discardOrder();
  }

  /** Discards the sorted candidates, as one node has become better or worse. */
  #discardOrder(): void {
    if (this.#order?.isEmpty === false) this.#order = undefined;
  }

  /** Checks whether a node with an ending instance of the service would spread replicas better. */
  #hasBetterSoon(best: Candidate, request: PlacementRequest): boolean {
    return this.#candidates.some(
      (candidate) =>
        candidate.instancesOnNode > candidate.staying.count && this.#compareSpread(candidate, best, request) < 0,
    );
  }

  /**
   * Returns the sort key of a replacement, lowest first. Instances on nodes with room come last: another successor may
   * need that room.
   */
  lateness(request: PlacementRequest): number {
    const node = this.#slots?.get(request.slot);
    const candidate = this.#candidates.find(({ use }) => use.view.id === node);
    return candidate ? 2 * candidate.staying.count + Number(failedFilterOf(candidate, request) === undefined) : 0;
  }

  #countStaying(staying: StayingInstances | undefined, change: number): void {
    if (!staying) return;
    staying.count += change;
    staying.group.count += change;
  }

  /** Returns the only node that the instance may run on, if it passes the filters. */
  #requiredNode(request: PlacementRequest, node: string): Candidate | undefined {
    // The node's position changes when the instance is counted.
    this.#order = undefined;
    return this.#candidates.find(
      (candidate) => candidate.use.view.id === node && failedFilterOf(candidate, request) === undefined,
    );
  }

  /** Returns the node of an instance that this one replaces, if only `max_per_node` prevents the placement. */
  #besideReplaced(request: PlacementRequest): Candidate | undefined {
    const limit = request.placement.max_per_node;
    if (limit === undefined || request.replaces.length === 0) return undefined;
    this.#order = undefined;
    const relaxed = { ...request, placement: { ...request.placement, max_per_node: limit + 1 } };
    return this.#candidates.find(
      (candidate) =>
        request.replaces.includes(candidate.use.view.id) && failedFilterOf(candidate, relaxed) === undefined,
    );
  }

  /** Returns the node that the slot has now, unless it does not fit or another one suits the service better. */
  #currentOrBest(request: PlacementRequest, replaced: StayingInstances | undefined): Candidate | undefined {
    const best = this.#best(request);
    const own = replaced && this.#candidates.find(({ staying }) => staying === replaced);
    if (!best || !own || this.#compareSpread(best, own, request) < 0 || failedFilterOf(own, request) !== undefined)
      return best;
    // The node's position changes when the instance is counted.
    this.#order = undefined;
    return own;
  }

  /** Takes the best node that passes the filters out of the heaps; undefined if none is left. */
  #best(request: PlacementRequest): Candidate | undefined {
    const order = this.#orderFor(request);
    const { heaps } = order;
    for (;;) {
      let first: { candidate: Candidate; heap: Heap<Candidate> } | undefined;
      for (const heap of heaps.values()) {
        const candidate = heap.first();
        if (candidate && (!first || this.#compare(candidate, first.candidate, request) < 0))
          first = { candidate, heap };
      }
      if (!first) {
        order.isEmpty = true;
        return undefined;
      }
      first.heap.pop();
      if (failedFilterOf(first.candidate, request) !== undefined) continue;
      this.#lastChosen = first.candidate;
      return first.candidate;
    }
  }

  /**
   * Lets an instance start on a node that must first get its pushed image, but only if no node that has the image fits.
   */
  withSenders(request: PlacementRequest, senders: PlacementRequest['senders']): PlacementRequest {
    return senders.length === 0 || [...this.refusals(request).values()].includes(undefined)
      ? request
      : { ...request, senders };
  }

  /**
   * Returns the candidate nodes in order of preference for a request. It reuses the last order for an equal request.
   */
  #orderFor(request: PlacementRequest): Order {
    const { resources, meshMode, ownPorts, upstreams } = request;
    const wants = JSON.stringify([
      resources.cpu_millicores,
      resources.memory_bytes,
      hostPortsOf(request),
      machinePortsOf(request.run),
      request.run.network,
      request.run.image,
      request.senders.length,
      request.architectures,
      request.disks,
      this.#hasMarks && request.slot,
      meshMode,
      ownPorts,
      upstreams,
      request.predecessors.map(({ node_id: node }) => node),
    ]);
    const { releases } = this.#fleet;
    if (this.#order?.wants === wants && this.#order.releases === releases) {
      if (this.#lastChosen) this.#order.heaps.get(this.#lastChosen.staying.group)?.push(this.#lastChosen);
    } else {
      const heaps = new Map<SpreadGroup, Heap<Candidate>>();
      for (const [group, members] of Map.groupBy(this.#candidates, (candidate) => candidate.staying.group)) {
        heaps.set(group, new Heap((a, b) => this.#compare(a, b, request), members));
      }
      this.#order = { wants, releases, heaps, isEmpty: false };
    }
    this.#lastChosen = undefined;
    return this.#order;
  }

  #compare(a: Candidate, b: Candidate, request: PlacementRequest): number {
    const { resources: requested } = request;
    return (
      this.#compareSpread(a, b, request) ||
      freeShareAfter(a, requested) - freeShareAfter(b, requested) ||
      a.use.instances - b.use.instances ||
      tieOf(a.use, this.#seed) - tieOf(b.use, this.#seed)
    );
  }

  /** Compares nodes by faults, port risks, spread and preferences, but not by capacity. Negative if `a` is better. */
  #compareSpread(a: Candidate, b: Candidate, request: PlacementRequest): number {
    return (
      Number(a.isUnfit) - Number(b.isUnfit) ||
      (this.#hasFixedPorts ? portRisksOf(a.use, request) - portRisksOf(b.use, request) : 0) ||
      a.staying.group.count - b.staying.group.count ||
      b.score - a.score ||
      a.staying.count - b.staying.count
    );
  }

  /** Returns the filter that refuses each node, by node; undefined if the node fits. For messages only. */
  refusals(request: PlacementRequest): Map<string, PlacementFilter | undefined> {
    const candidates = new Map(this.#candidates.map((candidate) => [candidate.use.view.id, candidate]));
    return new Map(
      this.#fleet.uses.map(({ view: { id } }, at) => {
        const candidate = candidates.get(id);
        return [id, candidate ? failedFilterOf(candidate, request) : this.#excluded[at]];
      }),
    );
  }

  /** Returns a failed placement that says how many nodes each filter has refused. */
  #refused(request: PlacementRequest): Placement {
    const refusals = this.refusals(request);
    const refused = Map.groupBy(this.#fleet.uses, ({ view }) => refusals.get(view.id));
    const lacks = filterNames.flatMap((name) => {
      const nodes = refused.get(name);
      return nodes
        ? [`${nodes.length} ${nodes.length === 1 ? 'does' : 'do'} not ${filters[name].lack(request, nodes)}`]
        : [];
    });
    const inactive = refused.get('active')?.map(({ view }) => view) ?? [];
    // While other nodes work, the advice is about what those lack.
    const absent = inactive.length === this.#fleet.uses.length ? inactive.find(isAbsent) : undefined;
    const faulty = (inactive.find((node) => isFaulty(node, request.driver)) ?? absent)?.id;
    const rule = refusingRule(request, refused);
    const reason = explain('no_node', { nodes: this.#fleet.uses.length, lacks, faulty, rule });
    return { ok: false, reason, lacksPorts: refused.has('ports') };
  }
}

function failedFilterOf({ instancesOnNode, use }: Candidate, request: PlacementRequest): PlacementFilter | undefined {
  return refusedBy('instance', use, request, instancesOnNode);
}

function hasFixedPorts(request: PlacementRequest): boolean {
  return hostPortsOf(request).length + machinePortsOf(request.run).length > 0;
}

/**
 * Scores the risk that a fixed port will not be available on a node: 1 each if a host port or a published port may be
 * in use by another process or the reverse proxy, 2 if a port is published at an address other than the node's. This
 * excludes no node: a machine may have more addresses, which only its agent knows.
 */
function portRisksOf({ node, ports }: NodeUse, request: PlacementRequest): number {
  const isAvoided = Number(hostPortsOf(request).some((port) => ports.isAvoided(port)));
  const published = machinePortsOf(request.run);
  if (published.length === 0) return isAvoided;
  return (
    isAvoided +
    Number(
      published.some(
        ({ port }) => ports.isAvoided(port) || (routePorts.includes(port) && node.roles?.includes(ingressRole)),
      ),
    ) +
    2 * Number(published.some(({ addr }) => addressKindOf(addr) === 'unicast' && addr !== normalizedIp(node.ip)))
  );
}

/**
 * Returns a node's tiebreaker. It depends on the service, not on the slot, so that the order of nodes is the same for
 * all slots.
 */
function tieOf(use: NodeUse, seed: number): number {
  return Math.imul(use.tie ^ seed, 0x9e3779b1) >>> 0;
}

/**
 * Returns the share of a node that stays free, 0 to 2. Unknown capacity is the worst fit; without requested resources,
 * all are equal.
 */
function freeShareAfter({ cpu, memory, use }: Candidate, requested: Resources): number {
  let freeShare = 0;
  if (requested.cpu_millicores !== undefined) freeShare += cpu ? (cpu - use.cpu - requested.cpu_millicores) / cpu : 1;
  if (requested.memory_bytes !== undefined)
    freeShare += memory ? (memory - use.memory - requested.memory_bytes) / memory : 1;
  return freeShare;
}
