// Reads the records that decisions about grants need.
// Guarantees: lists each kind at most once, and only if a decision asks for it.
import type { Grant, Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Kind, RecordByKind } from '#model/core/kinds.ts';
import { secretKey, type SecretVersionId } from '#model/secrets/secrets.ts';
import type { OpContext } from '#ops/core/context.ts';
import { isOver } from '#plan/jobs/progress.ts';
import { type Found, listKind } from '#ops/store/read.ts';
import { testWrite } from '#ops/store/write-access.ts';
import { grantsDuring, type InUse, type Requested, reservedAfter } from '#plan/apps/services/grant-changes.ts';
import type { OthersSecret } from '#plan/grants/describe-access.ts';
import { type Reserved, reservedBy } from '#plan/grants/reserved.ts';
import { secretsOf } from '#plan/secrets/consumers.ts';
import { entryIn } from '#plan/core/entries.ts';

/** A record that an operation is about to write. */
export interface Pending {
  kind: Kind;
  key: string;
  record: RecordByKind[Kind];
}

/** The records of a cluster, as they are after the pending writes. */
export class GrantRecords {
  readonly #context: OpContext;
  readonly #pending: readonly Pending[];
  readonly #lists = new Map<Kind, Promise<Found[]>>();
  readonly #laterRevisions: boolean;
  #reserved: Promise<Reserved> | undefined;
  #grants: Promise<Grant[]> | undefined;
  #mayGrant: Promise<boolean> | undefined;

  constructor(context: OpContext, pending: readonly Pending[] = [], laterRevisions = false) {
    this.#laterRevisions = laterRevisions;
    this.#context = context;
    this.#pending = pending;
  }

  /** Returns the stored records of a kind, also invalid ones; with `service`, only its own. */
  async stored<K extends Kind>(kind: K, service?: string): Promise<Found<K>[]> {
    const all = this.#lists.get(kind) ?? listKind<Kind>(this.#context, kind);
    this.#lists.set(kind, all);
    return ((await all) as Found<K>[]).filter((found) => {
      const ids: Readonly<Record<string, string>> = found.ok ? found.ids : found.invalid.ids;
      return service === undefined || (ids['service'] ?? ids['name']) === service;
    });
  }

  /** Returns the valid records of a kind, with the pending ones; with `service`, only its own. */
  async valid<K extends Kind>(kind: K, service?: string): Promise<RecordByKind[K][]> {
    const stored = (await this.stored(kind, service)).flatMap((found) => entryIn(found) ?? []);
    const pending = this.#pending.filter(
      (pending) => pending.kind === kind && (service === undefined || serviceOf(pending) === service),
    );
    return [...new Map([...stored, ...pending].map(({ key, record }) => [key, record])).values()] as RecordByKind[K][];
  }

  /**
   * Returns what grants reserve for their services, as it is once the pending services have theirs. If aliases are
   * reserved and this user cannot write grants, the stored grants count: only an operator's change frees an alias.
   */
  reserved(): Promise<Reserved> {
    return (this.#reserved ??= this.valid('grant').then(async (grants) => {
      const stored = reservedBy(grants);
      const isUnchanged = stored.names.length > 0 && !(await this.mayGrant());
      return isUnchanged ? stored : reservedAfter(grants, this.#services(), this.#laterRevisions);
    }));
  }

  /** Returns the grants as they count for the pending services. */
  grants(): Promise<Grant[]> {
    return (this.#grants ??= this.valid('grant').then((grants) =>
      grantsDuring(grants, this.#services(), this.#laterRevisions),
    ));
  }

  #services(): Service[] {
    return this.#pending.flatMap(({ kind, record }) => (kind === 'service' ? [record as Service] : []));
  }

  /** Reads what a service's grant must cover: its revisions, or its registered instances if it has no `run`. */
  async requested({ name, run }: Service): Promise<Requested> {
    const reserved = await this.reserved();
    if (run) return { reserved, revisions: await this.valid('revision', name), registered: [] };
    // The controller ends the instances that it has started.
    const instances = (await this.valid('instance', name)).filter(({ revision }) => revision === undefined);
    const nodes = instances.length === 0 ? [] : await this.valid('node');
    const registered = instances.map((instance) => ({
      instance,
      node: nodes.find(({ node_id: id }) => id === instance.node_id),
    }));
    return { reserved, revisions: [], registered };
  }

  /**
   * Returns the versions of secrets that the service `after` uses, except those that this user has set or supplies with
   * this operation. `is_new` marks a version that the service did not use before.
   */
  async othersSecrets(
    after: Service,
    before: Service | undefined,
    supplied: readonly SecretVersionId[],
  ): Promise<OthersSecret[]> {
    const secretIdByVersion = new Map(
      secretsOf(after).flatMap(({ version, ...id }) => (version === undefined ? [] : [[version, id] as const])),
    );
    const secrets = secretIdByVersion.size === 0 ? [] : await this.valid('secret');
    const userSince = (secretIdByVersion.size > 0 && (await this.#context.operatorSince?.())) || '';
    return [...secretIdByVersion].flatMap(([version, id]) => {
      const stored = secrets
        .find((secret) => secretKey(secret) === secretKey(id))
        ?.versions.find((candidate) => candidate.version === version);
      const isSetByUser = stored?.created_by === this.#context.operator && stored.created_at >= userSince;
      if (isSetByUser || supplied.some((id) => id.version === version)) return [];
      const isNew = !secretsOf(before ?? {}).some((secret) => secret.version === version);
      return { name: id.name, version, ...(stored && { created_by: stored.created_by }), is_new: isNew };
    });
  }

  /**
   * Reads what may still run under a service's grant: its assignments, the revision that a rollout replaces, and its
   * unfinished job runs. `isIncomplete`: one of the records is invalid, so there may be more.
   */
  async inUse(name: string): Promise<InUse> {
    const kinds = ['assignment', 'service-status', 'job-run', 'revision'] as const;
    const found = await Promise.all(kinds.map((kind) => this.stored(kind, name)));
    return {
      assignments: await this.valid('assignment', name),
      fromRevision: (await this.valid('service-status', name))[0]?.rollout?.from_revision,
      runs: (await this.valid('job-run', name)).filter((run) => !isOver(run)),
      isIncomplete: found.flat().some(({ ok }) => !ok),
    };
  }

  /** Checks whether the store lets this user write grants. */
  mayGrant(): Promise<boolean> {
    const { clusterId, store } = this.#context;
    return (this.#mayGrant ??= testWrite(store, [keyOf(clusterId, 'grant', 'any')]).then(
      () => true,
      (thrown: unknown) => {
        if (thrown instanceof PhotonError && thrown.code === 'store_denied') return false;
        throw thrown;
      },
    ));
  }
}

/** Returns the service that a record belongs to; undefined if it belongs to none. */
export function serviceOf({ kind, record }: Omit<Pending, 'key'>): string | undefined {
  return kind === 'service' ? (record as Service).name : (record as { service?: string }).service;
}
