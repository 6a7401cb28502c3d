// A backup and a restore of random data through a controller, beside restic with the keys of the same S3 server. All
// parts share this machine.
import { randomBytes } from 'node:crypto';
import { appendFile, rm } from 'node:fs/promises';
import { startTestApi } from '#controller/api/people/testing/api.ts';
import { orderedRepository } from '#controller/backups/testing/ordered.ts';
import { openThroughController } from '#api/repository-client.ts';
import { condaProgram } from '#e2e/harness/real-parts.ts';
import { createScratch } from '#e2e/harness/scratch.ts';
import { s3Keys, startS3 } from '#e2e/harness/servers/s3.ts';
import { Restic } from '#platform/system/restic.ts';
import type { Figure } from '#bench/harness/report.ts';

const megabytes = 100;

export async function backup(): Promise<Figure[]> {
  const [api, s3, scratch] = await Promise.all([startTestApi(), startS3(), createScratch('bench-backup')]);
  const [file, copy] = [`${scratch.dir}/data`, `${scratch.dir}/copy`];
  const measure = async (isDirect: boolean) => {
    const { password, repository, server } = await orderedRepository(
      api,
      { type: 's3', location: s3.location },
      s3Keys,
    );
    await openThroughController(server);
    const restic = new Restic(
      repository,
      { password, ...s3Keys },
      { program: condaProgram('restic'), ...(!isDirect && { server }) },
    );
    await rm(copy, { recursive: true, force: true });
    return {
      backup: await rateOf(() => restic.backup([file])),
      restore: await rateOf(() => restic.restore('latest', [file], copy)),
    };
  };
  try {
    for (let written = 0; written < megabytes; written++) await appendFile(file, randomBytes(1_000_000));
    const [direct, relayed] = [await measure(true), await measure(false)];
    return (['backup', 'restore'] as const).map((name) => ({
      name,
      value: relayed[name],
      unit: 'MB/s',
      peer: 'restic, directly',
      peerValue: direct[name],
      compared: 'ratio',
    }));
  } finally {
    await Promise.all([api.close(), s3.stop(), scratch.close()]);
  }
}

async function rateOf(work: () => Promise<unknown>): Promise<number> {
  const startedAt = performance.now();
  await work();
  return (1000 * megabytes) / (performance.now() - startedAt);
}
