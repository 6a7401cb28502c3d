// The route for the webhooks of GitHub, GitLab and Gitea.
// Guarantees: a webhook only makes the leading controller poll; its body is never parsed. A stranger does not learn whether a stack
// exists. Requests are limited for each address, and writes for each stack.
import { createHash, createHmac, timingSafeEqual } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import type { FastifyPluginAsync, FastifyRequest } from 'fastify';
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

/** A larger push is found by the next poll. */
const largestBodyBytes = 1024 * 1024;

const digestOf = (text: string | Buffer): Buffer => createHash('sha256').update(text).digest();

/** Checks, in constant time, whether a request has the signature of GitHub or Gitea, or the token of GitLab. */
export function isSigned(headers: IncomingHttpHeaders, body: Buffer, secret: Buffer): boolean {
  const signature = createHmac('sha256', secret).update(body).digest('hex');
  const expected = { 'x-hub-signature-256': `sha256=${signature}`, 'x-gitea-signature': signature, 'x-gitlab-token': secret };
  return Object.entries(expected).some(
    ([name, value]) => typeof headers[name] === 'string' && timingSafeEqual(digestOf(headers[name]), digestOf(value)),
  );
}

/** Returns the route as a plugin, because it reads bodies of every type as bytes. */
export function webhookRoute(options: ClusterPorts & { vault: Vault }): FastifyPluginAsync {
  const { clock, vault } = options;
  const senders = new FailureLimit({ clock, burst: 60, refillMs: 500, maxAddresses: 4096 });
  const stacks = new FailureLimit({ clock, burst: 30, refillMs: 5000, maxAddresses: 4096 });
  const spend = (limit: FailureLimit, name: string): void => {
    if (limit.fail(name) === 'limited') throw new PhotonError('too_many_requests', 'too many webhooks', { next: 'Wait a minute' });
  };
  const secretOf = async (stack: string): Promise<Buffer | undefined> => {
    if (!isServiceSecret({ scope: stack, name: 'any' })) return undefined;
    const id = gitSecret(stack, 'webhook');
    const version = await vault.current(id);
    return version === undefined ? undefined : vault.value({ ...id, version });
  };
  const onRequest = async (request: FastifyRequest): Promise<void> => spend(senders, senderOf(addressOf(request)));
  return async (app) => {
    app.removeAllContentTypeParsers();
    app.addContentTypeParser('*', { parseAs: 'buffer' }, (_request, body, done) => done(null, body));
    app.post<{ Params: { stack: string }; Body: Buffer | undefined }>(
      webhookPath(':stack'),
      { onRequest, bodyLimit: largestBodyBytes },
      async ({ body = Buffer.alloc(0), headers, params: { stack } }, reply) => {
        const secret = await secretOf(stack);
        if (!secret || !isSigned(headers, body, secret))
          throw new HttpError(401, 'api_denied', 'the signature is wrong, or the stack has no webhook', {
            next: 'Compare the URL and the secret with: photoncloud-ctl stack webhook STACK',
          });
        spend(stacks, stack);
        await changeStackStatus(options, stack, (status) => ({ ...status, webhook_at: timestamp(clock.now()) }));
        return reply.code(204).send();
      },
    );
  };
}
