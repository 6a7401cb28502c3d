// Reads the directory that the user has chosen in the browser.
import { commandName } from '#model/core/advice.ts';
import { bytesText } from '#model/core/bytes.ts';
import { staysLocal } from '#model/stacks/app-files.ts';
import type { InputOf } from '#dashboard/api/types.ts';

export interface Directory {
  name: string;
  files: NonNullable<InputOf<'deployGenerated'>['files']>;
}

/** In base64, they must fit into one request. */
const maxBytes = 5 * 2 ** 20;

const pathOf = (file: File): string => file.webkitRelativePath.replace(/^[^/]*\//, '');

async function base64Of(file: File): Promise<string> {
  const bytes = new Uint8Array(await file.arrayBuffer());
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
}

/** Returns the files that a build needs, and `.env`. Throws if they are too large. */
export async function readDirectory(chosen: readonly File[]): Promise<Directory> {
  const [name = ''] = chosen[0]?.webkitRelativePath.split('/') ?? [];
  const sent = chosen.filter((file) => pathOf(file) === '.env' || !staysLocal(pathOf(file)));
  if (sent.reduce((bytes, { size }) => bytes + size, 0) > maxBytes) {
    const advice = `Deploy it from a repository, or run ${commandName('deployFiles').text} in it`;
    throw new Error(`could not add ${name}: it has more than ${bytesText(maxBytes)}. ${advice}`);
  }

  const entries = await Promise.all(
    sent.map(async (file) => [pathOf(file), { base64: await base64Of(file) }] as const),
  );
  return { name, files: Object.fromEntries(entries) };
}
