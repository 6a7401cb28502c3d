// Reads the last output of a process from its log file.
import { open } from 'node:fs/promises';
import type { Output } from '#platform/ports.ts';
import { unlessMissing } from '#platform/system/files.ts';
import { outputBytes, outputOf } from '#plan/jobs/kept-output.ts';

/**
 * Returns the end of a log file; empty if it is missing. If the file was rotated, the previous output is in `rotated`.
 */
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
