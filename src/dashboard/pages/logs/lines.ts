// Reads the lines of a selection: the last ones for the page, and all of them for a file.
import { useEffect, useState } from 'react';
import { call, statusOf } from '#dashboard/api/client.ts';
import type { InputOf, ProgressOf } from '#dashboard/api/types.ts';
import { printable } from '#dashboard/ui/text.tsx';
import { saveFile } from '#dashboard/ui/values.ts';

export type Selection = InputOf<'readLogs'>;

export interface Line {
  number: number;
  /** With any control characters. */
  text: string;
  /** Absent in a message about the reading itself. */
  from?: { time: string; instance: string };
}

interface Reading {
  lines: readonly Line[];
  /** Of the nodes and instances that could not be read. */
  missing: readonly string[];
  isDone?: boolean;
  error?: Error;
}

export const maxLines = 2000;
const drawMs = 100;
/** Also lets a user finish a word of a search. */
const startMs = 250;
const retryMs = 2000;

const isMissing = (event: ProgressOf<'readLogs'>) => event.type === 'failed' || event.type === 'unanswered';

function lineOf(event: ProgressOf<'readLogs'>): Omit<Line, 'number'> | undefined {
  if (event.type === 'line')
    return { text: event.text + (event.cut ? '…' : ''), from: { time: event.time, instance: event.instance_id } };
  if (event.type === 'dropped') return { text: `Lines of ${event.instance_id} are missing here` };
  return 'message' in event && event.type !== 'empty' ? { text: event.message } : undefined;
}

/**
 * Reads the selected log lines, and returns the last `maxLines` of them. It redraws at an interval, not for each line.
 */
export function useLines(input: Selection): Reading {
  const [state, setState] = useState<Reading>({ lines: [], missing: [] });
  useEffect(() => {
    const stop = new AbortController();
    let lines = [] as Line[];
    let missing = [] as string[];
    let number = 0;
    let lastDrawnNumber = 0;
    const draw = (end?: Partial<Reading>): void => {
      lastDrawnNumber = number;
      setState({ lines: lines.slice(-maxLines), missing: [...missing], ...end });
    };
    const onProgress = (event: ProgressOf<'readLogs'>): void => {
      const line = lineOf(event);
      if (!line) return;
      if (isMissing(event)) missing.push(line.text);
      else if (lines.push({ ...line, number }) > 2 * maxLines) lines = lines.slice(-maxLines);
      number++;
    };
    const read = (): void => {
      lines = [];
      missing = [];
      draw();
      call('readLogs', input, { onProgress, signal: stop.signal }).then(
        () => stop.signal.aborted || draw({ isDone: true }),
        (error: Error) => {
          if (stop.signal.aborted) return;
          draw({ error });
          if (statusOf(error) === 0) readTimer = setTimeout(read, retryMs);
        },
      );
    };
    let readTimer = setTimeout(read, startMs);
    const drawing = setInterval(() => lastDrawnNumber === number || draw(), drawMs);
    draw();
    return () => {
      stop.abort();
      clearTimeout(readTimer);
      clearInterval(drawing);
    };
  }, [JSON.stringify(input)]);
  return state;
}

/**
 * Saves all lines as a text file, even those of previous instances, with a line for each part that is missing. Returns
 * whether it is complete. Throws as `call`.
 */
export async function download(
  input: Selection,
  name: string,
  onCount: (lines: number) => void,
  signal: AbortSignal,
): Promise<boolean> {
  // A browser can keep blobs on its disk.
  const parts: Blob[] = [];
  const texts: string[] = [];
  let hasGap = false;
  const onProgress = (event: ProgressOf<'readLogs'>): void => {
    const line = lineOf(event);
    hasGap ||= event.type === 'dropped';
    if (!line) return;

    const origin = line.from ? `${line.from.time} ${line.from.instance}` : '#';
    texts.push(`${origin} ${printable(line.text)}\n`);
    if (texts.length < maxLines) return;

    parts.push(new Blob(texts.splice(0)));
    onCount(maxLines * parts.length);
  };
  // Only a search includes previous instances.
  const { failed } = await call(
    'readLogs',
    { ...input, since: input.since ?? '1970-01-01T00:00:00Z' },
    { onProgress, signal },
  );
  saveFile(name, new Blob([...parts, ...texts], { type: 'text/plain' }));
  return !failed && !hasGap;
}
