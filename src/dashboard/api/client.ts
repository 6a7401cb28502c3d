// Calls the API of the controller that served the page. The browser adds the session's cookie, and this module its key.
import { type ApiError, mediaTypes, type OperationLine, operationPath, sessionKeyHeader } from '#api/user-protocol.ts';
import type { InputOf, OperationName, ProgressOf, ResultOf } from './types.ts';

/** A refusal of the API. Status 0: there was no response. */
export class RequestError extends Error {
  readonly problem: Pick<ApiError, 'status' | 'detail'> & Partial<ApiError>;

  constructor(problem: RequestError['problem']) {
    super(problem.detail);
    this.problem = problem;
  }
}

export function statusOf(error: unknown): number | undefined {
  return error instanceof RequestError ? error.problem.status : undefined;
}

const unanswered = (): RequestError =>
  new RequestError({
    status: 0,
    detail: 'the controller does not respond',
    advice: 'Check your network, or open another controller',
  });

/** The key of the session. All tabs of this origin share it, and no other port of the host can read it. */
export const sessionKey = {
  read: (): string => localStorage.getItem(sessionKeyHeader) ?? '',
  save: (key: string): void => localStorage.setItem(sessionKeyHeader, key),
  remove: (): void => localStorage.removeItem(sessionKeyHeader),
};

/**
 * Returns the secret by which the controllers know this browser at a login with a password. It outlives the sessions.
 */
export function deviceSecret(): string {
  const secret = localStorage.getItem('device') ?? crypto.randomUUID();
  localStorage.setItem('device', secret);
  return secret;
}

/** Sends a request as `fetch` does, with the key of the session. */
export function request(path: string, init: RequestInit = {}): Promise<Response> {
  const headers = new Headers(init.headers);
  headers.set(sessionKeyHeader, sessionKey.read());
  return fetch(path, { ...init, headers });
}

/** Sends a request with the session. Throws `RequestError` unless the status is 2xx. */
export async function send(path: string, init: RequestInit = {}): Promise<Response> {
  const response = await request(path, init).catch((error: unknown) => {
    throw init.signal?.aborted ? error : unanswered();
  });
  if (response.ok) return response;
  const isOurs = response.headers.get('content-type')?.startsWith(mediaTypes.error);
  const { status } = response;
  throw new RequestError(
    isOurs ? ((await response.json()) as ApiError) : { status, detail: `the server answered with status ${status}` },
  );
}

function posting(body: unknown, accept: string, signal: AbortSignal | null): RequestInit {
  return {
    method: 'POST',
    headers: { 'content-type': 'application/json', accept },
    body: JSON.stringify(body),
    signal,
  };
}

/** Posts JSON to a route that is not an operation, and returns the parsed response. */
export async function post<R>(path: string, body: unknown = {}, signal: AbortSignal | null = null): Promise<R> {
  const response = await send(path, posting(body, 'application/json', signal));
  const text = await response.text().catch((error: unknown) => {
    throw signal?.aborted ? error : unanswered();
  });
  return (text === '' ? null : JSON.parse(text)) as R;
}

/** Calls `onLine` for each line of a body, including the empty ones. */
export async function readLines(response: Response, onLine: (line: string) => void): Promise<void> {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let part = await reader?.read(); part && !part.done; part = await reader?.read()) {
    const lines = (rest + part.value).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) onLine(line);
  }
}

/** Runs an operation. Throws `RequestError`. */
export async function call<N extends OperationName>(
  name: N,
  input: InputOf<N>,
  { onProgress, signal }: { onProgress?: (progress: ProgressOf<N>) => void; signal?: AbortSignal } = {},
): Promise<ResultOf<N>> {
  if (!onProgress) return post(operationPath(name), input, signal);
  const response = await send(
    operationPath(name),
    posting(input, `${mediaTypes.lines}, application/json`, signal ?? null),
  );
  if (!response.headers.get('content-type')?.startsWith(mediaTypes.lines))
    return (await response.json()) as ResultOf<N>;
  let last: { result: ResultOf<N> } | { error: ApiError } | undefined;
  await readLines(response, (text) => {
    if (text === '') return;
    const line = JSON.parse(text) as OperationLine<ProgressOf<N>, ResultOf<N>>;
    if ('progress' in line) onProgress(line.progress);
    else if (!('question' in line)) last = line;
  }).catch((error: unknown) => {
    throw signal?.aborted ? error : unanswered();
  });
  if (!last) throw unanswered();
  if ('error' in last) throw new RequestError(last.error);
  return last.result;
}
