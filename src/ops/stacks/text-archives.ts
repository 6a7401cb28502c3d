// Makes the archives of a bundle whose mounted files are all texts, as those of a template are.
import { archiveRoot, singleFile } from '#api/agent-protocol.ts';
import type { ComposeBundle } from '#compose/bundle.ts';
import { isWithin } from '#model/core/path.ts';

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
