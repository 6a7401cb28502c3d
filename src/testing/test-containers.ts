// Containers that a test needs besides its workloads, such as a database server. They start with testcontainers.
// Callers must: stop each container, give it a label for `noteContainers`, or use a private engine. The reaper of
// testcontainers is off, because there may be no registry to pull its image from.
import type { GenericContainer } from 'testcontainers';
import { patienceMs } from './scratch.ts';

let connectedSocket: string | undefined;

/** Returns the builder of a container from a local image. Throws if this process has used another engine before. */
export async function containerOn(engine: { socketPath: string }, image: string): Promise<GenericContainer> {
  connectedSocket ??= engine.socketPath;
  if (connectedSocket !== engine.socketPath)
    throw new Error(`testcontainers keeps one engine for each process, and uses ${connectedSocket} already`);

  // Its settings are environment variables.
  process.env['DOCKER_HOST'] = `unix://${engine.socketPath}`;
  process.env['TESTCONTAINERS_RYUK_DISABLED'] = 'true';
  // It takes a second to load, and most tests that import the harness start no such container.
  const testcontainers = await import('testcontainers');
  return new testcontainers.GenericContainer(image).withStartupTimeout(patienceMs);
}
