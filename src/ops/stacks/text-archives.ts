// Makes and compares the archives of a bundle whose mounted files are all texts, as those of a template are.
import { archiveRoot, singleFile } from '#api/agent-protocol.ts';
import type { ComposeBundle } from '#compose/bundle.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { DeploymentOrigin } from '#model/core/generated.ts';
import { isWithin } from '#model/core/path.ts';
import type { WarningEvent } from '#ops/core/stream.ts';
import type { Place, RelativePath } from '#plan/stacks/paths.ts';

/** Packs a file or directory as `LocalDirectories.read` would. Equal files give equal bytes. */
export async function archiveOf(files: ComposeBundle['files'], root: string): Promise<Buffer> {
  const archive = (await import('tar-stream')).default.pack();
  const paths = Object.keys(files).filter((one) => isWithin(one, root));
  for (const path of paths.sort()) {
    const { kind, text = '' } = files[path] ?? {};
    const name = archiveRoot + (path === root && kind === 'file' ? `/${singleFile}` : path.slice(root.length));
    if (kind === 'directory') archive.entry({ name: `${name}/`, type: kind, mode: 0o755, mtime: new Date(0) });
    else archive.entry({ name, type: 'file', mode: 0o644, mtime: new Date(0) }, Buffer.from(text));
  }
  archive.finalize();
  const chunks: Buffer[] = [];
  for await (const chunk of archive) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks);
}

/** Checks whether a hash is that of the archive of a path in `files`. */
export async function isArchiveOf(files: ComposeBundle['files'], path: string, sha256: string): Promise<boolean> {
  return Object.hasOwn(files, path) && sha256Hex(await archiveOf(files, path)) === sha256;
}

/** Warns of each path of an app whose volume was filled from other texts. Throws `invalid_argument` for an edit of such a file. */
export async function* warnOfUnchanged(
  { bundle: { files, template_files: ofTemplate }, origin, stack }: { bundle: ComposeBundle; origin?: DeploymentOrigin; stack: string },
  relative: readonly RelativePath[],
  places: ReadonlyMap<string, Place>,
  seen: ComposeBundle['files'] = {},
): AsyncGenerator<WarningEvent> {
  for (const { kind, name, path } of ofTemplate ? relative : []) {
    const { content } = places.get(path) ?? {};
    if (kind === undefined || content === undefined || (await isArchiveOf(files, path, content))) continue;
    const problem = `${name} keeps its content: it was mounted without :ro, so the app may have written to it`;
    const next = `To replace that content, add :ro to its mounts: photoncloud-ctl stack edit ${stack}`;
    if (origin?.type === 'edit' && Object.keys(seen).some((one) => isWithin(one, path)))
      throw new PhotonError('invalid_argument', `${problem}; nothing was written`, { next });
    yield { type: 'warning', message: `${problem}. ${next}` };
  }
}
