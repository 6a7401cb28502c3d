// Reads the stream with which an engine responds to a pull or a load.
import { parseJsonObject } from '#model/core/json.ts';
import type { PullProgress } from '#platform/ports.ts';

/** One line of the stream. */
interface Message {
  /** Of a layer. */
  id?: string;
  status?: string;
  progressDetail?: { current?: number; total?: number };
  /** Deprecated since API 1.48, but Podman may send only that. */
  error?: string;
  errorDetail?: { message?: string };
}

/**
 * Reads the stream and returns its first error: a failed pull also has status 200. `onProgress` is called for each
 * chunk, with the sum of all layers.
 */
export async function readProgress(
  stream: AsyncIterable<Buffer | string>,
  onProgress: (progress: PullProgress) => void,
): Promise<string | undefined> {
  const layers = new Map<string, PullProgress>();
  let failure: string | undefined;
  const take = (line: string): void => {
    // If a line is incomplete, the inspection after the pull decides.
    const message: Message = parseJsonObject(line) ?? {};
    failure ??= message.errorDetail?.message || message.error || undefined;
    noteLayer(layers, message);
  };

  let rest = '';
  for await (const chunk of stream) {
    const lines = (rest + String(chunk)).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) take(line);

    const sumOf = (field: keyof PullProgress): number =>
      [...layers.values()].reduce((sum, layer) => sum + layer[field], 0);
    onProgress({ bytes: sumOf('bytes'), total_bytes: sumOf('total_bytes') });
  }
  take(rest);
  return failure;
}

/** Updates the progress of a layer from one message of a pull. */
function noteLayer(layers: Map<string, PullProgress>, { id = '', progressDetail, status }: Message): void {
  const { current = 0, total = 0 } = progressDetail ?? {};
  // A registry chooses the size, and the report of an order must stay valid.
  const isPlausible = [current, total].every((bytes) => Number.isInteger(bytes) && bytes >= 0 && bytes < 2 ** 40);
  if (status === 'Downloading' && isPlausible) layers.set(id, { bytes: Math.min(current, total), total_bytes: total });

  const layer = layers.get(id);
  if (layer && (status === 'Download complete' || status === 'Pull complete')) layer.bytes = layer.total_bytes;
}
