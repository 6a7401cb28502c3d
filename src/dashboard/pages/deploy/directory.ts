// Reads the directory that the user has chosen in the browser.
import { commandName } from '#model/core/advice.ts';
import { bytesText } from '#model/core/bytes.ts';
import { settingFiles, staysLocal } from '#model/stacks/app-files.ts';
import { fileFilterOf } from '#model/stacks/ignored-files.ts';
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

async function selectFiles(chosen: readonly File[]): Promise<File[]> {
  const isSetting = (file: File): boolean => settingFiles.includes(pathOf(file));
  const candidates = chosen.filter((file) => isSetting(file) || !staysLocal(pathOf(file)));

  const ruleFiles = candidates.filter(({ name }) => /^(\.gitignore|\.dockerignore|[Dd]ockerfile)$/.test(name));
  const texts = new Map(await Promise.all(ruleFiles.map(async (file) => [pathOf(file), await file.text()] as const)));
  const { sends } = fileFilterOf((path) => texts.get(path));
  return candidates.filter((file) => isSetting(file) || sends(pathOf(file)));
}

/** Returns the files that a build needs, and `.env`. Throws if they are too large. */
export async function readDirectory(chosen: readonly File[]): Promise<Directory> {
  const [name = ''] = chosen[0]?.webkitRelativePath.split('/') ?? [];
  const sent = await selectFiles(chosen);
  if (sent.reduce((bytes, { size }) => bytes + size, 0) > maxBytes) {
    const advice = `Deploy it from a repository, or run ${commandName('deployFiles').text} in it`;
    throw new Error(`could not add ${name}: it has more than ${bytesText(maxBytes)}. ${advice}`);
  }

  const entries = await Promise.all(
    sent.map(async (file) => [pathOf(file), { base64: await base64Of(file) }] as const),
  );
  return { name, files: Object.fromEntries(entries) };
}
