// Asks a controller about secrets, with the user's certificate. Implements the port `Secrets` of operations, which
// describes each request.
// Guarantees: a value goes only to a server with a certificate of the cluster's CA.
import { type ErrorCode, PhotonError } from '#model/core/errors.ts';
import {
  internalCa,
  maxSecretBytes,
  type LoginTest,
  type SecretContent,
  type SecretId,
  secretTitle,
  type Trial,
} from '#model/secrets/secrets.ts';
import type { ImageAnswer } from '#plan/core/cluster/snapshot.ts';
import type { ServiceTag } from '#plan/secrets/registry-logins.ts';
import type { KeyAnswer, KeyRequest } from '#plan/secrets/master-keys.ts';
import { type ApiAnswer, type ApiCall, callApi } from './client.ts';
import { openIdentity, type UserIdentityOptions, withController } from './user-identity.ts';
import {
  type DigestsRequest,
  maxTags,
  paths,
  type PublicKeyRequest,
  secretMessageBytes,
  type SecretsAnswer,
  type SecretsRequest,
} from './protocol.ts';

/** Errors that every controller would give. */
const finalCodes: readonly ErrorCode[] = [
  'invalid_argument',
  'invalid_record',
  'too_large',
  'not_found',
  'already_exists',
  'conflict',
  'api_denied',
  'store_full',
  'too_many_requests',
];

/** restic and rclone may each wait a minute for a target. */
const testMs = 150_000;

type Request = SecretsRequest | PublicKeyRequest | DigestsRequest;

/** The caller must call `close`. */
export class ClusterSecrets {
  readonly #ask: (...requests: Request[]) => Promise<SecretsAnswer[]>;
  readonly close: () => Promise<void>;

  private constructor(ask: (...requests: Request[]) => Promise<SecretsAnswer[]>, close: () => Promise<void>) {
    this.#ask = ask;
    this.close = close;
  }

  static async open(options: UserIdentityOptions): Promise<ClusterSecrets> {
    const own = await openIdentity(options);
    const call = { path: paths.secrets, own, maxAnswerBytes: secretMessageBytes };
    const callOf = (body: Request) => ({ ...call, body, ...(body.action === 'test' && { timeoutMs: testMs }) });
    return new ClusterSecrets(
      (...requests) =>
        withController(options, (api, roots) => askEach(requests, (body) => post(api, { ...callOf(body), roots }))),
      () => own.close(),
    );
  }

  /** Creates the port for a controller that answers the requests itself. */
  static inController(answer: (request: Request) => Promise<SecretsAnswer>): ClusterSecrets {
    return new ClusterSecrets(
      (...requests) => askEach(requests, answer),
      () => Promise.resolve(),
    );
  }

  async versionsOf(contents: readonly SecretContent[]): Promise<string[]> {
    const answers = await this.#ask(...contents.map((content) => requestOf('version', content)));
    return answers.map(({ version = '' }) => version);
  }

  /** Lets a controller compute the version of a value, and the hashes of its variables. Stores nothing. */
  async fingerprintsOf(content: SecretContent): Promise<{ version: string; variables: Record<string, string> }> {
    const [{ variables = {}, version = '' } = {}] = await this.#ask(requestOf('fingerprints', content));
    return { version, variables };
  }

  async put(content: SecretContent, isNew = false): Promise<{ version: string; changed: boolean; unchecked?: string }> {
    const [{ changed = false, unchecked, version = '' } = {}] = await this.#ask(
      requestOf(isNew ? 'create' : 'set', content),
    );
    return { version, changed, ...(unchecked !== undefined && { unchecked }) };
  }

  async stage(content: SecretContent): Promise<string> {
    const [{ version = '' } = {}] = await this.#ask(requestOf('stage', content));
    return version;
  }

  async read({ name, scope }: SecretId, asked?: string): Promise<{ version: string; value: Buffer }> {
    const [{ value = '', version = '' } = {}] = await this.#ask({
      action: 'read',
      scope,
      name,
      ...(asked !== undefined && { version: asked }),
    });
    return { version, value: Buffer.from(value, 'base64') };
  }

  async delete({ name, scope }: SecretId): Promise<void> {
    await this.#ask({ action: 'delete', scope, name });
  }

  async test({ name, scope }: SecretId, trial?: Trial): Promise<LoginTest> {
    const request = trial && requestOf('test', { scope, name, value: Buffer.from(JSON.stringify(trial)) });
    const [answer = {}] = await this.#ask(request ?? { action: 'test', scope, name });
    return answer;
  }

  async digestsOf(stack: string, tags: readonly ServiceTag[]): Promise<ImageAnswer[]> {
    const requests: DigestsRequest[] = [];
    for (let at = 0; at < tags.length; at += maxTags)
      requests.push({ action: 'digests', stack, tags: tags.slice(at, at + maxTags) });
    return (await this.#ask(...requests)).flatMap(({ digests = [] }) => digests);
  }

  async publicKey(): Promise<string> {
    const [{ public_key: key = '' } = {}] = await this.#ask({ action: 'public-key' });
    return key;
  }

  async internalRoot(): Promise<string> {
    const [{ value = '' } = {}] = await this.#ask({ action: 'root', ...internalCa });
    return value;
  }
}

async function askEach(
  requests: readonly Request[],
  ask: (request: Request) => Promise<SecretsAnswer>,
): Promise<SecretsAnswer[]> {
  const answers: SecretsAnswer[] = [];
  for (const request of requests) answers.push(await ask(request));
  return answers;
}

/** Sends a request, and returns the fields of a successful answer. */
async function post(api: string, call: Omit<ApiCall, 'method'>): Promise<ApiAnswer['fields']> {
  const answer = await callApi(api, { method: 'POST', ...call });
  if (answer.status !== 200) throw errorOf(api, answer);
  return answer.fields;
}

/** Sends a request about the master key to the controllers, with the certificate of the user. */
export async function askAboutKey(
  options: UserIdentityOptions,
  body: KeyRequest,
  apis?: readonly string[],
): Promise<KeyAnswer> {
  const own = await openIdentity(options);
  const ask = (api: string, roots: string): Promise<KeyAnswer> =>
    post(api, { path: paths.masterKey, roots, own, body });
  try {
    return await withController(options, ask, apis);
  } finally {
    await own.close();
  }
}

/** Returns the request that sends a secret's value to a controller. Throws if the value is too large. */
function requestOf(action: SecretsRequest['action'], content: SecretContent): SecretsRequest {
  const { isByDeployer, isEncrypted, name, scope, value } = content;
  if (value.length > maxSecretBytes)
    throw new PhotonError('too_large', `the value has ${value.length} bytes`, {
      where: secretTitle(content),
      expected: `at most ${maxSecretBytes}`,
    });
  return {
    action,
    scope,
    name,
    value: value.toString('base64'),
    ...(isEncrypted && { is_encrypted: true }),
    ...(isByDeployer && { by_deployer: true }),
  };
}

/** Converts a controller's error response. Any code but `finalCodes` becomes `api_unreachable`, to try another one. */
function errorOf(api: string, { fields, status }: ApiAnswer): PhotonError {
  const { code, message = `the controller answered ${status}`, next } = fields as Partial<Record<string, string>>;
  const known = finalCodes.find((candidate) => candidate === code);
  return new PhotonError(known ?? 'api_unreachable', message, { where: known ? undefined : api, next });
}
