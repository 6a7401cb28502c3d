// The route for the webhooks of GitHub, GitLab and Gitea.
// Guarantees: a webhook only makes the leading controller poll; its body is neither parsed nor kept. A stranger does
// not learn whether a stack exists. Requests are limited for each address, and writes for each stack.
import { createHash, createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import type { FastifyPluginAsync } from 'fastify';
import { advise, commandFor } from '#model/core/advice.ts';
import { webhookPath } from '#model/stacks/git.ts';
import { HttpError } from '#controller/api/http/errors.ts';
import { senderOf } from '#model/core/address.ts';
import { PhotonError } from '#model/core/errors.ts';
import { timestamp } from '#model/core/time.ts';
import { gitSecret, isServiceSecret } from '#model/secrets/secrets.ts';
import { FailureLimit } from '#platform/net/rate-limit.ts';
import type { ClusterPorts } from '#platform/ports.ts';
import type { Vault } from '#store/secrets/vault.ts';
import { changeStackStatus } from '#store/stack-status.ts';
import { addressOf } from './browser.ts';

/** In bytes. `large` is GitHub's limit. A sender needs no secret, so only a few may exceed `usual`. */
const bodyLimits = { usual: 1024 ** 2, large: 25 * 1024 ** 2 };

const digestOf = (text: string | Buffer): Buffer => createHash('sha256').update(text).digest();

/**
 * Reads a request, and checks in constant time whether it has the signature of GitHub or Gitea, or the token of GitLab.
 */
export async function isSigned(
  headers: IncomingHttpHeaders,
  body: AsyncIterable<Buffer>,
  secret: Buffer,
  maxBytes = bodyLimits.usual,
): Promise<boolean> {
  const hmac = createHmac('sha256', secret);
  let bytes = 0;
  for await (const chunk of body) {
    if ((bytes += chunk.length) > maxBytes) return false;
    hmac.update(chunk);
  }
  const signature = hmac.digest('hex');
  const expected = {
    'x-hub-signature-256': `sha256=${signature}`,
    'x-gitea-signature': signature,
    'x-gitlab-token': secret,
  };
  return Object.entries(expected).some(
    ([name, value]) => typeof headers[name] === 'string' && timingSafeEqual(digestOf(headers[name]), digestOf(value)),
  );
}

/**
 * Returns the route for the webhooks of git hosts, as a plugin, because it reads bodies of every type as bytes. A
 * signed request saves its time in the stack's status, which makes the leader poll the repository.
 */
export function webhookRoute(options: ClusterPorts & { vault: Vault }): FastifyPluginAsync {
  const { clock, vault } = options;
  const senders = new FailureLimit({ clock, burst: 60, refillMs: 500, maxAddresses: 4096 });
  const stacks = new FailureLimit({ clock, burst: 30, refillMs: 5000, maxAddresses: 4096 });
  const largeBodies = new FailureLimit({ clock, burst: 4, refillMs: 15_000, maxAddresses: 1 });
  // Without a secret, a random one makes the check fail like a wrong signature: a stranger learns of no stack.
  const secretOf = async (stack: string): Promise<Buffer> => {
    const id = gitSecret(stack, 'webhook');
    const version = isServiceSecret({ scope: stack, name: 'any' }) ? await vault.current(id) : undefined;
    return version === undefined ? randomBytes(32) : vault.value({ ...id, version });
  };
  return async (app) => {
    app.removeAllContentTypeParsers();
    app.addContentTypeParser('*', (_request, _body, done) => done(null));
    app.post<{ Params: { stack: string } }>(webhookPath(':stack'), async (request, reply) => {
      const { stack } = request.params;
      if (senders.fail(senderOf(addressOf(request))) === 'limited')
        throw new PhotonError('too_many_requests', 'too many webhooks', { next: 'Wait a minute' });
      const isLarge = Number(request.headers['content-length']) > bodyLimits.usual;
      // Beyond a limit, the next poll finds the push. After a few errors, GitLab would disable the webhook.
      if (isLarge && largeBodies.fail('all') === 'limited') return reply.code(202).send();
      const maxBytes = isLarge ? bodyLimits.large : bodyLimits.usual;
      // The sender may close its connection at any time.
      if (!(await isSigned(request.headers, request.raw, await secretOf(stack), maxBytes).catch(() => false)))
        throw new HttpError(401, 'api_denied', 'the signature is wrong, or the stack has no webhook', {
          next: advise`Compare the URL and the secret with: ${commandFor('stackWebhook', { stack: 'STACK' })}`,
        });
      if (stacks.fail(stack) !== 'limited')
        await changeStackStatus(options, stack, (status) => ({ ...status, webhook_at: timestamp(clock.now()) }));
      return reply.code(204).send();
    });
  };
}
