// A real S3 server, SeaweedFS, with one bucket and one pair of keys. A smoke test must not use it.
// Guarantees: when startS3 resolves, the bucket accepts objects.
// Callers must: call `stop`.
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { condaProgram } from '#testing/real-parts.ts';
import { createScratch, freePort, startProgram, waitFor } from '#testing/scratch.ts';

export const s3Keys = { access_key_id: 'test-key-id', secret_access_key: 'test-secret-key-5f0c1a2e' };

export interface RunningS3 {
  /** `http://ADDRESS:PORT/BUCKET` */
  readonly location: string;
  /**
   * A request for a path below the bucket, with more arguments of curl. Returns the body, and rejects after an error.
   */
  request(path: string, ...args: string[]): Promise<string>;
  stop(): Promise<void>;
}

/** `address`: where clients reach it, such as `net.gateway` for booted machines. */
export async function startS3(address = '127.0.0.1'): Promise<RunningS3> {
  const command = condaProgram('seaweedfs');
  const scratch = await createScratch('s3');
  const { access_key_id: accessKey, secret_access_key: secretKey } = s3Keys;
  const config = join(scratch.dir, 's3.json');
  writeFileSync(
    config,
    JSON.stringify({ identities: [{ name: 'test', credentials: [{ accessKey, secretKey }], actions: ['Admin'] }] }),
  );
  const port = await freePort(address);
  const args = [
    'server',
    `-dir=${scratch.dir}`,
    `-ip=${address}`,
    `-ip.bind=${address}`,
    '-s3',
    `-s3.config=${config}`,
    `-s3.port=${port}`,
  ];
  for (const flag of [
    'master.port',
    'volume.port',
    'filer.port',
    'master.port.grpc',
    'volume.port.grpc',
    'filer.port.grpc',
    's3.port.grpc',
  ])
    args.push(`-${flag}=${await freePort(address)}`);
  args.push(
    '-s3.port.iceberg=0',
    '-master.volumeSizeLimitMB=512',
    '-volume.max=32',
    '-volume.preStopSeconds=0',
    '-master.telemetry=false',
  );
  const program = startProgram(scratch, { name: 's3', command, args, logFile: join(scratch.dir, 's3.log') });
  const location = `http://${address}:${port}/backups`;
  const signed = [
    '-fsS',
    '--noproxy',
    '*',
    '--aws-sigv4',
    'aws:amz:us-east-1:s3',
    '--user',
    `${accessKey}:${secretKey}`,
  ];
  const request: RunningS3['request'] = async (path, ...more) =>
    (
      await promisify(execFile)('curl', [
        ...signed,
        '-Hx-amz-content-sha256: UNSIGNED-PAYLOAD',
        ...more,
        location + path,
      ])
    ).stdout;
  try {
    await waitFor('the bucket', async () => !program.running() || (await request('', '-XPUT')) === '');
    if (!program.running()) throw new Error(`SeaweedFS ended: ${program.log().slice(-2000)}`);
    await waitFor('the S3 server to accept objects', async () => (await request('/ready', '-XPUT', '-dready')) === '');
  } catch (error) {
    await scratch.close();
    throw error;
  }
  return { location, request, stop: () => scratch.close() };
}
