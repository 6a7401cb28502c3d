// Runs Docker's own CLI against an engine of a test.
import { run } from './cluster.ts';
import type { DockerEngineHandle } from './dockerd.ts';

/** Runs `docker` and returns its standard output. Throws if it fails. */
export async function docker(engine: DockerEngineHandle, ...args: string[]): Promise<string> {
  const out = await run('docker', ['-H', `unix://${engine.socketPath}`, ...args]);
  if (out.code !== 0) throw new Error(`docker ${args.join(' ')}: exit ${out.code}: ${out.stderr}`);
  return out.stdout;
}
