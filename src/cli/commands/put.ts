// put KIND [ID] -f FILE|-: writes one record.
import { PhotonError } from '#model/errors.ts';
import { kinds } from '#model/kinds.ts';
import type { Context } from '#cli/context.ts';
import { isOperatorKind, kindOf, parseWholeIds, writerOf } from '#ops/records/kinds.ts';
import { parseManifests, readSources } from '#cli/apply/manifest.ts';
import { printWritten } from '#cli/apply/print-result.ts';
import { checkCluster, exitCodeOf, planChanges, writeChanges } from '#cli/apply/write.ts';

export interface PutOptions {
  file: string;
  force: boolean;
  expect?: number;
  stdin: () => Promise<Uint8Array>;
}

/** Writes one record. With `force`, writes it exactly as given, including kinds and fields of controllers and agents. */
export async function put(context: Context, kindName: string, id: string | undefined, options: PutOptions): Promise<number> {
  const kind = kindOf(kindName);
  if (!isOperatorKind(kind) && !options.force) {
    throw new PhotonError('unsupported', `${kinds[kind].title} is written by ${writerOf(kind)}`, {
      where: kind,
      next: 'To write it anyway, use --force',
    });
  }
  const sources = await readSources(options.file, options.stdin);
  const expected = { kind, ...(id !== undefined && { ids: parseWholeIds(kind, id) }) };
  const manifests = parseManifests(sources, { clusterId: context.clusterId, expected, anyKind: true });
  const [manifest] = manifests;
  if (!manifest || manifests.length > 1) {
    throw new PhotonError('invalid_argument', `put writes one record; found ${manifests.length}`, {
      next: 'To write several records, use apply',
    });
  }
  const guarded = options.expect === undefined ? manifest : { ...manifest, readAt: options.expect };
  const changes = await planChanges(context, [guarded], { whole: options.force });
  await checkCluster(context, changes);
  const written = await writeChanges(context, changes);
  printWritten(context, written);
  return exitCodeOf(written);
}
