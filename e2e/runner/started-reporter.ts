// A reporter of node:test. The usual ones name a test only when it ends, which one that hangs never does.
import { relative } from 'node:path';
import type { TestEvent } from 'node:test/reporters';

/** Writes a line for each test that starts. */
export default async function* reportStarts(events: AsyncIterable<TestEvent>): AsyncGenerator<string> {
  for await (const event of events)
    if (event.type === 'test:dequeue') yield `${event.data.name} (${relative('.', event.data.file ?? '.')})\n`;
}
