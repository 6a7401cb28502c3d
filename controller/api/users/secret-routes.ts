// The routes through which photoncloud-ctl, with direct access to the store, asks about secrets and the master key.
// Guarantees: they accept only certificates, and their errors have the form of src/api/protocol.ts.
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { paths, secretMessageBytes } from '#api/protocol.ts';
import { PhotonError } from '#model/core/errors.ts';
import { readKeyRequest, readSecretsRequest } from '#controller/api/http/request-body.ts';
import { apiErrorOf, HttpError } from '#controller/api/http/errors.ts';
import type { OperationsOptions } from './operations.ts';

/** Adds the routes for secrets and for the master key, which accept only client certificates. */
export function addSecretRoutes(app: FastifyInstance, { callers, keys, log, secrets }: OperationsOptions): void {
  const options = {
    bodyLimit: secretMessageBytes,
    onRequest: async (request: FastifyRequest, reply: FastifyReply): Promise<void> => {
      if (callers.secretOf(request) !== undefined)
        throw new HttpError(401, 'api_denied', 'this path needs a certificate');
      await callers.admit(request, reply);
    },
    errorHandler: (thrown: Error, request: FastifyRequest, reply: FastifyReply): void => {
      const { advice: next, code, detail, status } = apiErrorOf(thrown, request, log);
      void reply.code(status).send({
        code,
        message: thrown instanceof PhotonError && code !== 'internal' ? thrown.describe() : detail,
        next,
      });
    },
  };
  app.post(paths.secrets, options, (request) =>
    secrets.answer(callers.of(request).principal, readSecretsRequest(request.body)),
  );
  app.post(paths.masterKey, options, (request) =>
    keys.answer(callers.of(request).principal, readKeyRequest(request.body)),
  );
}
