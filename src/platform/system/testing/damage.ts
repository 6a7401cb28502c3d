// The ways in which the files of a restic repository get damaged.
import assert from 'node:assert/strict';
import { chmodSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';

/** A repository must have one snapshot, with more data than this. */
const largePack = 100_000;

function fileIn(repository: string, folder: string, isLarge = false): string {
  const paths = readdirSync(`${repository}/${folder}`, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ name, parentPath }) => `${parentPath}/${name}`);
  const path = paths.find((path) => statSync(path).size > largePack === isLarge) ?? assert.fail(`no file in ${folder}`);
  chmodSync(path, 0o600);
  return path;
}

export function flipByte(path: string, at = 50): void {
  const content = readFileSync(path);
  content.writeUInt8(content.readUInt8(at) ^ 1, at);
  writeFileSync(path, content);
}

/** Each takes the directory of a repository. */
export const damages = {
  'a flipped byte in a pack of data': (dir: string) => flipByte(fileIn(dir, 'data', true), largePack),
  'a flipped byte in a pack of trees': (dir: string) => flipByte(fileIn(dir, 'data')),
  'a truncated pack': (dir: string) => truncateSync(fileIn(dir, 'data', true), largePack),
  'a missing pack of data': (dir: string) => rmSync(fileIn(dir, 'data', true)),
  'a missing pack of trees': (dir: string) => rmSync(fileIn(dir, 'data')),
  'a flipped byte in an index': (dir: string) => flipByte(fileIn(dir, 'index')),
  'a missing index': (dir: string) => rmSync(fileIn(dir, 'index')),
  'a flipped byte in a snapshot': (dir: string) => flipByte(fileIn(dir, 'snapshots')),
};
