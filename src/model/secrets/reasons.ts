// Reasons that are about secrets and their master key.
import { advise, commandFor } from '#model/core/advice.ts';
import { because, signerAdvice } from '#model/core/phrases.ts';
import { fact, row } from '#model/core/reason-row.ts';
import { secretCommand, secretTitle, stackOfScope } from './secrets.ts';

export const secretReasons = {
  /**
   * `lacks`: `secret` if there is none of this name, else `version`. Without `version`, the service names none. `use`:
   * `basic_auth` if it is for the passwords of a route.
   */
  secret_missing: row(
    { scope: 'text', name: 'text', lacks: 'text', version: 'text?', use: 'text?' },
    ({ lacks, version, ...id }) => {
      if (lacks === 'secret') return `needs ${secretTitle(id)}, which does not exist`;
      return version === undefined
        ? `names no version of ${secretTitle(id)}`
        : `needs version ${version} of ${secretTitle(id)}, which does not exist`;
    },
    (_, { lacks, use, ...id }) =>
      lacks === 'secret'
        ? advise`create it: ${commandFor('createSecret', { name: id.name, stack: stackOfScope(id.scope), user: use === 'basic_auth' ? 'USER' : undefined })}`
        : advise`apply the service without a version, to use the current one; or set the secret again: ${secretCommand('set', id)}`,
  ),
  secret_pending: row(
    { secrets: 'texts', problem: 'text?', advice: 'text?' },
    ({ secrets, problem }) => `its node does not have the secret ${secrets.join(', ')} yet${because(problem)}`,
    signerAdvice,
  ),
  signalled: fact(
    { signals: 'texts' },
    ({ signals }) => `got ${signals.join(' and ')} for new versions of its secrets`,
  ),
  // The master key. `method`: `sso` if an admin's login can unseal it.
  sealed: row(
    { key: 'text', method: 'text?' },
    ({ key }) =>
      `the cluster is sealed: no controller has the master key ${key}. Apps continue; changes of secrets wait, as do instances whose node lacks their secrets`,
    (_, { method }) =>
      advise`${method === 'sso' ? 'log in with single sign-on as an admin, or ' : ''}give three shares: ${commandFor('unsealKey')}`,
    'critical',
  ),
  master_key_lost: row(
    { controllers: 'texts', key: 'text' },
    ({ controllers, key }) =>
      `no running controller has the master key ${key} (${controllers.join(', ')}), so no secret can be read or set`,
    (_, { key }) =>
      `start a controller that has it, or put the file master-${key}.key back into the CA directory. If it is lost: docs/guides/master-key.md#if-the-key-is-lost`,
    'critical',
  ),
  master_key_missing: row(
    { controller: 'text', key: 'text', problem: 'text?' },
    ({ controller, key, problem }) => `the controller ${controller} lacks the master key ${key}${because(problem)}`,
    'check that it reaches the API of the other controllers, and can write to its CA directory; it then fetches the key by itself',
  ),
  key_rotation_interrupted: row(
    { key: 'text' },
    ({ key }) => `a rotation waits: no running controller has the next master key ${key}`,
    advise`start it again: ${commandFor('rotateKey')}, or ${commandFor('seal')}`,
  ),
} as const;
