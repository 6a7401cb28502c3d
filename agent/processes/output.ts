// Reads the last output of an app, as text for a record.
// Guarantees: at most 64 KiB, and whole lines if possible. Invalid UTF-8 is replaced.
import { open } from 'node:fs/promises';
import type { Output } from '#platform/ports.ts';
import { unlessMissing } from '#platform/system/files.ts';

export const outputBytes = 65_536;

/** Converts the last bytes to text within the size limit. `earlier`: the app wrote more before these bytes. */
export function outputOf(bytes: Buffer, earlier: boolean): Output {
  const cut = earlier || bytes.length > outputBytes;
  let from = Math.max(0, bytes.length - outputBytes);
  const newline = cut ? bytes.indexOf(0x0a, from) : -1;
  if (newline >= 0 && newline < bytes.length - 1) from = newline + 1;
  // The replacement of a split character is longer than the character.
  let text = bytes.toString('utf8', from);
  if (text.length > outputBytes) text = text.slice(-outputBytes);
  return { text, cut };
}

/** Returns the end of a log file; empty if it is missing. If the file was rotated, the previous output is in `rotated`. */
export async function outputOfFile(path: string, rotated: string): Promise<Output> {
  const last = await endOf(path);
  if (last.cut) return outputOf(last.bytes, true);
  const before = await endOf(rotated);
  return outputOf(Buffer.concat([before.bytes, last.bytes]), before.cut);
}

async function endOf(path: string): Promise<{ bytes: Buffer; cut: boolean }> {
  await using file = await unlessMissing(open(path, 'r'), undefined);
  if (!file) return { bytes: Buffer.alloc(0), cut: false };
  const { size } = await file.stat();
  const from = Math.max(0, size - outputBytes);
  const { buffer, bytesRead } = await file.read({ buffer: Buffer.alloc(size - from), position: from });
  return { bytes: buffer.subarray(0, bytesRead), cut: from > 0 };
}
